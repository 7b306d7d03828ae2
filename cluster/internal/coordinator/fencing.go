package coordinator

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/internal/step"
	"haven/cluster/protocol"
	"haven/config"
)

// fencer decides which nodes are fenced, and by which node.
type fencer struct {
	coordinator *Coordinator
	toFence     map[string]string     // silent nodes that keep a group from starting, with the reason
	hung        map[string]fenceCause // nodes that answer, but whose disk hangs; see decideHungStorage
	failed      step.Stopwatches      // by node and attempt: fencing failed
	fenced      step.Stopwatches      // by group: a node was fenced for its failure
}

// fenceCause is the group for which a node is fenced although it answers, and the reason.
type fenceCause struct{ group, reason string }

// fenceRetryInterval is the pause after a failed attempt.
const fenceRetryInterval = 10 * time.Second

// fencedNodeExpiry is how long fencing one node for a failure protects the others from being
// fenced for failures. After that the cause is assumed to be gone.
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
		Reason: fmt.Sprintf("%s has been running for %v since %s was fenced because of it: the cause is assumed to be resolved", name,
			fencedNodeExpiry, g.FencedNode),
	}
	c.proposeOnce(r)
}

// fenceSilentBlockers marks the nodes that block a group for fencing, if all of them are
// silent and every block calls for fencing. They may not have been fenced while they answered.
func (f *fencer) fenceSilentBlockers(name string, g *state.Group) {
	preventsFencing := func(b api.BlockingFailure) bool { return !b.Fence || !f.coordinator.isSilent(b.Node) }
	if slices.ContainsFunc(g.Blocks, preventsFencing) {
		return
	}
	for _, b := range g.Blocks {
		f.markForFencing(b.Node, name)
	}
}

// unmark clears the marks of markForFencing and decideHungStorage. Each round of decisions sets them again.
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

// decideFencing proposes to fence a node, and records the results. A silent node is fenced
// only if a group waits for it. A node that answers is fenced only for a failure that
// requires it, for a hung disk, or by order.
func (f *fencer) decideFencing(node string) {
	c := f.coordinator
	s := c.log.State
	ns := s.Nodes[node]
	if ns == nil || !ns.MayBeRunning(ns.Boot) {
		return
	}
	if c.pending(aboutNode(node)) || c.consensus.FencingPeer() {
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
		if reason == "" || !f.fenceable(node) {
			return
		}
		hasProposal := func(n string) bool { return c.pending(aboutNode(n)) }
		if evenIfOnline && slices.ContainsFunc(c.consensus.NodeNames(), hasProposal) {
			return // the pending entry may fence another node for the same cause
		}
		job = &state.FenceJob{Cause: reason, EvenIfOnline: evenIfOnline}
	} else if !job.EvenIfOnline && node != c.Self && !c.isSilent(node) && f.resultOf(job) == nil {
		// The executor kills its agent. If the device acts all the same, that is a power loss like any other.
		c.proposeOnce(&state.CancelFenceRecord{
			Node: node, Prev: job.Index,
			Reason: node + " is reachable again: fencing cancelled",
		})
		return
	}
	f.nextAttempt(node, ns, job)
}

// nextAttempt proposes an attempt to fence a node, if one is still needed and none is running.
func (f *fencer) nextAttempt(node string, ns *state.Node, job *state.FenceJob) {
	c := f.coordinator
	if job.Executor != "" && f.followAttempt(node, job) {
		return
	}
	// The loss of an executor may leave a majority that needs the target.
	reconsider := job.Executor == "" || job.EvenIfOnline && !c.isSilent(node)
	if reconsider && job.Index > 0 && job.By == "" && !f.stillNeeded(node, job) {
		c.proposeOnce(&state.CancelFenceRecord{
			Node: node, Prev: job.Index,
			Reason: node + " no longer needs to be fenced: fencing cancelled",
		})
		return
	}
	if f.isRequestOutdated(node, job) {
		c.proposeOnce(&state.CancelFenceRecord{
			Node: node, Prev: job.Index,
			Reason: fmt.Sprintf("%s is online, and %d attempts to fence it have failed: the requested fencing is canceled", node, job.Tries),
		})
		return
	}
	if job.Executor == "" && !f.fenceable(node) {
		return // it has entered maintenance since
	}
	if job.Tries > 0 {
		failedAt := f.failed.Start(fmt.Sprintf("%s %d %d", node, job.Index, job.Tries), c.Now)
		if !c.SurelyElapsed(failedAt, fenceRetryInterval) {
			return
		}
	}

	executor := f.chooseExecutor(node, job.Tries)
	if !slices.ContainsFunc(c.log.State.DevicesOf(node), state.Callable) {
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

// maxOrderedAttempts is how often Haven tries to fence a node that is online because an operator has asked for it.
const maxRequestedAttempts = 6

// isOrderOutdated reports whether an operator's order to fence a node is given up. Otherwise the repair of a fence device
// would power off a working node, days after the order.
func (f *fencer) isRequestOutdated(node string, job *state.FenceJob) bool {
	exhausted := job.By != "" && job.Executor == "" && job.Tries >= maxRequestedAttempts
	return exhausted && f.coordinator.presenceOf(node) == Present && !f.resetsItself(node, job)
}

// followAttempt proposes the executor's result once there is one. It returns false if the
// executor was lost without a result.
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
	sameDaemon := executor != nil && executor.Joined && executor.Start == job.Start
	return sameDaemon && c.presenceOf(job.Executor) <= Present
}

// resetsItself reports whether a node will stop feeding its watchdog when it applies the
// entry. That needs no executor and cannot be cancelled.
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

// fenceReason returns why a node must be fenced, or "". evenIfOnline means that it must be fenced even
// if it answers.
func (f *fencer) fenceReason(node string) (reason string, evenIfOnline bool) {
	c := f.coordinator
	if name, b := c.log.State.MustFence(node); b != nil && c.KeepsQuorumWithout(node) {
		return fmt.Sprintf("%s/%s: %s", name, b.Resource, b.Reason), true
	}
	if cause, hung := f.hung[node]; hung {
		return cause.reason, true
	}
	if node != c.Self && c.isSilent(node) {
		return f.toFence[node], false
	}
	return "", false
}

// FencingTargets returns the nodes whose fencing a start of the group would wait for, if they were silent.
func (c *Coordinator) FencingTargets(g *state.Group) []string {
	if c.requiredProof(g) != config.RequiresFencing {
		return nil
	}
	return c.possibleHosts(g.Spec.Name, g)
}

// KeepsQuorumWithout reports whether the cluster keeps quorum without a node. Either node of a pair
// can be spared, because the other one continues alone.
func (c *Coordinator) KeepsQuorumWithout(node string) bool {
	s := c.log.State
	if ns := s.Nodes[node]; ns == nil || !s.IsVoter(ns.RaftID) {
		return true
	}
	if len(s.Voters) <= 2 && len(c.consensus.Config().Voters()) <= 2 {
		return true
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
		reason, evenIfOnline := f.fenceReason(node)
		return reason != "" && evenIfOnline || f.resetsItself(node, job)
	}
	if f.toFence[node] != "" {
		return true
	}
	for name, g := range c.log.State.Groups {
		if c.log.State.Frozen(g) || !g.Wanted() {
			continue
		}
		if c.requiredProof(g) == config.RequiresFencing && slices.Contains(c.possibleHosts(name, g), node) {
			return true
		}
	}
	return false
}

// chooseExecutor chooses the node that fences the target: first the coordinator, then the next
// present node after each failure. It returns "" if there is none.
func (f *fencer) chooseExecutor(target string, tries int) string {
	c := f.coordinator
	var eligible []string
	for _, n := range append([]string{c.Self}, c.consensus.OtherNodes()...) {
		if n == target || c.consensus.IsWitness(n) {
			continue
		}
		if c.presenceOf(n) == Present && c.log.State.Node(n).Fencing == nil {
			eligible = append(eligible, n)
		}
	}
	if len(eligible) == 0 {
		return ""
	}
	return eligible[tries%len(eligible)]
}

// confirmFencing answers a request for permission to fence a node.
func (f *fencer) confirmFencing(target string) (uint64, bool) {
	c := f.coordinator
	ns := c.log.State.Nodes[target]
	if ns == nil || ns.Fencing == nil || c.pending(aboutNode(target)) {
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

// resetByWatchdog reports whether a silent node's watchdog must have reset it (surelyReset).
// The node must have no group in maintenance or unmanaged, because it keeps feeding the watchdog for those.
func (f *fencer) resetByWatchdog(node string, ns *state.Node) bool {
	c := f.coordinator
	if node == c.Self || ns.Watchdog == 0 {
		return false
	}
	if !state.WatchdogFenced(c.consensus.Config(), node) || !c.isSilent(node) {
		return false
	}
	inMaintenance := c.log.State.Maintenance || ns.Maintenance || ns.ThawIndex > 0
	if inMaintenance || c.log.State.MayRunFrozen(node) {
		return false
	}
	if reason, _ := f.fenceReason(node); reason == "" && ns.Fencing == nil {
		return false
	}
	return c.surelyReset(node)
}

// surelyReset reports whether a node has stopped its guarded groups, or else has been reset by its
// watchdog: grace, stop_time and its timeout have passed since lastRenewal. It is the other half of feedUntil.
func (c *Coordinator) surelyReset(node string) bool {
	ns := c.log.State.Nodes[node]
	if ns == nil || ns.Watchdog == 0 {
		return false
	}
	stopTime := c.log.State.Config.Watchdog.EffectiveStopTime()
	return c.SurelyElapsed(c.lastRenewal(node), c.consensus.LongestGrace()+stopTime+ns.Watchdog)
}

// resetsForStop reports whether a failed stop makes a node reset itself instead of blocking the group:
// the node has an armed watchdog, and has run storage that it no longer owns. If the group was taken
// over, the other nodes have relied on that reset already. After a release nothing is at risk yet, so
// the limits for fencing apply: the group must be wanted, quorum must remain, and only one node is
// reset for one cause.
func (c *Coordinator) resetsForStop(g *state.Group, node string, p *peer, f *api.FailureReport) bool {
	s := c.log.State
	failedStop := f.Block && !f.NeverRan
	if !failedStop || p.Watchdog == 0 || g.Owner == node {
		return false
	}
	if s.Frozen(g) || !state.HasStorage(g.WithOldResources()) {
		return false
	}
	if s.Node(node).FencedBoot == p.boot || g.Owner != "" && g.MayRunOn(node) {
		return true
	}
	shouldRun := g.Wanted() && g.Halted == ""
	if !shouldRun || c.requiredProof(g) == config.RequiresFencing {
		return false
	}
	return s.WhyNotFenced(g, node) == "" && c.KeepsQuorumWithout(node)
}
