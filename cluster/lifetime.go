package cluster

import "haven/config"

// untouched reports whether this node must neither start nor stop anything of a group,
// because of a maintenance or because it is unmanaged; unwatched, whether it must not
// monitor it either.
func (h *host) untouched(lg *localGroup) (untouched, unwatched bool) {
	if !h.replica.log.hasState() {
		// Between two histories: what was said of it holds until something else is.
		return lg.policy.untouched, lg.policy.unwatched
	}
	s := h.replica.log.state
	g := s.Groups[lg.name]
	if g == nil {
		return s.Maintenance, s.Maintenance
	}
	ns := s.Nodes[h.node]
	unwatched = s.Maintenance || g.Maintenance || ns != nil && ns.Maintenance
	return unwatched || g.Unmanaged, unwatched
}

// thaw is called for every runner in turn: what was not watched is probed
// before anything is done about it.
func (h *host) thaw(lg *localGroup, unwatched bool) {
	if lg.unwatched && !unwatched {
		for _, lr := range lg.resources {
			if lr.state != ResourceStopFailed {
				lr.state, lr.reason, lr.next = ResourceUnknown, "", Instant{}
			}
		}
		h.touchGroup(lg.name)
	}
	lg.unwatched = unwatched
}

// recheckFailed has what a monitor found failed while it was not to be touched monitored
// at once: until then it counts as running, and nothing is started beside it. What is
// done about it is on_failure's to say, as ever.
func (h *host) recheckFailed(lg *localGroup) bool {
	waits := false
	for _, lr := range lg.resources {
		if lr.failedUnmanaged && lr.state == ResourceRunning && !lr.noStatus {
			lr.suspect, waits = lr.monitor == 0, true
		}
	}
	return waits
}

// keepPolicy is what the log last said about a group here that runs on whatever
// happens, for the time in which this node belongs to no history.
type keepPolicy struct{ untouched, unwatched, outlives bool }

// rememberPolicy takes note of that after each look.
func (h *host) rememberPolicy(lg *localGroup) {
	if !h.replica.log.hasState() || h.replica.heal.pending {
		return
	}
	lg.policy.untouched, lg.policy.unwatched = h.untouched(lg)
	lg.policy.outlives = h.outlives(lg)
	// What an earlier daemon of this boot left running may stay here although its
	// hold has ended meanwhile; so may what was not to be touched.
	if lg.policy.untouched || lg.policy.outlives && !lg.touched && !h.opts.Hold.IsZero() {
		lg.lapsed = false
	}
}

// outlives reports whether what runs of a group runs on when this node's hold
// ends: nobody may take it over before this node has been fenced, or before
// its operator says so.
func (h *host) outlives(lg *localGroup) bool {
	if untouched, _ := h.untouched(lg); untouched {
		return true
	}
	if h.survivedFencing() {
		return false
	}
	if !h.replica.log.hasState() || h.replica.heal.pending {
		return lg.policy.outlives // until the winner's word
	}
	g := h.replica.log.state.Groups[lg.name]
	if g == nil || g.Owner != h.node {
		return false
	}
	return g.outlasts(h.replica.ruling(), h.node)
}

// outlasts reports whether a group runs on at a node whose right to it has lapsed.
func (g *groupState) outlasts(cfg *config.Cluster, node string) bool {
	switch {
	case cfg.NoQuorum == config.QuorumStop || watchdogFenced(cfg, node):
		return false
	case g.Requires == config.RequiresFencing, cfg.TwoFence():
		// One of two that shoots keeps everything: nobody else can decide before
		// this node has surely been shot.
		return true
	}
	return g.Requires == config.RequiresNothing && cfg.NoQuorum == config.QuorumIgnore
}

// lifetimes tells what the kernel lifetime of addresses follows. It is set
// before it is needed: at the lapse it would be too late.
func (h *host) lifetimes() {
	if !h.replica.log.hasState() {
		return
	}
	for _, lg := range h.visited {
		want := LifetimeHold
		if untouched, _ := h.untouched(lg); untouched {
			want = LifetimeForever
		} else if h.outlives(lg) {
			want = LifetimeDaemon
		}
		if want != lg.lifetime {
			lg.lifetime, lg.lifetimeSet = want, false
			h.emit(SetLifetime{Group: lg.name, Kind: want})
			h.touchGroup(lg.name)
		}
	}
}

func (h *host) lifetimeIsSet(ev LifetimeSet) {
	if lg := h.groups[ev.Group]; lg != nil && lg.lifetime == ev.Lifetime && !lg.lifetimeSet {
		lg.lifetimeSet = true
		h.touchGroup(lg.name)
	}
}
