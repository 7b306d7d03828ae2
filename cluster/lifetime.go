package cluster

import "haven/config"

// frozen reports whether this node must not start or stop a group, because it is in
// maintenance, unmanaged, or not adopted yet. inMaintenance means that it must not monitor the group either.
func (ln *localNode) frozen(lg *localGroup) (frozen, inMaintenance bool) {
	if !ln.replica.log.hasState() {
		// Between two lineages, the last known policy applies.
		return lg.policy.frozen || lg.foreign, lg.policy.inMaintenance
	}
	s := ln.replica.log.state
	g := s.Groups[lg.name]
	if g == nil {
		return s.Maintenance, s.Maintenance
	}
	ns := s.Nodes[ln.node]
	inMaintenance = s.Maintenance || g.Maintenance || ns != nil && ns.Maintenance
	return inMaintenance || g.Unmanaged || lg.foreign, inMaintenance
}

// thaw has a group probed again when its maintenance ends.
func (ln *localNode) thaw(lg *localGroup, inMaintenance bool) {
	if lg.inMaintenance && !inMaintenance {
		for _, lr := range lg.resources {
			if lr.state != ResourceStopFailed {
				lr.state, lr.reason, lr.next = ResourceUnknown, "", Instant{}
			}
		}
		ln.touchGroup(lg.name)
	}
	lg.inMaintenance = inMaintenance
}

// recheckFailed monitors at once the resources that failed while unmanaged, and reports
// whether there are any. Until the result they count as running and nothing is started; then
// on_failure applies as usual.
func (ln *localNode) recheckFailed(lg *localGroup) bool {
	waits := false
	for _, lr := range lg.resources {
		if lr.failedUnmanaged && lr.state == ResourceRunning {
			lr.suspect, waits = lr.suspect || lr.monitor == 0, true
		}
	}
	return waits
}

// keepPolicy caches the results of frozen and survivesLapse, for the time in which this node
// has no lineage.
type keepPolicy struct{ frozen, inMaintenance, survivesLapse bool }

// rememberPolicy updates the group's keepPolicy from the log.
func (ln *localNode) rememberPolicy(lg *localGroup) {
	if !ln.replica.log.hasState() || ln.replica.heal.pending {
		return
	}
	lg.policy.frozen, lg.policy.inMaintenance = ln.frozen(lg)
	lg.policy.survivesLapse = ln.survivesLapse(lg)
	// A group left by the previous daemon may stay if it survives the lapse. So may one that
	// is unmanaged or in maintenance.
	if lg.policy.frozen || lg.policy.survivesLapse && !lg.operated && !ln.opts.NodeLease.IsZero() {
		lg.lapsed = false
	}
}

// survivesLapse reports whether a group keeps running when the node lease ends, because no other node
// may take it over without fencing or an operator's order.
func (ln *localNode) survivesLapse(lg *localGroup) bool {
	if frozen, _ := ln.frozen(lg); frozen {
		return true
	}
	if ln.survivedFencing() {
		return false
	}
	if !ln.replica.log.hasState() || ln.replica.heal.pending {
		return lg.policy.survivesLapse // until the winner has taken this node in
	}
	g := ln.replica.log.state.Groups[lg.name]
	if g == nil || g.Owner != ln.node {
		return false
	}
	return g.survivesLapse(ln.replica.quorumConfig(), ln.node)
}

// survivesLapse reports whether a group keeps running on a node whose lease has ended.
func (g *groupState) survivesLapse(cfg *config.Cluster, node string) bool {
	switch {
	case cfg.NoQuorum == config.QuorumStop || watchdogFenced(cfg, node):
		return false
	case g.Requires == config.RequiresFencing, cfg.TwoFence():
		// Under two_node = "fence" all groups stay: the peer cannot decide before it has
		// fenced this node.
		return true
	}
	return g.Requires == config.RequiresNothing && cfg.NoQuorum == config.QuorumIgnore
}

// lifetimes sets the kernel lifetime of each group's addresses in advance; at the lapse it
// would be too late.
func (ln *localNode) lifetimes() {
	if !ln.replica.log.hasState() {
		return
	}
	for _, lg := range ln.advanced {
		want := LifetimeNodeLease
		if frozen, _ := ln.frozen(lg); frozen {
			want = LifetimeForever
		} else if ln.survivesLapse(lg) {
			want = LifetimeDaemon
		}
		if want != lg.lifetime {
			lg.lifetime, lg.lifetimeSet = want, false
			ln.index.permanent.set(lg, want == LifetimeForever)
			ln.emit(SetLifetime{Group: lg.name, Kind: want})
			ln.touchGroup(lg.name)
		}
		lg.unbound = lg.unbound && !lg.lifetimeSet
	}
}

func (ln *localNode) lifetimeIsSet(ev LifetimeSet) {
	if lg := ln.groups[ev.Group]; lg != nil && lg.lifetime == ev.Lifetime && !lg.lifetimeSet {
		lg.lifetimeSet = true
		ln.touchGroup(lg.name)
	}
}
