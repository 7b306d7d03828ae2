package coordinator

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/gossip"
	"haven/cluster/internal/state"
	"haven/cluster/internal/step"
	"haven/cluster/placement"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
	"haven/internal/phrase"
)

// placer collects the inputs of placement that are not in the log, and times its delays.
type placer struct {
	coordinator *Coordinator
	grantTimes  map[string][]clock.Instant // by group: the times of the newest grants
	retries     map[string]*retryState     // groups that were down only because of failures
	plans       step.Memo[*plan]           // see planWith
	planner     placement.Planner
	described   placement.Group // reused by placeAlone

	samplings map[string]sampling // by group; see awaitedRank
	sample    int64               // the number of the newest sampling
	sampledAt clock.Instant       // when the newest sampling began

	ready     step.Stopwatches // by node: since the node became available, for failback_delay
	suspected step.Stopwatches // by node: a request has begun to wait for the end of a suspicion
	noResult  step.Stopwatches // by node and check: since the wait for a first result began
	recovered step.Stopwatches // by node and check: since the check began to pass again
	flipped   step.Stopwatches // by check: since the result on any node first arrived or changed
	changed   step.Stopwatches // by node and check: since the result on that node first arrived or changed
	soft      step.Stopwatches // by group and node: since the node reported a soft failure
	firstSeen step.Stopwatches // by group: since a group that has never run was first seen; zero after inspectionTimeout
	newGroups []string         // the keys of firstSeen that ageNewGroups has yet to look at, oldest first
	elections step.Stopwatches // see database.Rules.Elections
	redefined step.Laps        // by group: since a new definition began to await inspection
}

// noteGrant records the time of a grant for failbackReady. Only as many grants are kept as can lengthen the delay.
func (pl *placer) noteGrant(group string) {
	earlier := pl.grantTimes[group]
	pl.grantTimes[group] = append(earlier[max(len(earlier)+1-maxCountedStarts, 0):], pl.coordinator.Now)
}

func (pl *placer) forgetGroup(name string) {
	delete(pl.grantTimes, name)
	delete(pl.retries, name)
	delete(pl.samplings, name)
	delete(pl.firstSeen, name)
	delete(pl.elections, name)
	delete(pl.redefined, name)
}

// noteSilent restarts a node's failback_delay. All samplings are discarded too, because the silent node may have
// written data since the ranks were requested.
func (pl *placer) noteSilent(node string) {
	delete(pl.ready, node)
	delete(pl.suspected, node)
	clear(pl.samplings)
}

// copyFor returns a placer for a prediction. The copy shares the stopwatches, which the rules only read.
func (pl *placer) copyFor(c *Coordinator) placer {
	p := *pl
	p.coordinator = c
	p.plans = nil
	return p
}

// whyUnfit returns why a present node must not take a group: the node is about to be reset, lacks a program, a device
// or a required watchdog, is unplugged, has a stuck disk, lags behind the log, or reaches no ping host. If a new
// configuration requires a watchdog that the owner lacks, the group keeps running but cannot restart on that node.
func (pl *placer) whyUnfit(g *state.Group, node string) api.Reason {
	c := pl.coordinator
	p := c.peers[node]
	if p == nil {
		return api.Reason{}
	}
	if reason := pl.whyResetting(node); reason.Code != "" {
		return reason
	}
	state := p.report[g.Spec.Name].State // lags one step behind a probe
	missing := pl.missingOn(g, node, p)
	if missing != "" && (node != g.Owner || state != api.GroupRunning) {
		reason := placement.ReasonOn(node, placement.ReasonMissingDependency, "it cannot run", missing)
		reason.Part = p.report[g.Spec.Name].MissingPart
		return reason
	}
	notKnownStopped := state == api.GroupRunning || state == api.GroupUnknown || state == ""
	runs := node == g.Owner && notKnownStopped
	if reason := pl.missingWatchdog(g, node); reason.Code != "" && !runs {
		return reason
	}
	if pl.isUnplugged(g, node) {
		return api.Reason{
			Node: node, Code: placement.ReasonUnplugged,
			Text: node + " has lost both the network link of the virtual IP and contact with its peer",
		}
	}
	if node == g.Owner {
		return api.Reason{}
	}
	if reason := pl.whyMayBeReset(node); reason.Code != "" {
		return reason
	}
	if reason := c.whyDiskStuck(g, node); reason.Code != "" {
		return reason
	}
	if restartsOn(g, node) {
		return api.Reason{}
	}
	return pl.whyNoNewGroups(node, p)
}

// isResetting reports whether the log has told a node, in its present boot, to stop feeding its watchdog.
func (c *Coordinator) isResetting(node string) bool {
	p := c.peers[node]
	return p != nil && p.boot != "" && c.log.State.Node(node).ResetBoot == p.boot
}

// whyResetting returns a Reason if a present node is about to be reset.
func (pl *placer) whyResetting(node string) api.Reason {
	if pl.coordinator.isResetting(node) {
		return api.Reason{
			Node: node, Code: placement.ReasonResetting,
			Text: node + " cannot stop its storage, and its watchdog is about to reset it",
		}
	}
	return api.Reason{}
}

// whyMayBeReset returns a Reason if a present node is being fenced, or must stop a group in time to avoid a reset. Such
// a node gets no further groups. The node keeps its current groups, because the reset may still be averted.
func (pl *placer) whyMayBeReset(node string) api.Reason {
	c := pl.coordinator
	ns := c.log.State.Node(node)
	if ns.Fencing != nil {
		return api.Reason{Node: node, Code: placement.ReasonResetting, Text: node + " is about to be fenced"}
	}
	if c.isUnderTest(node) {
		return whyUnderTest(node)
	}
	if ns.Watchdog == 0 {
		return api.Reason{}
	}
	for _, g := range c.log.State.OrderedGroups() {
		// This mirrors the node's own rule, limitForDisplaced.
		if g.UnfencedOwner != node || !g.MayRunOn(node) || c.log.State.Frozen(g) {
			continue
		}
		if c.peers.report(node, g.Spec.Name).State != api.GroupStopped {
			text := fmt.Sprintf("%s no longer owns %s, and its watchdog will reset the node unless it stops that group in time", node, g.Spec.Name)
			return api.Reason{Node: node, Code: placement.ReasonResetting, Text: text}
		}
	}
	return api.Reason{}
}

// explainResets returns the imminent resets of a group's nodes that the placement p does not mention. Placement names
// only one reason for each node, such as the standby mode for which the storage had to stop.
func (pl *placer) explainResets(g *state.Group, p placement.Decision) (reasons []api.Reason) {
	for _, node := range g.Spec.Nodes {
		reason := pl.whyResetting(node)
		if reason.Code != "" && p.On(node).Code != reason.Code && pl.coordinator.presenceOf(node) == Present {
			reasons = append(reasons, reason)
		}
	}
	return reasons
}

// missingWatchdog returns a Reason if a present node lacks a watchdog that the group requires. An owner that may still be
// arming its watchdog keeps the group, and holds back its starts by itself.
func (pl *placer) missingWatchdog(g *state.Group, node string) api.Reason {
	c := pl.coordinator
	mayBeArming := !c.knowsConfig(node) || !c.peers[node].Probed // a node is not Probed while it arms its watchdog
	if node == g.Owner && mayBeArming {
		return api.Reason{}
	}
	cfg := c.consensus.Config()
	required := cfg.Watchdog.Mode == config.WatchdogRequired && state.NeedsWatchdog(&g.Spec, node, cfg)
	if required && c.peers[node].Watchdog == 0 && !c.peers[node].OnlyUnreliable {
		return api.Reason{
			Node: node, Code: placement.ReasonNoWatchdog,
			Text: node + " has no armed watchdog (see its journal)",
		}
	}
	return api.Reason{}
}

// whyNoNewGroups returns why a node may keep its groups but gets no further ones.
func (pl *placer) whyNoNewGroups(node string, p *peer) api.Reason {
	if p.logLag.late {
		return api.Reason{
			Node: node, Code: placement.ReasonBehind,
			Text: node + " lags behind the cluster state",
		}
	}
	if len(pl.coordinator.consensus.Config().Ping) > 0 && p.NoPing && !pl.pingHostsDown() {
		return api.Reason{Node: node, Code: placement.ReasonNoPing, Text: node + " cannot reach any ping host"}
	}
	return api.Reason{}
}

// missingOn returns what is missing on a node to run a group, or "".
func (pl *placer) missingOn(g *state.Group, node string, p *peer) string {
	inspection := pl.inspectionOf(g.Spec.Name, node)
	failed := inspection != "" && inspection != protocol.InspectionOK
	if failed && (node != g.Owner || !g.Redefined()) {
		return inspection
	}
	return p.report[g.Spec.Name].Missing
}

// pingHostsDown reports whether the ping hosts themselves seem to be down: three or more
// nodes vote, and no node reaches one.
func (pl *placer) pingHostsDown() bool {
	c := pl.coordinator
	return len(c.log.State.Voters) >= 3 && !slices.ContainsFunc(c.consensus.Config().Nodes, func(n config.Node) bool {
		p := c.peers[n.Name]
		return p != nil && !n.Witness && !p.NoPing && c.presenceOf(n.Name) == Present
	})
}

// softFailureDelay is how long an owner whose link is down keeps a group. The delay restarts when another node's link
// comes back. All nodes may be about to report the same change, as when a switch restarts, and then a move gains
// nothing. The kernel may take a second to report the change (net/core/link_watch.c), and the driver another second.
const softFailureDelay = 2 * time.Second

// hasSoftFailure reports whether a node has a soft failure of a group, such as a lost carrier. A soft failure on the
// owner counts only after softFailureDelay.
func (pl *placer) hasSoftFailure(g *state.Group, node string) bool {
	c, name := pl.coordinator, g.Spec.Name
	if !c.peers.report(node, name).Soft {
		return false
	}
	since := c.startOf(pl.soft, name+" "+node)
	return g.Owner != node || c.SurelyElapsed(since, softFailureDelay)
}

// isUnplugged reports whether a node that continues without its peer must not run a group, because the link of the
// virtual IP is down. The lost link probably explains the peer's silence too, in which case the peer is still serving.
//
// An owner keeps the group, because the switch may be restarting for both nodes. The exception is a group that defines
// the hook "failed": like keepalived's notify_fault, that hook is expected to report the fault, and can run only after
// a stop.
func (pl *placer) isUnplugged(g *state.Group, node string) bool {
	c := pl.coordinator
	if !c.peers[node].report[g.Spec.Name].NoLink || c.log.MayBeAloneToo(c.Self) == "" {
		return false
	}
	if node != g.Owner {
		return true
	}
	hasFailedHook := g.Spec.Hooks.Failed != nil
	return hasFailedHook && pl.hasSoftFailure(g, node)
}

// Without a failback_delay, a group fails back at once, as with keepalived and Heartbeat. After more than
// flappingStarts starts in an hour, the failback waits for at least flappingDelay.
const (
	flappingStarts = 7 // the first start, and three times a failover and a failback
	flappingDelay  = 5 * time.Second
	maxDoublings   = 6
	// maxCountedStarts gives the longest delay. Each flap is two starts.
	maxCountedStarts = flappingStarts + 1 + 2*maxDoublings
)

// failbackDelay returns how long the failback of a group waits after that many starts in the last hour. The delay
// keeps doubling, so that a flapping node does not cause two outages per flap.
func failbackDelay(configured time.Duration, starts int) time.Duration {
	if configured > 0 {
		return configured << min(max(starts-1, 0), maxDoublings)
	}
	if starts <= flappingStarts {
		return 0
	}
	furtherFlaps := (starts - flappingStarts - 1) / 2
	return flappingDelay << min(furtherFlaps, maxDoublings)
}

// startsSlowly reports whether the owner is in a slow start of the group. A failback would interrupt the start, and a
// crash recovery would have to begin again on the other node.
func (pl *placer) startsSlowly(g *state.Group) bool {
	return slices.ContainsFunc(pl.coordinator.ownersReport(g).Resources, func(r api.ResourceStatus) bool {
		return r.State == api.ResourceStarting && r.Since != 0
	})
}

// failbackReady reports whether a preferred node has been available, and has passed the group's checks, for
// failbackDelay.
func (pl *placer) failbackReady(g *state.Group, node string) bool {
	c := pl.coordinator
	since := c.startOf(pl.ready, node)
	if at := pl.recoveredAt(g, node); at.Boot > since.Boot {
		since = at
	}
	recent := pl.grantTimes[g.Spec.Name]
	for len(recent) > 0 && c.Now.Shortest(recent[0]) > time.Hour {
		recent = recent[1:]
	}

	delay := failbackDelay(c.consensus.Config().FailbackDelay, len(recent))
	if delay != 0 && !c.SurelyElapsed(since, delay) {
		return false
	}
	return pl.weightsSteady(g) && pl.servesReaders(g, node) && !pl.startsSlowly(g)
}

// place returns where a group ought to run, by this coordinator's knowledge of the nodes. g may be a changed copy of
// the group's state.
func (pl *placer) place(g *state.Group) placement.Decision {
	if set := pl.coordinator.log.State.PlannedWith(g.Spec.Name); set != nil {
		return pl.planWith(g, set).of(g.Spec.Name)
	}
	return pl.placeAlone(g)
}

// placeAlone is like place, but ignores anti-affinity.
func (pl *placer) placeAlone(g *state.Group) placement.Decision {
	failbackTargets := pl.describe(g, &pl.described, false)
	p := pl.planner.Place(&pl.described)
	p.FailbackTargets = failbackTargets
	return p
}

// describe writes placement's inputs for a group to out, reusing the memory of out. A suspicion from the gossip delays
// requested moves and failbacks. A suspicion excludes no node, and so cannot prevent a failover.
func (pl *placer) describe(g *state.Group, out *placement.Group, withOthers bool) (failbackTargets []string) {
	c, name := pl.coordinator, g.Spec.Name
	*out = placement.Group{
		Name: name, Down: cmp.Or(g.DownReason(), pl.downWithPrerequisite(g)),
		Owner: g.Owner, Last: cmp.Or(g.Destination, g.Last), Moved: g.Moved,
		AutoFailback: g.Spec.AutoFailback, MoveByWeight: g.Spec.MoveByWeight, Preferred: g.Spec.Preferred,
		Candidates: out.Candidates[:0],
	}
	if pl.moveIsHeldUp(g) {
		out.Moved = ""
	}
	if withOthers {
		pl.describeApart(g, out)
	}
	if out.Down.Code != "" {
		return nil
	}

	out.HolderAwaited = pl.awaitsHolder(g, out.Holder())
	for _, node := range g.Spec.Nodes {
		out.Candidates = append(out.Candidates, placement.Candidate{
			Node: node, Excluded: pl.whyExcluded(g, node), Copy: pl.rankedCopy(g, node), OldData: pl.coordinator.log.State.WhyOutdated(g, node),
			MayUsePeer: pl.mayUsePeer(g, node), FailedStart: hasFailedStart(g, node),
			Checks: pl.fitness(g, node), Shortage: pl.hasShortage(g, node), Disk: c.diskFault(node),
			Installing: pl.isInstalling(g, node), LinkDown: pl.hasSoftFailure(g, node), Suspected: c.Gossip.Suspicion(c.Self, node),
		})
	}
	if g.HasDatabase() {
		c.databases().DescribeCandidates(g, out)
	}
	for _, i := range pl.planner.FailbackTargets(out) {
		target := &out.Candidates[i]
		target.FailbackReady = pl.failbackReady(g, target.Node) && target.Suspected == "" && !pl.coordinator.awaitsJob(g)
		failbackTargets = append(failbackTargets, target.Node)
	}
	return failbackTargets
}

// awaitsHolder reports whether placement must wait for the first answer of a group's owner or previous owner. A node that
// can neither take the group nor still run it, such as a removed node, is not worth waiting for.
func (pl *placer) awaitsHolder(g *state.Group, holder string) bool {
	c := pl.coordinator
	return holder != "" && c.presenceOf(holder) == Awaited && slices.Contains(c.possibleHosts(g.Spec.Name, g), holder)
}

// GossipChanged invalidates the predictions. The end of a suspicion also calls for a decision, because a planned move
// may have waited for it.
func (c *Coordinator) GossipChanged(old gossip.View) {
	isCleared := func(node string) bool {
		return old.Suspicion(c.Self, node) != "" && c.Gossip.Suspicion(c.Self, node) == "" && c.presenceOf(node) == Present
	}
	if slices.ContainsFunc(c.consensus.NodeNames(), isCleared) {
		c.Invalidate()
	} else {
		c.InvalidateLazily()
	}
}

// moveIsHeldUp reports whether a request without --force would take the group from its owner to a suspected node.
func (pl *placer) moveIsHeldUp(g *state.Group) bool {
	leavesOwner := g.Moved != "" && g.Owner != "" && g.Moved != g.Owner
	return leavesOwner && !g.IsForcedTo(g.Moved) && pl.coordinator.Gossip.Suspicion(pl.coordinator.Self, g.Moved) != ""
}

// whyExcluded returns why a node must not run a group, or a zero Reason.
func (pl *placer) whyExcluded(g *state.Group, node string) api.Reason {
	if cause := pl.coordinator.log.State.WhyDataIsElsewhere(g, node); cause != "" && !g.IsForcedTo(node) {
		return placement.ReasonOn(node, placement.ReasonLocalData, "it cannot run", cause)
	}
	return pl.whyUnavailable(g, node)
}

// whyUnavailable returns why a node could not run a group even if it had the group's data, or a zero Reason.
func (pl *placer) whyUnavailable(g *state.Group, node string) api.Reason {
	no := func(code placement.ReasonCode, format string, a ...any) api.Reason {
		return api.Reason{Node: node, Code: code, Text: fmt.Sprintf(format, a...)}
	}
	ns := pl.coordinator.log.State.Nodes[node]
	switch pl.coordinator.presenceOf(node) {
	case Silent:
		return no(placement.ReasonSilent, "no heartbeat from %s within deadtime", node)
	case Gone:
		return no(placement.ReasonNotIn, "%s %s", node, ns.WhyAbsent())
	case Awaited:
		return no(placement.ReasonAwaited, "%s has not responded yet", node)
	}
	switch f := g.FailedOn(node); {
	case node == pl.coordinator.leaving:
		return no(placement.ReasonStandby, "%s is shutting down", node)
	case ns != nil && ns.Maintenance && node != g.Owner:
		return no(placement.ReasonMaintenance, "%s is in maintenance", node).Until("haven node ready %s", node)
	case ns != nil && ns.Standby:
		return no(placement.ReasonStandby, "%s is in standby", node).Until("haven node online %s", node)
	case ns != nil && ns.Waiver.Restarting && node != g.Owner:
		return no(placement.ReasonAwaited, "havend is restarting on %s", node)
	case ns != nil && ns.Rebooting:
		return no(placement.ReasonStandby, "%s is about to reboot", node)
	case g.Banned(node):
		return no(placement.ReasonBanned,
			"banned from %s by an operator", node).Until("haven resource clear %s %s", phrase.Shell(g.Spec.Name), phrase.Shell(node))
	case f != nil && f.Fatal:
		what := fmt.Sprintf("%s of %s failed", f.Action, f.Resource)
		return placement.ReasonOn(node, placement.ReasonFailed, what, f.Reason).
			Quoting(f.Output).Until("haven resource cleanup %s", phrase.Shell(g.Spec.Name))
	case f != nil:
		reason := no(placement.ReasonFailed,
			"%s failed %d times on %s (limit %d): %s", f.Resource, f.Count, node, f.Limit, f.Reason)
		reason.Cause = f.Reason
		return reason.Quoting(f.Output).Until("haven resource cleanup %s", phrase.Shell(g.Spec.Name))
	}
	return pl.whyUnfit(g, node)
}

// hasShortage reports whether a shortage keeps a node from starting the group. An owner that may already run the group
// has nothing to start, and is exempt.
func (pl *placer) hasShortage(g *state.Group, node string) bool {
	return pl.coordinator.peers.condition(node).Shortage && !pl.mayBeRunning(g, node)
}

// isInstalling returns placement.Candidate.Installing. A restart that an operator or the configuration has asked for stays
// on its node, because a package's script may be what asks.
func (pl *placer) isInstalling(g *state.Group, node string) bool {
	c := pl.coordinator
	if node == g.Owner {
		return c.ownersReport(g).Upgrading
	}
	return c.peers.condition(node).Installing && !restartsOn(g, node)
}

// restartsOn reports whether a group has stopped on the node only to be started again.
func restartsOn(g *state.Group, node string) bool {
	return node == g.Last && (g.Restart || g.LineChanged() || g.Interrupted != "")
}

// mayBeRunning reports whether the node is the owner, and either runs the group or has not reported the group's state
// yet. An owner that is stopping some resources for a new resource list still runs the others.
func (pl *placer) mayBeRunning(g *state.Group, node string) bool {
	p := pl.coordinator.peers[node]
	if p == nil || node != g.Owner {
		return false
	}
	switch report := p.report[g.Spec.Name]; report.State {
	case api.GroupRunning, api.GroupUnknown, "":
		return true
	case api.GroupStarting, api.GroupStopping:
		return g.Line == state.LineTrimming || report.Trimmed // the report lags behind the end of the change
	}
	return false
}
