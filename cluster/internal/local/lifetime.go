package local

import (
	"haven/cluster/api"
	"haven/cluster/protocol"
)

// isFrozen reports whether this node must neither start nor stop a group, because it is in maintenance, unmanaged, or
// not adopted yet.
func (ln *Node) isFrozen(lg *localGroup) bool {
	frozen, _ := ln.freezeState(lg)
	return frozen
}

// freezeState reports whether a group is frozen, and whether it is in maintenance, where it is not monitored either.
func (ln *Node) freezeState(lg *localGroup) (frozen, inMaintenance bool) {
	if !ln.consensus.Log.HasState() {
		// Between two lineages, the last known policy applies.
		return lg.policy.Frozen || lg.foreign, lg.policy.InMaintenance
	}
	s := ln.consensus.Log.State
	g := s.Groups[lg.name]
	if g == nil {
		return s.Maintenance, s.Maintenance
	}
	ns := s.Nodes[ln.Self]
	nodeMaintenance := ns != nil && ns.Maintenance
	inMaintenance = s.Maintenance || g.Maintenance || nodeMaintenance
	return inMaintenance || g.Unmanaged || lg.foreign, inMaintenance
}

// thaw has a group probed again when its maintenance ends.
func (ln *Node) thaw(lg *localGroup, inMaintenance bool) {
	if lg.inMaintenance && !inMaintenance {
		for _, lr := range lg.resources {
			if lr.state != api.ResourceStopFailed {
				lr.reprobe()
			}
		}
		ln.InvalidateGroup(lg.name)
	}
	lg.inMaintenance = inMaintenance
}

// recheckFailed monitors at once the resources that failed while unmanaged, and reports
// whether there are any. Until the result they count as running and nothing is started; then
// on_failure applies as usual.
func (ln *Node) recheckFailed(lg *localGroup) bool {
	waits := false
	for _, lr := range lg.resources {
		if lr.failedUnmanaged && lr.state == api.ResourceRunning {
			lr.suspect = lr.suspect || lr.monitor == 0
			waits = true
		}
	}
	return waits
}

// rememberPolicy updates the group's KeepPolicy from the log.
func (ln *Node) rememberPolicy(lg *localGroup) {
	if !ln.consensus.Log.HasState() || ln.consensus.Rejoining() {
		return
	}
	lg.policy.Frozen, lg.policy.InMaintenance = ln.freezeState(lg)
	lg.policy.SurvivesLeaseExpiry = ln.survivesLeaseExpiry(lg)

	// A group left by the previous daemon may stay if it needs no lease. So may one that is frozen.
	inherited := !lg.operated && ln.inheritedLease()
	if lg.policy.Frozen || lg.policy.SurvivesLeaseExpiry && inherited {
		lg.leaseExpired = false
	}
}

// survivesLeaseExpiry reports whether a group keeps running when the node lease ends, because no other node
// may take it over without fencing or an operator's order.
func (ln *Node) survivesLeaseExpiry(lg *localGroup) bool {
	if ln.isFrozen(lg) {
		return true
	}
	if ln.SurvivedFencing() {
		return false
	}
	if !ln.consensus.Log.HasState() || ln.consensus.Rejoining() {
		return lg.policy.SurvivesLeaseExpiry // until the winning lineage has admitted this node
	}
	g := ln.consensus.Log.State.Groups[lg.name]
	if g == nil || g.Owner != ln.Self {
		return false
	}
	return g.SurvivesLeaseExpiry(ln.consensus.QuorumConfig(), ln.Self)
}

// updateLifetimes sets the kernel lifetime of each group's addresses in advance; when the lease expires it would be too late.
func (ln *Node) updateLifetimes() {
	if !ln.consensus.Log.HasState() {
		return
	}
	for _, lg := range ln.advanced {
		want := protocol.LifetimeNodeLease
		if ln.isFrozen(lg) {
			want = protocol.LifetimeForever
		} else if ln.survivesLeaseExpiry(lg) {
			want = protocol.LifetimeDaemon
		}
		if want != lg.lifetime {
			lg.lifetime = want
			lg.lifetimeSet = false
			ln.index.permanent.set(lg, want == protocol.LifetimeForever)
			ln.Emit(protocol.SetLifetime{Group: lg.name, Kind: want})
			ln.InvalidateGroup(lg.name)
		}
		lg.lifetimePending = lg.lifetimePending && !lg.lifetimeSet
	}
}

// handleLifetimeSet records that the kernel has the lifetime that was last requested.
func (ln *Node) handleLifetimeSet(ev protocol.LifetimeSet) {
	if lg := ln.groups[ev.Group]; lg != nil && lg.lifetime == ev.Lifetime && !lg.lifetimeSet {
		lg.lifetimeSet = true
		ln.InvalidateGroup(lg.name)
	}
}
