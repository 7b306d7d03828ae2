package coordinator

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/config"
	"haven/internal/clock"
	"haven/internal/phrase"
)

// retryLater is the result of a check that cannot decide yet. The sender repeats the request.
var retryLater = new(api.RequestResult)

// requestChecks holds the checks that the coordinator runs before proposing a request. A check may fill in fields of the
// request. A nil result lets the request into the log, and any other result is the answer to the operator.
var requestChecks = map[api.Verb]func(*Coordinator, *api.Request) *api.RequestResult{
	api.RequestStart:   (*Coordinator).checkUnblocked,
	api.RequestRestart: (*Coordinator).checkRestart,
	api.RequestMove:    (*Coordinator).checkMove,
	api.RequestBan:     (*Coordinator).checkBan,
	api.RequestCleanup: (*Coordinator).checkCleanup,
	api.RequestReady:   (*Coordinator).checkReady,
	api.RequestNewest:  (*Coordinator).checkNewest,
	api.RequestFence:   (*Coordinator).checkFence,
	api.RequestConfirm: (*Coordinator).checkPoweredOff,
	api.RequestForget:  (*Coordinator).checkPoweredOff,
	api.RequestReplace: (*Coordinator).checkReplace,
	api.RequestReboot:  (*Coordinator).checkReboot,
	api.RequestWhatIf:  (*Coordinator).whatIf,
	api.RequestConfig:  (*Coordinator).checkConfig,
	api.RequestDrain:   (*Coordinator).checkServer,
	api.RequestDisable: (*Coordinator).checkServer,
	api.RequestEnable:  (*Coordinator).checkServer,

	api.RequestStopResource:    (*Coordinator).checkResourceStop,
	api.RequestStartResource:   (*Coordinator).checkResourceStart,
	api.RequestRestartResource: (*Coordinator).checkResourceRestart,

	api.RequestRenew:        (*Coordinator).checkRenew,
	api.RequestTestWatchdog: (*Coordinator).checkWatchdogTest,
	api.RequestBeginJob:     (*Coordinator).checkBeginJob,
}

// Accept checks and proposes a request. A nil result means that the answer comes later.
func (c *Coordinator) Accept(req api.Request) *api.RequestResult {
	if c.lead.Resigned {
		return nil
	}
	if slices.Contains(c.log.State.RequestIDs, req.ID) {
		res := c.log.RequestResult(&req)
		res.Index = 0 // the index of a repeated request is not kept
		return res
	}
	if c.isProposed(aboutRequest(req.ID)) {
		// The request has been proposed already, and may be committed whatever a second check would say.
		if obstacle := c.logUnwritable(); obstacle != "" {
			return state.Refuse(api.CodeNoQuorum, "%s: the command is queued, and will take effect when this problem is fixed", obstacle)
		}
		return nil
	}
	res := c.check(&req)
	if req.Verb == api.RequestDryRun {
		res = c.dryRun(&req)
	}
	if res == nil {
		res = c.checkRunningJobs(&req) // a dry run says what happens once the job has ended
	}
	if res == retryLater {
		c.placer.timeSuspicions()
		return nil
	}
	if res != nil {
		return res
	}

	if reason := c.logUnwritable(); reason != "" {
		return state.Refuse(api.CodeNoQuorum, "%s: no changes can be committed until this problem is fixed; groups keep running", reason)
	}
	if req.Loses != "" {
		return c.proposeForcedMove(req)
	}
	c.proposeOnce(&state.RequestRecord{Request: req})
	return nil
}

// check runs all checks of a request, in the manner of requestChecks.
func (c *Coordinator) check(req *api.Request) *api.RequestResult {
	req.Loses = "" // only checkForcedMove may set this field
	if !req.Verb.Known() {
		return state.Refuse(api.CodeUsage, "unknown command %q", req.Verb)
	}
	if res := c.checkNames(req.Verb.Rules(), req); res != nil {
		return res
	}
	if res := c.log.State.RejectForClusterStop(req); res != nil {
		return res
	}
	if reason := c.whyEvictionRefused(req); reason != "" && !req.Force {
		return state.Refuse(api.CodeUnsatisfied, "%s", reason)
	}
	if check := requestChecks[req.Verb]; check != nil {
		return check(c, req)
	}
	return nil
}

// dryRun checks commands like real requests, and predicts their effects.
func (c *Coordinator) dryRun(question *api.Request) *api.RequestResult {
	var requests []api.Request
	for _, command := range question.Commands {
		req := command.Request()
		res := c.check(&req)
		if res == nil {
			requests = append(requests, req)
		} else if !res.Unchanged {
			return res
		}
	}
	var missing []string
	if question.AsksAboutEndOfMaintenance() {
		var known bool
		missing, known = c.pollNodes(question.ID)
		if !known {
			return state.Refuse(api.CodeAgain, "waiting for an answer from %s: try again", strings.Join(missing, ", "))
		}
	}
	return c.predictor.DryRun(c.Rules(), requests, missing)
}

// answerTimeout is how long a dry run waits for the nodes to answer a heartbeat.
const answerTimeout = 2 * time.Second

// pollNodes sends each node a heartbeat when the dry run with the given ID first arrives, and returns the nodes that have
// not answered since. A daemon that was stopped a moment ago is missing long before it counts as silent. known is false
// while answers may still come.
func (c *Coordinator) pollNodes(id string) (missing []string, known bool) {
	if _, asked := c.dryRuns[id]; !asked {
		maps.DeleteFunc(c.dryRuns, func(_ string, at clock.Instant) bool { return c.Now.Shortest(at) > time.Minute })
		c.lease.sendHeartbeats(c.consensus.OtherNodes(), nil)
	}
	since := c.dryRuns.Start(id, c.Now)
	for _, node := range c.consensus.OtherNodes() {
		p := c.peers[node]
		answered := p != nil && p.silentSince.Boot >= since.Boot
		n, _ := c.consensus.Config().Node(node)
		if !answered && !n.Witness && !c.isSilent(node) && !c.isOut(node) {
			missing = append(missing, node)
		}
	}
	return missing, len(missing) == 0 || c.SurelyElapsed(since, answerTimeout)
}

func (c *Coordinator) whatIf(req *api.Request) *api.RequestResult {
	return c.predictor.WhatIf(c.Rules(), req.Node)
}

// checkNames refuses a request whose node or group does not exist or does not fit the verb.
func (c *Coordinator) checkNames(v api.VerbRules, req *api.Request) *api.RequestResult {
	n, configured := c.consensus.Config().Node(req.Node)
	g := c.log.State.Groups[req.Group]
	groupExists := g != nil && (!g.Removed() || v.Removed)
	switch {
	case req.Node == "" && v.Scope == api.ScopeNode:
		return state.Refuse(api.CodeUsage, "%s requires a node name", req.Verb)
	case req.Node != "" && !configured && !(v.Retired && c.consensus.HasNode(req.Node)):
		return state.Refuse(api.CodeNoSuch, "unknown node %q", req.Node)
	case n.Witness && !v.Witness:
		return state.Refuse(api.CodeUnsatisfied, "%s is a witness and cannot run groups", req.Node)
	case v.NeedsGroup(req) && !groupExists:
		return state.Refuse(api.CodeNoSuch, "unknown group %q", req.Group)
	case req.Node != "" && g != nil && !slices.Contains(g.Spec.Nodes, req.Node):
		return state.Refuse(api.CodeUnsatisfied, "%s is not one of the nodes of %s (%v)", req.Node, req.Group, g.Spec.Nodes)
	}
	return nil
}

// checkConfig refuses a configuration that cannot be applied now, and answers a dry run with a preview.
func (c *Coordinator) checkConfig(req *api.Request) *api.RequestResult {
	s := c.log.State
	if req.Config == nil {
		return state.Refuse(api.CodeUsage, "the command contains no configuration")
	}
	if reason := immutableChange(&s.Config, req.Config); reason != "" {
		return state.Refuse(api.CodeBadConfig, "%s", reason)
	}
	if n := c.consensus.ChangesRole(req.Config); n != "" {
		return state.Refuse(api.CodeBadConfig,
			"%s cannot change between node and witness, because they use different keys: remove it, then join it again", n)
	}
	if res := s.RejectConfig(req); res != nil {
		return res
	}
	if res := c.checkNodeNames(req); res != nil {
		return res
	}

	if peer := c.log.MayBeAloneToo(c.Self); peer != "" && !slices.Equal(s.Config.Voters(), req.Config.Voters()) {
		return state.Refuse(api.CodeUnsatisfied,
			"the voters cannot change while %s is offline, because it may be running on its own: wait for it to return, "+
				"or power it off and run `haven node confirm-fenced %s`; then apply again", peer,
			peer)
	}

	scope := s.ScopeOf(req.Config)
	if res := c.checkScope(req, scope); res != nil {
		return res
	}
	preview := sync.OnceValue(func() []api.Transition { return c.predictor.Preview(c.Rules(), req) }) // it copies the whole state
	if res := c.checkRelatedStops(req, scope, preview); res != nil {
		return res
	}

	if req.DryRun {
		return &api.RequestResult{Text: "this is what would change", Changes: preview()}
	}
	return checkGroupsKeepNodes(req, preview)
}

// checkGroupsKeepNodes refuses a configuration that would leave a running group down, for good or until a node is fenced,
// unless the operator has confirmed a preview or used --force.
func checkGroupsKeepNodes(req *api.Request, preview func() []api.Transition) *api.RequestResult {
	if req.Force {
		return nil
	}
	var groups []string
	for _, x := range preview() {
		if x.What == api.TransitionFence {
			return state.Refuse(api.CodeUnsafe, "%s. Nothing was changed; to apply it anyway: haven configure apply --force", x.Text)
		}
		sameName := func(g config.Group) bool { return g.Name == x.Group }
		if x.What == api.TransitionStop && slices.ContainsFunc(req.Config.Groups, sameName) {
			groups = append(groups, x.Group)
		}
	}
	if len(groups) == 0 {
		return nil
	}
	return state.Refuse(api.CodeUnsafe,
		"%s Nothing was changed; to apply it anyway: haven configure apply --force", api.StrandedText(groups))
}

func (c *Coordinator) checkUnblocked(req *api.Request) *api.RequestResult {
	if g := c.log.State.Groups[req.Group]; len(g.Blocks) > 0 {
		return state.Refuse(api.CodeUnsatisfied, "%s is blocked: %s; check that node, then run `haven resource cleanup %s`",
			req.Group, g.DescribeBlock(g.Blocks[0]), phrase.Shell(req.Group))
	}
	return nil
}

func (c *Coordinator) checkRestart(req *api.Request) *api.RequestResult {
	if !c.log.State.Groups[req.Group].Wanted() {
		return state.Refuse(api.CodeUnsatisfied, "%s was stopped by an operator: run `haven resource start %s`", req.Group, phrase.Shell(req.Group))
	}
	return c.checkUnblocked(req)
}

// checkBan fills in the owner if the request names no node.
func (c *Coordinator) checkBan(req *api.Request) *api.RequestResult {
	req.Node = cmp.Or(req.Node, c.log.State.Groups[req.Group].Owner)
	if req.Node == "" {
		return state.Refuse(api.CodeUnsatisfied, "%s is not running: specify the node to ban it from", req.Group)
	}
	return nil
}

func (c *Coordinator) checkCleanup(req *api.Request) *api.RequestResult {
	isInstance := slices.Contains(c.log.State.Groups[req.Group].Spec.Everywhere, req.Resource)
	if _, ok := c.log.State.Groups[req.Group].Resource(req.Resource); !ok && req.Resource != "" && !isInstance {
		return state.Refuse(api.CodeNoSuch, "%s has no resource %q", req.Group, req.Resource)
	}
	return nil
}

// evicts reports whether the request takes the group from its owner.
func evicts(req *api.Request, g *state.Group) bool {
	switch req.Verb {
	case api.RequestMove:
		return req.Group == g.Spec.Name && req.Node != g.Owner
	case api.RequestBan:
		return req.Group == g.Spec.Name && (req.Node == "" || req.Node == g.Owner)
	case api.RequestStandby:
		return req.Node == g.Owner
	}
	return false
}

// whyEvictionRefused returns a refusal if the request would take a group from the only node with a
// complete copy of its data, or "".
func (c *Coordinator) whyEvictionRefused(req *api.Request) string {
	if !req.Verb.Forceable() {
		return ""
	}
	for _, g := range c.log.State.OrderedGroups() {
		name := g.Spec.Name
		reason := c.whyOnlyCopy(g)
		if reason == "" || g.Owner == "" || !evicts(req, g) {
			continue
		}
		loss := c.databases().DataLossOfMove(g, cmp.Or(req.Node, g.FirstNonOwner()))
		if req.Verb == api.RequestMove && loss != "" {
			reason = "a move would lose " + loss
		}
		advice := "use --force to do it anyway"
		if req.Verb == api.RequestMove {
			advice = "to accept a loss of data, stop the group and then move it with --force"
		}
		return fmt.Sprintf("%s must stay on %s for now: %s (%s)", name, g.Owner, reason, advice)
	}
	return ""
}

// whyOnlyCopy returns why only the owner of a group has a complete copy of its data, or "".
func (c *Coordinator) whyOnlyCopy(g *state.Group) string {
	return cmp.Or(c.peers.report(g.Owner, g.Spec.Name).CopyState.Sole, c.databases().WhyPinned(g))
}

// gossipDelay is how long the gossip may still suspect a node that has just come back.
const gossipDelay = 3 * time.Second

// checkMove chooses the target of a move, and refuses a move that placement would not
// follow.
func (c *Coordinator) checkMove(req *api.Request) *api.RequestResult {
	if res := c.checkUnblocked(req); res != nil {
		return res
	}
	g := c.log.State.Groups[req.Group]
	// A move that loses data is refused while the group runs, so such a move must be able to start a stopped group.
	discardsWrites := req.Force && c.dataLossOfMove(g, req.Node) != ""
	if !g.Wanted() && !discardsWrites {
		return state.Refuse(api.CodeUnsatisfied,
			"%s was stopped by an operator: run `haven resource start %s` first", req.Group, phrase.Shell(req.Group))
	}
	if reason := c.placer.downWithPrerequisite(g); reason.Code != "" {
		return state.Refuse(api.CodeUnsatisfied, "%s cannot be moved: %s", req.Group, reason.Text)
	}

	var reasons []api.Reason
	for _, node := range c.databases().MostAdvancedFirst(g) {
		isTarget := node == req.Node || req.Node == "" && node != g.Owner
		if !isTarget {
			continue
		}
		trial, p := c.afterMove(g, node, req.Force)
		if p.Node != node {
			heldUp := p.On(node).Code == placement.ReasonReady && c.placer.moveIsHeldUp(trial)
			if heldUp && !c.SurelyElapsed(c.startOf(c.placer.suspected, node), gossipDelay) {
				return retryLater
			}
			reasons = append(reasons, c.explainRefusedMove(g, p.On(node), heldUp)...)
		} else if harm := c.sideEffectOfMove(trial, req); harm != "" {
			reasons = append(reasons, api.Reason{Text: harm + " (use --force to do it anyway)"})
		} else if res := c.databases().CheckChosenReplica(g, req, node); res != nil {
			return res
		} else {
			req.Node = node
			return c.checkForcedMove(g, req)
		}
	}
	return state.Refuse(api.CodeUnsatisfied, "%s cannot be moved: %s", req.Group, placement.Summary(reasons))
}

// afterMove returns a copy of a group with a move to the node applied, and the placement of that copy.
func (c *Coordinator) afterMove(g *state.Group, node string, force bool) (*state.Group, placement.Decision) {
	trial := *g
	trial.Want()
	trial.Moved = node
	trial.ForcedMove = nil
	if force {
		trial.ForcedMove = &state.ForcedMove{IgnoredChecks: c.checksNotPassing(g, node)}
	}
	if force && c.dataLossOfMove(g, node) != "" {
		trial.Owner = "" // the group has to stop first, which checkForcedMove enforces
		trial.Failures = slices.Clone(g.Failures)
		trial.ClearFailures("", node)
		accepted := c.Rules().WithState(c.log.State.WithDataAccepted(g, node), nil)
		return &trial, accepted.c.placer.place(&trial)
	}
	return &trial, c.placer.place(&trial)
}

// explainRefusedMove returns placement's reason against the target of a move, with advice for the operator.
func (c *Coordinator) explainRefusedMove(g *state.Group, reason api.Reason, heldUp bool) []api.Reason {
	reasons := []api.Reason{reason}
	if heldUp {
		reasons = append(reasons, api.Reason{Text: "if the fault is on " + g.Owner + ": haven node standby " + g.Owner})
	}
	if loss := c.databases().DataLossOfMove(g, reason.Node); loss != "" && reason.Code == placement.ReasonOlder {
		reasons = append(reasons, api.Reason{Text: "--force would lose " + loss})
	}
	return reasons
}

// checkFence declines a request to fence a node that is off already, is in maintenance, or has no
// fence device or executor.
func (c *Coordinator) checkFence(req *api.Request) *api.RequestResult {
	s := c.log.State
	ns := s.Nodes[req.Node]
	switch {
	case len(c.log.State.DevicesOf(req.Node)) == 0:
		return state.Refuse(api.CodeUnsatisfied,
			"no fence device is configured for %s: see [fencing] in the configuration", req.Node)
	case c.isOut(req.Node) && s.HasLeftInMaintenance(req.Node):
		return state.Refuse(api.CodeUnsatisfied,
			"%s has left the cluster, so Haven does not fence it: power it off manually, then run `haven node confirm-fenced %[1]s`", req.Node)
	case c.isOut(req.Node) && !ns.Unconfirmed:
		return &api.RequestResult{
			Text: req.Node + " has already shut down or been fenced, and runs nothing", Unchanged: true,
		}
	case ns == nil || !ns.MayBeRunning(ns.Boot):
		return state.Refuse(api.CodeUnsatisfied,
			"%s is recorded as powered off, but has sent heartbeats since then: power it off manually, "+
				"then run `haven node confirm-fenced %s`", req.Node, req.Node)
	case s.Maintenance || ns.Maintenance:
		return state.Refuse(api.CodeUnsatisfied,
			"%s is in maintenance, so it cannot be fenced (`haven node ready` ends maintenance)", req.Node)
	case c.fencer.chooseExecutor(req.Node, 0) == "":
		return state.Refuse(api.CodeUnsatisfied, "no other node is online to fence %s", req.Node)
	}
	return nil
}

// checkReboot refuses a reboot that would cost more than the moves of the node's groups.
func (c *Coordinator) checkReboot(req *api.Request) *api.RequestResult {
	if res := c.log.State.RejectReboot(req.Node); res != nil {
		return res
	}
	if c.presenceOf(req.Node) != Present {
		return state.Refuse(api.CodeAgain, "%s is not online", req.Node)
	}
	if reason := c.predictor.WhyNeeded(c.Rules(), req.Node); reason != "" {
		return state.Refuse(api.CodeAgain, "%s", reason)
	}
	return nil
}

// checkPoweredOff refuses to record a node as powered off while the node still answers, or has had no time to answer.
func (c *Coordinator) checkPoweredOff(req *api.Request) *api.RequestResult {
	if req.Node == c.Self {
		return state.Refuse(api.CodeUnsafe, "%s is the coordinator, so it is not powered off", req.Node)
	}
	out := c.isOut(req.Node)
	if c.answeredRecently(req.Node, out) {
		if c.isSilent(req.Node) {
			// Silence counts from when a heartbeat was sent, so the status says "offline" up to a keepalive earlier.
			return state.Refuse(api.CodeAgain, "%s is offline, but sent a heartbeat less than deadtime ago: if it is powered off, try again in %v",
				req.Node, c.consensus.LongestDeadtime())
		}
		return state.Refuse(api.CodeUnsafe, "%s is reachable, so it is not powered off", req.Node)
	}
	if c.awaitsFirstAnswer(req.Node) {
		return state.Refuse(api.CodeAgain, "%s has just become the coordinator, and %s may still answer: if that node is powered off, try again in %v",
			c.Self, req.Node, c.consensus.Deadtime())
	}
	inDoubt := c.log.State.Node(req.Node).Unconfirmed || c.log.State.HasLeftInMaintenance(req.Node)
	if out && req.Verb == api.RequestConfirm && !inDoubt {
		return &api.RequestResult{
			Text: req.Node + " has already shut down or been fenced, and runs nothing", Unchanged: true,
		}
	}
	return nil
}

// awaitsFirstAnswer reports whether this coordinator is too new to tell whether a node is running. Unlike isSilent, the
// wait does not include initdead, which an operator may cut short with a confirmation.
func (c *Coordinator) awaitsFirstAnswer(node string) bool {
	if node == c.Self || c.peers[node].hasAnswered() || c.isOut(node) {
		return false
	}
	return !c.SurelyElapsed(c.silentSince(node), c.consensus.Deadtime())
}

// answeredRecently reports whether a node has answered too recently to be declared off. out is the result of isOut.
func (c *Coordinator) answeredRecently(node string, out bool) bool {
	p := c.peers[node]
	if !p.hasAnswered() {
		return false
	}
	if !out && !c.isSilent(node) {
		return true
	}
	return !p.out && c.Now.Longest(p.contact) < c.consensus.LongestDeadtime()
}

// checkReplace refuses to replace a machine that is still reachable, or that may still run a group.
func (c *Coordinator) checkReplace(req *api.Request) *api.RequestResult {
	heard, ever := c.consensus.LastHeard(req.Node)
	recently := ever && !c.SurelyElapsed(heard, c.consensus.Deadtime())
	if !recently && c.awaitsFirstAnswer(req.Node) {
		return retryLater
	}
	if c.checkPoweredOff(req) != nil || recently && !c.isOut(req.Node) {
		return state.Refuse(api.CodeUnsafe,
			"the cluster already has a reachable node %s: give this host another name, or power off that node and join again",
			req.Node)
	}

	var unconfirmed []string
	for _, g := range c.log.State.OrderedGroups() {
		if c.isProposed(aboutGroup(g.Spec.Name)) {
			return retryLater // the pending entry may be a grant to the old machine
		}
		if c.mayRunOnOldMachine(req.Node, g) {
			unconfirmed = append(unconfirmed, g.Spec.Name)
		}
	}
	if len(unconfirmed) > 0 {
		return state.Refuse(api.CodeUnsafe, "the old %s is not confirmed to be powered off, and may still run %s: "+
			"power it off, run `haven node confirm-fenced %[1]s` on a node, and join again", req.Node,
			strings.Join(unconfirmed, ", "))
	}
	return nil
}

// mayRunOnOldMachine reports whether an unreachable machine that is to be replaced may still run a group. Without a
// grant, a group can only have been started outside the cluster's control: in maintenance, or before an adoption.
func (c *Coordinator) mayRunOnOldMachine(node string, g *state.Group) bool {
	s, name := c.log.State, g.Spec.Name
	if !slices.Contains(c.possibleHosts(name, g), node) {
		return false
	}
	if c.isOut(node) {
		stopped, _ := c.knownStopped(name, g, node, c.requiredProof(g))
		return !stopped
	}
	if slices.ContainsFunc(g.Blocks, func(b api.BlockingFailure) bool { return b.Node == node }) {
		return true
	}
	inMaintenance := s.Node(node).Maintenance || s.Node(node).ThawIndex > 0
	byHand := s.Frozen(g) || g.Adoption.FoundOn(node) || inMaintenance
	stopped, _ := c.knownStopped(name, g, node, c.requiredProof(g))
	return (mayHold(g, node) || byHand) && !stopped
}

// mayHold reports whether the node is the group's owner, or is a former owner for which the log has neither a stop nor
// a successor.
func mayHold(g *state.Group, node string) bool {
	return g.Owner == node || g.Owner == "" && g.MayRunOn(node)
}

// maxServerOverrides limits the number of drained or disabled servers, because every status update carries the whole list.
const maxServerOverrides = 1000

// checkServer checks a request about a real server, and normalises the server's name.
func (c *Coordinator) checkServer(req *api.Request) *api.RequestResult {
	if req.Server == "" {
		return state.Refuse(api.CodeUsage, "%s requires a server address", req.Verb)
	}
	server, err := api.ParseServer(req.Server)
	if err != nil {
		return state.Refuse(api.CodeUsage, "%v", err)
	}
	req.Server = server
	s := c.log.State
	want := api.ServerOverride{Director: req.Director, Server: req.Server, Want: req.Verb}
	if reason := s.UnknownServer(&s.Config, want); reason != "" {
		return state.Refuse(api.CodeNoSuch, "%s", reason)
	}
	if len(s.ServerOverrides.With(want)) > maxServerOverrides {
		return state.Refuse(api.CodeUnsatisfied,
			"%d servers are already drained or disabled, which is the limit: enable some, or remove them from the configuration", maxServerOverrides)
	}
	return nil
}
