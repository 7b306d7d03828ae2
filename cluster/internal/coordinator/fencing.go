package coordinator

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/internal/step"
	"haven/cluster/placement"
	"haven/cluster/protocol"
	"haven/config"
)

// fencer decides which nodes are fenced, and by which node.
type fencer struct {
	coordinator *Coordinator
	toFence     map[string]string     // silent nodes that keep a group from starting, with the reason
	hung        map[string]fenceCause // nodes that answer, but whose disk hangs; see decideHungStorage
	failed      step.Laps             // by node: since the latest attempt failed
	fenced      step.Stopwatches      // by group: since the end of the failure for which a node was fenced

	tested map[string]lastSignOfLife // by node; see decideWatchdogTest
}

// fenceCause names the group and the reason for which a responding node is fenced.
type fenceCause struct{ group, reason string }

// fenceRetryInterval is the pause after a failed attempt.
const fenceRetryInterval = 10 * time.Second

// fencedNodeExpiry is how long after one node was fenced for a failure no other node is fenced for a failure. After
// this time the cause is assumed to be gone.
const fencedNodeExpiry = time.Hour

// expireFencedNode clears FencedNode once the group has had neither a block nor a stuck disk for fencedNodeExpiry.
func (f *fencer) expireFencedNode(name string, g *state.Group) {
	c := f.coordinator
	if g.FencedNode == "" {
		delete(f.fenced, name)
		return
	}
	if len(g.Blocks) > 0 || c.hostWithStuckDisk(g) != "" {
		f.fenced.Set(name, c.Now)
	}
	since := f.fenced.Start(name, c.Now)
	if !c.SurelyElapsed(since, fencedNodeExpiry) {
		return
	}
	r := &state.ExpireFailuresRecord{
		Group: name, Node: g.FencedNode,
		Reason: fmt.Sprintf("%s has been running for %v since %s was fenced because of this group: the cause is assumed to be resolved", name,
			fencedNodeExpiry, g.FencedNode),
	}
	c.proposeOnce(r)
}

// fenceSilentBlockers marks the nodes that block a group for fencing, if all those nodes are silent and every block
// calls for fencing. The limits on fencing a responding node may have spared these nodes so far.
func (f *fencer) fenceSilentBlockers(name string, g *state.Group) {
	preventsFencing := func(b api.BlockingFailure) bool { return !b.Fence || !f.coordinator.isSilent(b.Node) }
	if slices.ContainsFunc(g.Blocks, preventsFencing) {
		return
	}
	for _, b := range g.Blocks {
		f.markForFencing(b.Node, name)
	}
}

// unmark clears the marks of markForFencing and decideHungStorage. Each round of decisions sets the marks again.
func (f *fencer) unmark() {
	f.toFence = map[string]string{}
	f.hung = map[string]fenceCause{}
}

// markForFencing records that a group cannot start because a silent node has not been
// fenced.
func (f *fencer) markForFencing(node, group string) {
	if _, ok := f.toFence[node]; !ok && !f.coordinator.log.State.HasOnlyUnadopted(node) {
		f.toFence[node] = fmt.Sprintf("it is unresponsive, and %s cannot fail over until it is powered off", group)
	}
}

// fenceable reports whether a node may be running something, has a fence device, and is not
// in maintenance.
func (f *fencer) fenceable(node string) bool {
	c := f.coordinator
	s := c.log.State
	ns := s.Nodes[node]
	if ns == nil || !ns.MayBeRunning(ns.Boot) {
		return false
	}
	return !s.Maintenance && !ns.Maintenance && len(s.DevicesOf(node)) > 0
}

// decideFencing proposes to fence a node, and records the results. A silent node is fenced only if a group is waiting
// for the fencing. A responding node is fenced only for a failure that calls for fencing, for a hung disk, or at an
// operator's request.
func (f *fencer) decideFencing(node string) {
	c := f.coordinator
	s := c.log.State
	ns := s.Nodes[node]
	if ns == nil {
		return
	}
	if !ns.MayBeRunning(ns.Boot) {
		f.cancelAfterShutdown(node, ns)
		return
	}
	if c.isProposed(aboutNode(node)) || c.consensus.FencingPeer() {
		return
	}
	if f.resetByWatchdog(node, ns) {
		group, _ := s.MustFence(node)
		c.proposeOnce(&state.FenceResultRecord{
			Node: node, Boot: ns.Boot, Prev: ns.FenceIndex(), Off: true, EvenIfOnline: group != "",
			Group:  group,
			Reason: "its watchdog timeout has expired",
		})
		return
	}

	job := ns.Fencing
	if job == nil {
		reason, evenIfOnline := f.fenceReason(node)
		if reason == "" {
			return
		}
		hasProposal := func(n string) bool { return c.isProposed(aboutNode(n)) }
		if evenIfOnline && slices.ContainsFunc(c.consensus.NodeNames(), hasProposal) {
			return // the pending entry may fence another node for the same cause
		}
		job = &state.FenceJob{Cause: reason, EvenIfOnline: evenIfOnline}
	} else if reason := f.whyCancel(node, job); reason != "" && f.resultOf(job) == nil {
		// The executor kills the fence agent. If the device still cuts the power, the cluster handles an ordinary power
		// loss.
		c.proposeOnce(&state.CancelFenceRecord{Node: node, Prev: job.Index, Reason: reason + ": fencing canceled"})
		return
	}
	f.nextAttempt(node, ns, job)
}

// whyCancel returns why the fencing of a node should end even during an attempt, or "".
func (f *fencer) whyCancel(node string, job *state.FenceJob) string {
	switch {
	case !job.EvenIfOnline && !f.coordinator.isSilent(node):
		return node + " is reachable again"
	case f.diskHasRecovered(node, job):
		return node + " no longer needs to be fenced"
	}
	return ""
}

// diskHasRecovered reports whether the disk of the group that has caused a fencing answers on the node, and no other
// reason to fence the node remains. The entry may have waited for minutes until a majority could store it.
func (f *fencer) diskHasRecovered(node string, job *state.FenceJob) bool {
	c := f.coordinator
	g := c.log.State.Groups[job.Group]
	return g != nil && c.diskOn(g, node).Phase.Works() && !f.stillNeeded(node, job)
}

// cancelAfterShutdown cancels the fencing of a node that has shut down cleanly. No attempt is made on such a node, so the
// fencing would otherwise wait, and power the node off when its daemon starts again.
func (f *fencer) cancelAfterShutdown(node string, ns *state.Node) {
	if ns.Fencing != nil {
		f.coordinator.proposeOnce(&state.CancelFenceRecord{
			Node: node, Prev: ns.Fencing.Index,
			Reason: node + " has shut down cleanly: fencing canceled",
		})
	}
}

// nextAttempt proposes an attempt to fence a node, if one is still needed and none is running.
func (f *fencer) nextAttempt(node string, ns *state.Node, job *state.FenceJob) {
	c := f.coordinator
	if job.Executor != "" && f.followAttempt(node, job) {
		return
	}
	// After the loss of an executor, the quorum may depend on the target's vote.
	reconsider := job.Executor == "" || job.EvenIfOnline && !c.isSilent(node)
	if reconsider && job.Index > 0 && job.By == "" && !f.stillNeeded(node, job) {
		c.proposeOnce(&state.CancelFenceRecord{
			Node: node, Prev: job.Index,
			Reason: node + " no longer needs to be fenced: fencing canceled",
		})
		return
	}
	if f.isRequestOutdated(node, job) {
		c.proposeOnce(&state.CancelFenceRecord{
			Node: node, Prev: job.Index,
			Reason: node + " is online, and could not be fenced: the requested fencing is canceled",
		})
		return
	}
	if job.Executor == "" && !f.fenceable(node) {
		return // for example, the node has entered maintenance since the last attempt
	}
	if job.Tries > 0 {
		failedAt := f.failed.Start(node, fmt.Sprintf("%d %d", job.Index, job.Tries), c.Now)
		if !c.SurelyElapsed(failedAt, fenceRetryInterval) {
			return
		}
	}

	executor := f.chooseExecutor(node, job.Tries)
	if !slices.ContainsFunc(c.log.State.DevicesOf(node), state.HasFenceAgent) {
		executor = ""
	}
	if executor == "" && (ns.Fencing != nil || !f.resetsItself(node, job)) {
		return
	}
	c.proposeOnce(&state.FenceRecord{
		Node: node, Boot: ns.Boot, Prev: job.Index, Executor: executor, Reason: job.Cause,
		EvenIfOnline: job.EvenIfOnline, Group: f.groupCausingFencing(node, job),
	})
}

// maxRequestedAttempts limits the attempts to fence an online node at an operator's request.
const maxRequestedAttempts = 6

// isRequestOutdated reports whether an operator's request to fence a node should be abandoned. Otherwise the repair of a
// fence device would power off a working node, days after the request. So would the end of a maintenance.
func (f *fencer) isRequestOutdated(node string, job *state.FenceJob) bool {
	if job.By == "" || job.Executor != "" {
		return false
	}
	exhausted := job.Tries >= maxRequestedAttempts || !f.fenceable(node)
	return exhausted && f.coordinator.presenceOf(node) == Present && !f.resetsItself(node, job)
}

// followAttempt proposes the executor's result as soon as one is reported, and returns false if the executor was lost
// without a result, or lags behind the log.
func (f *fencer) followAttempt(node string, job *state.FenceJob) bool {
	c := f.coordinator
	if res := f.resultOf(job); res != nil {
		c.proposeOnce(&state.FenceResultRecord{
			Node: node, Boot: job.Boot, Executor: job.Executor, Prev: job.Index,
			Off: res.Off, Reason: res.Reason, Output: res.Output,
		})
		return true
	}
	executor := c.log.State.Nodes[job.Executor]
	sameDaemon := executor != nil && executor.Joined && executor.RunID == job.RunID
	return sameDaemon && c.presenceOf(job.Executor) <= Present && !f.lagsBehindLog(job.Executor)
}

// lagsBehindLog reports whether a node may never receive the entry that assigns an attempt to that node.
func (f *fencer) lagsBehindLog(node string) bool {
	p := f.coordinator.peers[node]
	return p != nil && p.logLag.late
}

// resetsItself reports whether a node will stop feeding its watchdog on applying the fencing entry. Such a reset needs
// no executor and cannot be canceled.
func (f *fencer) resetsItself(node string, job *state.FenceJob) bool {
	c := f.coordinator
	return job.EvenIfOnline && c.log.State.Node(node).Watchdog > 0 && state.WatchdogFenced(c.consensus.Config(), node)
}

// groupCausingFencing returns the group whose failure causes the fencing, or "".
func (f *fencer) groupCausingFencing(node string, job *state.FenceJob) string {
	if !job.EvenIfOnline || job.By != "" {
		return ""
	}
	group, _ := f.coordinator.log.State.MustFence(node)
	return cmp.Or(group, f.hung[node].group)
}

// fenceReason returns why a node must be fenced, or "". evenIfOnline means that an answer from the node does not cancel
// the fencing.
func (f *fencer) fenceReason(node string) (reason string, evenIfOnline bool) {
	c := f.coordinator
	if name, b := c.log.State.MustFence(node); b != nil && c.KeepsQuorumWithout(node) {
		return fmt.Sprintf("%s/%s: %s", name, b.Resource, b.Reason), true
	}
	if cause, hung := f.hung[node]; hung {
		return cause.reason, true
	}
	if node != c.Self && c.isSilent(node) && !c.log.State.Node(node).Waiver.Restarting {
		return f.toFence[node], false
	}
	return "", false
}

// FencingTargets returns the nodes that, if silent, would have to be fenced before the group could start.
func (c *Coordinator) FencingTargets(g *state.Group) []string {
	return slices.DeleteFunc(c.possibleHosts(g.Spec.Name, g), func(node string) bool { return !c.mustBeOff(g, node) })
}

// mustBeOff reports whether a group takes no silence of a node for a stop, however long.
func (c *Coordinator) mustBeOff(g *state.Group, node string) bool {
	return c.requiredProof(g) == config.RequiresFencing || c.exposedStorage(g, node) != ""
}

// KeepsQuorumWithout reports whether the cluster keeps quorum without a node. Either node of a pair
// can be spared while the other one is up, because that node continues alone.
func (c *Coordinator) KeepsQuorumWithout(node string) bool {
	s := c.log.State
	if ns := s.Nodes[node]; ns == nil || !s.IsVoter(ns.RaftID) {
		return true
	}
	if len(s.Voters) <= 2 && len(c.consensus.Config().Voters()) <= 2 {
		remains := func(voter string) bool { return voter != node && c.presenceOf(voter) <= Present }
		return slices.ContainsFunc(c.consensus.Config().Voters(), remains)
	}
	return c.consensus.IsMajority(func(voter string) bool { return voter != node && c.isHealthyVoter(voter) })
}

// resultOf returns the result of the current attempt, or nil if the executor has not reported one.
func (f *fencer) resultOf(job *state.FenceJob) *protocol.FenceReport {
	for _, res := range f.coordinator.peers.condition(job.Executor).Fencings {
		if res.Index == job.Index {
			return &res
		}
	}
	return nil
}

// stillNeeded reports whether fencing should be retried: the node still has a resource that
// cannot be stopped, or may run a group that requires fencing.
func (f *fencer) stillNeeded(node string, job *state.FenceJob) bool {
	c := f.coordinator
	if job.EvenIfOnline {
		_, evenIfOnline := f.fenceReason(node)
		return evenIfOnline || f.resetsItself(node, job)
	}
	if f.toFence[node] != "" {
		return true
	}
	for name, g := range c.log.State.Groups {
		if c.log.State.Frozen(g) || !g.Wanted() {
			continue
		}
		if c.mustBeOff(g, node) && slices.Contains(c.possibleHosts(name, g), node) {
			return true
		}
	}
	return false
}

// chooseExecutor chooses the node that fences the target: first the coordinator, then the next present node after each
// failure. The result is "" if no node is eligible.
func (f *fencer) chooseExecutor(target string, tries int) string {
	c := f.coordinator
	var eligible []string
	for _, n := range append([]string{c.Self}, c.consensus.OtherNodes()...) {
		if n == target || c.consensus.IsWitness(n) || f.lagsBehindLog(n) {
			continue
		}
		if c.presenceOf(n) == Present && c.log.State.Node(n).Fencing == nil {
			eligible = append(eligible, n)
		}
	}
	if len(eligible) == 0 {
		return ""
	}
	eligible = f.bestInformed(eligible, target)
	return eligible[tries%len(eligible)]
}

// confirmFencing answers a request for permission to fence a node.
func (f *fencer) confirmFencing(target string) (uint64, bool) {
	c := f.coordinator
	ns := c.log.State.Nodes[target]
	if ns == nil || ns.Fencing == nil || c.isProposed(aboutNode(target)) {
		return 0, false
	}
	if c.log.State.Maintenance || ns.Maintenance {
		return 0, false
	}
	if !ns.Fencing.EvenIfOnline && (target == c.Self || !c.isSilent(target)) {
		return 0, false
	}
	return ns.Fencing.Index, true
}

// resetByWatchdog reports whether a silent node's watchdog must have reset it (surelyReset). The node must have no
// group that is in maintenance or unmanaged, and no waiver, because such a node keeps feeding the watchdog. Nor
// may a pause of the node endanger any storage, because all its groups would count as stopped.
func (f *fencer) resetByWatchdog(node string, ns *state.Node) bool {
	c := f.coordinator
	if node == c.Self || ns.Watchdog == 0 {
		return false
	}
	if !state.WatchdogFenced(c.consensus.Config(), node) || !c.isSilent(node) {
		return false
	}
	inMaintenance := c.log.State.Maintenance || ns.Maintenance || ns.ThawIndex > 0
	if inMaintenance || c.log.State.MayRunFrozen(node) || ns.Waiver.MayBeInForce() {
		return false
	}
	if reason, _ := f.fenceReason(node); reason == "" && ns.Fencing == nil {
		return false
	}
	return !c.exposesAnyStorage(node) && c.surelyReset(node)
}

// surelyReset reports whether a node must by now have either stopped the groups that the watchdog guards, or been
// reset. One of the two is certain once grace, stop_time and the watchdog timeout have passed since lastRenewal. The
// node's side of this rule is feedUntil in package local.
func (c *Coordinator) surelyReset(node string) bool {
	resetTime, ok := c.log.State.Node(node).ResetTime()
	if !ok {
		return false
	}
	stopTime := c.log.State.Config.Watchdog.EffectiveStopTime()
	return c.SurelyElapsed(c.lastRenewal(node), c.consensus.LongestGrace()+stopTime+resetTime)
}

// resetsForStop reports whether a failed stop makes a node reset itself instead of blocking the group. The node must
// have an armed watchdog, and the group must have storage and no longer belong to the node. If the group has failed
// over, the other nodes have already relied on the reset. After a mere release no data is at risk yet, so the limits on
// fencing apply: the group must be wanted, the node must not be in maintenance, quorum must remain, and only one node is
// reset for one cause. The same limits apply to stray storage.
func (c *Coordinator) resetsForStop(g *state.Group, node string, p *peer, f *api.FailureReport) bool {
	s := c.log.State
	failedStop := f.Block && (!f.NeverRan || f.Stray)
	if !failedStop || p.Watchdog == 0 || g.Owner == node {
		return false
	}
	if s.Frozen(g) || !state.HasStorage(g.WithOldResources()) {
		return false
	}
	hasFailedOver := s.Node(node).FencedBoot == p.boot || g.Owner != "" && g.MayRunOn(node)
	if hasFailedOver && !f.NeverRan {
		return true
	}
	shouldRun := g.Wanted() && g.Halted == ""
	if !shouldRun || s.Node(node).Maintenance || c.requiredProof(g) == config.RequiresFencing {
		return false
	}
	obstacle := s.WhyNotFenced(g, node)
	if f.Stray {
		obstacle = s.WhyStrayNotFenced(g, node) // the log has no block yet that says so
	}
	return obstacle == "" && c.KeepsQuorumWithout(node) && !c.resetIsFutile(g, node)
}

// resetIsFutile reports whether no node could run a group after the reset of the given node: no other node can take the
// group, and the node itself lacks a program or a device. After any other fault, the reboot may bring the group back.
func (c *Coordinator) resetIsFutile(g *state.Group, node string) bool {
	p := c.placer.place(g)
	return cmp.Or(p.Node, p.Wait) == "" && p.On(node).Code == placement.ReasonMissingDependency
}
