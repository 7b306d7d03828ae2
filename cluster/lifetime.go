package cluster

import "haven/config"

// untouched reports whether this node must neither start nor stop anything of a group,
// because of a maintenance or because it is unmanaged; unwatched, whether it must not
// monitor it either.
func (h *host) untouched(r *runner) (untouched, unwatched bool) {
	if !h.replica.log.hasState() {
		// Between two histories: what was said of it holds until something else is.
		return r.stay.untouched, r.stay.unwatched
	}
	s := h.replica.log.state
	g := s.Groups[r.name]
	if g == nil {
		return s.Maintenance, s.Maintenance
	}
	ns := s.Nodes[h.node]
	unwatched = s.Maintenance || g.Maintenance || ns != nil && ns.Maintenance
	return unwatched || g.Unmanaged, unwatched
}

// thaw is called for every runner in turn: what was not watched is probed
// before anything is done about it.
func (h *host) thaw(r *runner, unwatched bool) {
	if r.unwatched && !unwatched {
		for _, m := range r.members {
			if m.state != ResourceStopFailed {
				m.state, m.reason, m.next = ResourceUnknown, "", Instant{}
			}
		}
		h.touchGroup(r.name)
	}
	r.unwatched = unwatched
}

// unjudged has what a monitor found failed while it was not to be touched monitored
// at once: until then it counts as running, and nothing is started beside it. What is
// done about it is on_failure's to say, as ever.
func (h *host) unjudged(r *runner) bool {
	waits := false
	for _, m := range r.members {
		if m.unjudged && m.state == ResourceRunning && !m.mute {
			m.again, waits = m.monitor == 0, true
		}
	}
	return waits
}

// stay is what the log last said about a group here that runs on whatever
// happens, for the time in which this node belongs to no history.
type stay struct{ untouched, unwatched, outlives bool }

// rememberStay takes note of that after each look.
func (h *host) rememberStay(r *runner) {
	if !h.replica.log.hasState() || h.replica.heal.pending {
		return
	}
	r.stay.untouched, r.stay.unwatched = h.untouched(r)
	r.stay.outlives = h.outlives(r)
	// What an earlier daemon of this boot left running may stay here although its
	// hold has ended meanwhile; so may what was not to be touched.
	if r.stay.untouched || r.stay.outlives && !r.touched && !h.opts.Hold.IsZero() {
		r.lapsed = false
	}
}

// outlives reports whether what runs of a group runs on when this node's hold
// ends: nobody may take it over before this node has been fenced, or before
// its operator says so.
func (h *host) outlives(r *runner) bool {
	if untouched, _ := h.untouched(r); untouched {
		return true
	}
	if h.survived() {
		return false
	}
	if !h.replica.log.hasState() || h.replica.heal.pending {
		return r.stay.outlives // until the winner's word
	}
	g := h.replica.log.state.Groups[r.name]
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
	for _, r := range h.looked {
		want := LifetimeHold
		if untouched, _ := h.untouched(r); untouched {
			want = LifetimeForever
		} else if h.outlives(r) {
			want = LifetimeDaemon
		}
		if want != r.lifetime {
			r.lifetime, r.lifetimeSet = want, false
			h.emit(SetLifetime{Group: r.name, Kind: want})
			h.touchGroup(r.name)
		}
	}
}

func (h *host) lifetimeIsSet(ev LifetimeSet) {
	if r := h.runners[ev.Group]; r != nil && r.lifetime == ev.Lifetime && !r.lifetimeSet {
		r.lifetimeSet = true
		h.touchGroup(r.name)
	}
}
