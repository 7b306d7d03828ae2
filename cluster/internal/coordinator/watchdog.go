package coordinator

import (
	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/config"
)

// surelyReset reports whether a node has stopped its guarded groups, or else has been reset by its
// watchdog: grace, stop_time and its timeout have passed since lastRenewal. It is the other half of feedUntil.
// stop_time is the longest that the node may be using.
func (c *Coordinator) surelyReset(node string) bool {
	ns := c.log.State.Nodes[node]
	if ns == nil || ns.Watchdog == 0 {
		return false
	}
	stopTime := max(c.log.State.Config.Watchdog.EffectiveStopTime(), ns.OldStopTime.Length)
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
	shouldRun := g.Wanted && !g.Removed && g.Halted == ""
	if !shouldRun || c.requiredProof(g) == config.RequiresFencing {
		return false
	}
	return s.WhyNotFenced(g, node) == "" && c.KeepsQuorumWithout(node)
}
