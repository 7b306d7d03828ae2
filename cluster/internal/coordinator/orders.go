package coordinator

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/config"
)

// retryLater is the result of a verb's check that cannot decide yet. The sender repeats the order.
var retryLater = new(api.OrderResult)

// orderChecks has the checks that the coordinator runs before it proposes an order. A check may fill in
// the order. It returns nil to put the order into the log, or else the answer.
var orderChecks = map[api.Verb]func(*Coordinator, *api.Order) *api.OrderResult{
	api.OrderStart:   (*Coordinator).checkUnblocked,
	api.OrderRestart: (*Coordinator).checkRestart,
	api.OrderMove:    (*Coordinator).checkMove,
	api.OrderBan:     (*Coordinator).checkBan,
	api.OrderCleanup: (*Coordinator).checkCleanup,
	api.OrderNewest:  (*Coordinator).checkNewest,
	api.OrderFence:   (*Coordinator).checkFence,
	api.OrderConfirm: (*Coordinator).checkPoweredOff,
	api.OrderForget:  (*Coordinator).checkPoweredOff,
	api.OrderReplace: (*Coordinator).checkReplace,
	api.OrderReboot:  (*Coordinator).checkReboot,
	api.OrderWhatIf:  (*Coordinator).whatIf,
	api.OrderConfig:  (*Coordinator).checkConfig,
	api.OrderDrain:   (*Coordinator).checkServer,
	api.OrderDisable: (*Coordinator).checkServer,
	api.OrderEnable:  (*Coordinator).checkServer,
}

// Accept checks an order and proposes it. It returns nil if the answer comes later.
func (c *Coordinator) Accept(o api.Order) *api.OrderResult {
	if c.lead.Resigned {
		return nil
	}
	if slices.Contains(c.log.State.OrderIDs, o.ID) {
		res := c.log.OrderResult(&o)
		res.Index = 0 // the index of a repeated order is not kept
		return res
	}
	if c.pending(aboutOrder(o.ID)) {
		// This order has been proposed already. It is not checked again, because it may be committed whatever a check says now.
		if obstacle := c.logUnwritable(); obstacle != "" {
			return state.Refuse(api.CodeNoQuorum, "%s: the command is queued, and will take effect when that is fixed", obstacle)
		}
		return nil
	}
	res := c.check(&o)
	if o.Verb == api.OrderDryRun {
		res = c.dryRun(o.Commands)
	}
	if res == retryLater {
		return nil
	}
	if res != nil {
		return res
	}

	if reason := c.logUnwritable(); reason != "" {
		return state.Refuse(api.CodeNoQuorum, "%s: no changes can be committed until that is fixed; groups keep running", reason)
	}
	if o.Loses != "" {
		return c.proposeForcedMove(o)
	}
	c.proposeOnce(&state.OrderRecord{Order: o})
	return nil
}

// check runs all checks of an order, in the manner of orderChecks.
func (c *Coordinator) check(o *api.Order) *api.OrderResult {
	o.Loses = "" // only checkForcedMove sets it
	if !o.Verb.Known() {
		return state.Refuse(api.CodeUsage, "unknown command %q", o.Verb)
	}
	if res := c.checkNames(o.Verb.Rules(), o); res != nil {
		return res
	}
	if res := c.log.State.RejectForClusterStop(o); res != nil {
		return res
	}
	if reason := c.whyEvictionRefused(o); reason != "" && !o.Force {
		return state.Refuse(api.CodeUnsatisfied, "%s", reason)
	}
	if check := orderChecks[o.Verb]; check != nil {
		return check(c, o)
	}
	return nil
}

// dryRun checks commands as it would real orders, and predicts what they would do.
func (c *Coordinator) dryRun(commands []api.Command) *api.OrderResult {
	var orders []api.Order
	for _, command := range commands {
		o := command.Order()
		res := c.check(&o)
		if res == nil {
			orders = append(orders, o)
		} else if !res.Unchanged {
			return res
		}
	}
	return c.predictor.DryRun(c.Rules(), orders)
}

func (c *Coordinator) whatIf(o *api.Order) *api.OrderResult {
	return c.predictor.WhatIf(c.Rules(), o.Node)
}

// checkNames refuses an order whose node or group does not exist or does not fit the verb.
func (c *Coordinator) checkNames(v api.VerbRules, o *api.Order) *api.OrderResult {
	n, configured := c.consensus.Config().Node(o.Node)
	g := c.log.State.Groups[o.Group]
	groupExists := g != nil && (!g.Removed() || v.Removed)
	switch {
	case o.Node == "" && v.Scope == api.ScopeNode:
		return state.Refuse(api.CodeUsage, "%s requires a node name", o.Verb)
	case o.Node != "" && !configured && !(v.Retired && c.consensus.HasNode(o.Node)):
		return state.Refuse(api.CodeNoSuch, "unknown node %q", o.Node)
	case n.Witness && !v.Witness:
		return state.Refuse(api.CodeUnsatisfied, "%s is a witness and cannot run groups", o.Node)
	case v.NeedsGroup(o) && !groupExists:
		return state.Refuse(api.CodeNoSuch, "unknown group %q", o.Group)
	case o.Node != "" && g != nil && !slices.Contains(g.Spec.Nodes, o.Node):
		return state.Refuse(api.CodeUnsatisfied, "%s is not one of the nodes of %s (%v)", o.Node, o.Group, g.Spec.Nodes)
	}
	return nil
}

// checkConfig refuses a configuration that cannot be applied now. It also answers a dry run.
func (c *Coordinator) checkConfig(o *api.Order) *api.OrderResult {
	s := c.log.State
	if o.Config == nil {
		return state.Refuse(api.CodeUsage, "the command contains no configuration")
	}
	if reason := immutableChange(&s.Config, o.Config); reason != "" {
		return state.Refuse(api.CodeBadConfig, "%s", reason)
	}
	if n := c.consensus.ChangesRole(o.Config); n != "" {
		return state.Refuse(api.CodeBadConfig,
			"%s cannot change between node and witness, because they use different keys: remove it, then join it again", n)
	}
	if res := s.RejectConfig(o); res != nil {
		return res
	}
	if res := c.checkNodeNames(o); res != nil {
		return res
	}

	if peer := c.log.MayBeAloneToo(c.Self); peer != "" && !slices.Equal(s.Config.Voters(), o.Config.Voters()) {
		return state.Refuse(api.CodeUnsatisfied,
			"the voters cannot change while %s is offline, because it may be running on its own: wait for it to return, "+
				"or power it off and run `haven node confirm-fenced %s`; then apply again", peer,
			peer)
	}

	if res := c.checkScope(o); res != nil {
		return res
	}

	if o.DryRun {
		return &api.OrderResult{Text: "this is what would change", Changes: c.predictor.Preview(c.Rules(), o)}
	}
	return c.checkGroupsKeepNodes(o)
}

// checkGroupsKeepNodes refuses a configuration that would leave a running group without a node, unless the
// operator has seen a preview, or forces it.
func (c *Coordinator) checkGroupsKeepNodes(o *api.Order) *api.OrderResult {
	if o.Force {
		return nil
	}
	var groups []string
	for _, x := range c.predictor.Preview(c.Rules(), o) {
		sameName := func(g config.Group) bool { return g.Name == x.Group }
		if x.What == api.TransitionStop && slices.ContainsFunc(o.Config.Groups, sameName) {
			groups = append(groups, x.Group)
		}
	}
	if len(groups) == 0 {
		return nil
	}
	return state.Refuse(api.CodeUnsafe,
		"%s Nothing was changed; to apply it anyway: haven configure apply --force", api.StrandedText(groups))
}

func (c *Coordinator) checkUnblocked(o *api.Order) *api.OrderResult {
	if g := c.log.State.Groups[o.Group]; len(g.Blocks) > 0 {
		return state.Refuse(api.CodeUnsatisfied, "%s is blocked: %s; check that node, then run `haven resource cleanup %s`",
			o.Group, g.DescribeBlock(g.Blocks[0]), o.Group)
	}
	return nil
}

func (c *Coordinator) checkRestart(o *api.Order) *api.OrderResult {
	if !c.log.State.Groups[o.Group].Wanted() {
		return state.Refuse(api.CodeUnsatisfied, "%s was stopped by an operator: run `haven resource start %s`", o.Group, o.Group)
	}
	return c.checkUnblocked(o)
}

// checkBan fills in the owner if the order names no node.
func (c *Coordinator) checkBan(o *api.Order) *api.OrderResult {
	o.Node = cmp.Or(o.Node, c.log.State.Groups[o.Group].Owner)
	if o.Node == "" {
		return state.Refuse(api.CodeUnsatisfied, "%s is not running: specify the node to ban it from", o.Group)
	}
	return nil
}

func (c *Coordinator) checkCleanup(o *api.Order) *api.OrderResult {
	if _, ok := c.log.State.Groups[o.Group].Resource(o.Resource); !ok && o.Resource != "" {
		return state.Refuse(api.CodeNoSuch, "%s has no resource %q", o.Group, o.Resource)
	}
	return nil
}

// evicts reports whether the order takes the group from its owner.
func evicts(o *api.Order, g *state.Group) bool {
	switch o.Verb {
	case api.OrderMove:
		return o.Group == g.Spec.Name && o.Node != g.Owner
	case api.OrderBan:
		return o.Group == g.Spec.Name && (o.Node == "" || o.Node == g.Owner)
	case api.OrderStandby:
		return o.Node == g.Owner
	}
	return false
}

// whyEvictionRefused returns a refusal if the order would take a group from the only node with a
// complete copy of its data, or "".
func (c *Coordinator) whyEvictionRefused(o *api.Order) string {
	if !o.Verb.Forceable() {
		return ""
	}
	for _, g := range c.log.State.OrderedGroups() {
		name := g.Spec.Name
		reason := c.whyOnlyCopy(g)
		if reason == "" || g.Owner == "" || !evicts(o, g) {
			continue
		}
		loss := c.databases().DataLossOfMove(g, cmp.Or(o.Node, g.FirstNonOwner()))
		if o.Verb == api.OrderMove && loss != "" {
			reason = "a move would lose " + loss
		}
		advice := "use --force to do it anyway"
		if o.Verb == api.OrderMove {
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
func (c *Coordinator) checkMove(o *api.Order) *api.OrderResult {
	if res := c.checkUnblocked(o); res != nil {
		return res
	}
	g := c.log.State.Groups[o.Group]
	// A move that loses data is refused while the group runs, so it must be able to start a stopped one.
	discardsWrites := o.Force && c.dataLossOfMove(g, o.Node) != ""
	if !g.Wanted() && !discardsWrites {
		return state.Refuse(api.CodeUnsatisfied,
			"%s was stopped by an operator: run `haven resource start %s` first", o.Group, o.Group)
	}
	if reason := c.placer.downWithPrerequisite(g); reason.Code != "" {
		return state.Refuse(api.CodeUnsatisfied, "%s cannot be moved: %s", o.Group, reason.Text)
	}

	var reasons []api.Reason
	for _, node := range c.databases().MostAdvancedFirst(g) {
		isTarget := node == o.Node || o.Node == "" && node != g.Owner
		if !isTarget {
			continue
		}
		trial, p := c.afterMove(g, node, o.Force)
		if p.Node != node {
			heldUp := p.On(node).Code == placement.ReasonReady && c.placer.moveIsHeldUp(trial)
			if heldUp && !c.SurelyElapsed(c.placer.ready.Start(node, c.Now), gossipDelay) {
				return retryLater
			}
			reasons = append(reasons, c.explainRefusedMove(g, p.On(node), heldUp)...)
		} else if harm := c.sideEffectOfMove(trial, o); harm != "" {
			reasons = append(reasons, api.Reason{Text: harm + " (use --force to do it anyway)"})
		} else if res := c.databases().CheckChosenReplica(g, o, node); res != nil {
			return res
		} else {
			o.Node = node
			return c.checkForcedMove(g, o)
		}
	}
	return state.Refuse(api.CodeUnsatisfied, "%s cannot be moved: %s", o.Group, placement.Summary(reasons))
}

// afterMove returns a copy of a group as a move to the node would leave it, and its placement.
func (c *Coordinator) afterMove(g *state.Group, node string, force bool) (*state.Group, placement.Decision) {
	trial := *g
	trial.Want()
	trial.Moved = node
	trial.ForcedMove = nil
	if force {
		trial.ForcedMove = &state.ForcedMove{IgnoredChecks: c.checksNotPassing(g, node)}
	}
	if force && c.dataLossOfMove(g, node) != "" {
		trial.Owner = "" // it has to stop first, and checkForcedMove says so
		trial.Failures = slices.Clone(g.Failures)
		trial.ClearFailures("", node)
		accepted := c.Rules().WithState(c.log.State.WithDataAccepted(g, node), nil)
		return &trial, accepted.c.placer.place(&trial)
	}
	return &trial, c.placer.place(&trial)
}

// explainRefusedMove returns placement's reason against the target of a move, and what an operator can do about it.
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

// checkFence stops an order to fence a node that is off already, is in maintenance, or has no
// fence device or executor.
func (c *Coordinator) checkFence(o *api.Order) *api.OrderResult {
	s := c.log.State
	ns := s.Nodes[o.Node]
	switch {
	case len(c.log.State.DevicesOf(o.Node)) == 0:
		return state.Refuse(api.CodeUnsatisfied,
			"no fence device is configured for %s: see [fencing] in the configuration", o.Node)
	case c.isOut(o.Node) && !ns.Unconfirmed:
		return &api.OrderResult{
			Text: o.Node + " has already shut down or been fenced, and runs nothing", Unchanged: true,
		}
	case ns == nil || !ns.MayBeRunning(ns.Boot):
		return state.Refuse(api.CodeUnsatisfied,
			"%s is recorded as powered off, but has sent heartbeats since: power it off manually, "+
				"then run `haven node confirm-fenced %s`", o.Node, o.Node)
	case s.Maintenance || ns.Maintenance:
		return state.Refuse(api.CodeUnsatisfied,
			"%s is in maintenance, so it cannot be fenced (`haven node ready` ends maintenance)", o.Node)
	case c.fencer.chooseExecutor(o.Node, 0) == "":
		return state.Refuse(api.CodeUnsatisfied, "no other node is online to fence %s", o.Node)
	}
	return nil
}

// checkReboot refuses a reboot that would cost more than the moves of the node's groups.
func (c *Coordinator) checkReboot(o *api.Order) *api.OrderResult {
	if res := c.log.State.RejectReboot(o.Node); res != nil {
		return res
	}
	if c.presenceOf(o.Node) != Present {
		return state.Refuse(api.CodeAgain, "%s is not online", o.Node)
	}
	if reason := c.predictor.WhyNeeded(c.Rules(), o.Node); reason != "" {
		return state.Refuse(api.CodeAgain, "%s", reason)
	}
	return nil
}

// checkPoweredOff refuses to count a node as off while it answers.
func (c *Coordinator) checkPoweredOff(o *api.Order) *api.OrderResult {
	if o.Node == c.Self {
		return state.Refuse(api.CodeUnsafe, "%s is the coordinator, so it is not powered off", o.Node)
	}
	out := c.isOut(o.Node)
	if c.answeredRecently(o.Node, out) {
		if c.isSilent(o.Node) {
			// Silence counts from when a heartbeat was sent, so the status says "offline" up to a keepalive earlier.
			return state.Refuse(api.CodeAgain, "%s is offline, but was heard less than deadtime ago: if it is powered off, try again in %v",
				o.Node, c.consensus.LongestDeadtime())
		}
		return state.Refuse(api.CodeUnsafe, "%s is reachable, so it is not powered off", o.Node)
	}
	if out && o.Verb == api.OrderConfirm && !c.log.State.Node(o.Node).Unconfirmed {
		return &api.OrderResult{
			Text: o.Node + " has already shut down or been fenced, and runs nothing", Unchanged: true,
		}
	}
	return nil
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

// checkReplace refuses to replace a machine that is heard, or that may still run a group.
func (c *Coordinator) checkReplace(o *api.Order) *api.OrderResult {
	heard, ever := c.consensus.LastHeard(o.Node)
	recently := ever && !c.SurelyElapsed(heard, c.consensus.Deadtime())
	if c.checkPoweredOff(o) != nil || recently && !c.isOut(o.Node) {
		return state.Refuse(api.CodeUnsafe,
			"the cluster already has a reachable node %s: give this host another name, or power off that node and join again",
			o.Node)
	}
	if !c.isOut(o.Node) && !c.SurelyElapsed(c.silentSince(o.Node), c.consensus.Deadtime()) {
		return retryLater // this coordinator is new, and has not listened for long enough
	}

	var unconfirmed []string
	for _, g := range c.log.State.OrderedGroups() {
		if c.pending(aboutGroup(g.Spec.Name)) {
			return retryLater // it may be a grant to that node
		}
		if c.mayRunOnOldMachine(o.Node, g) {
			unconfirmed = append(unconfirmed, g.Spec.Name)
		}
	}
	if len(unconfirmed) > 0 {
		return state.Refuse(api.CodeUnsafe, "the old %s is not confirmed to be powered off, and may still run %s: "+
			"power it off, run `haven node confirm-fenced %[1]s` on a node, and join again", o.Node,
			strings.Join(unconfirmed, ", "))
	}
	return nil
}

// mayRunOnOldMachine reports whether a group must not count as stopped on a node that is not heard. A node
// cannot have started a group that it was never granted, except by hand in maintenance.
func (c *Coordinator) mayRunOnOldMachine(node string, g *state.Group) bool {
	s, name := c.log.State, g.Spec.Name
	if c.isOut(node) || !slices.Contains(c.possibleHosts(name, g), node) {
		return false
	}
	if slices.ContainsFunc(g.Blocks, func(b api.BlockingFailure) bool { return b.Node == node }) {
		return true
	}
	inMaintenance := s.Node(node).Maintenance || s.Node(node).ThawIndex > 0
	byHand := s.Frozen(g) || g.Adoption.FoundOn(node) || inMaintenance
	had := mayHold(g, node) || g.Unproven
	stopped, _ := c.knownStopped(name, g, node, c.requiredProof(g))
	return (had || byHand) && !stopped
}

// mayHold reports whether the node owns the group, or has owned it with neither a stop nor a successor on record.
func mayHold(g *state.Group, node string) bool {
	return g.Owner == node || g.Owner == "" && g.MayRunOn(node)
}

// maxServerOrders limits the orders about servers, because every status update carries all
// of them.
const maxServerOrders = 1000

// checkServer checks an order about a real server, and normalises the server's name.
func (c *Coordinator) checkServer(o *api.Order) *api.OrderResult {
	if o.Server == "" {
		return state.Refuse(api.CodeUsage, "%s requires a server address", o.Verb)
	}
	server, err := api.ParseServer(o.Server)
	if err != nil {
		return state.Refuse(api.CodeUsage, "%v", err)
	}
	o.Server = server
	s := c.log.State
	want := api.ServerOrder{Director: o.Director, Server: o.Server, Want: o.Verb}
	if reason := s.UnknownServer(&s.Config, want); reason != "" {
		return state.Refuse(api.CodeNoSuch, "%s", reason)
	}
	if len(s.ServerOrders.With(want)) > maxServerOrders {
		return state.Refuse(api.CodeUnsatisfied,
			"%d servers are already drained or disabled, which is the limit: enable some, or remove them from the configuration", maxServerOrders)
	}
	return nil
}
