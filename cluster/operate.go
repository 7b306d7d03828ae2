package cluster

import (
	"time"

	"haven/config"
)

// keeps reports whether what runs of the group may go on running.
func (h *host) keeps(r *runner) bool {
	if r.lapsed || h.leaving || h.survived() {
		return false
	}
	if !h.replica.log.hasState() {
		return !h.lapsed || h.outlives(r)
	}
	if !h.here() {
		return !h.lapsed || (h.replica.heal.pending || !h.opts.Hold.IsZero()) && h.outlives(r)
	}
	g := h.replica.log.state.Groups[r.name]
	return g != nil && g.Owner == h.node && (sameResources(g.Group.Resources, r.def.Resources) || sameResources(g.definition(h.node).Resources, r.def.Resources))
}

// ownedElsewhere reports whether the log has given the group to another node.
func (h *host) ownedElsewhere(r *runner) bool {
	if h.replica.log == nil {
		return false
	}
	g := h.replica.log.state.Groups[r.name]
	return g != nil && g.Owner != "" && g.Owner != h.node
}

// mayStart reports whether the next start may begin, and asks for permission
// if that is what is missing: an echo of a question begun after the decision
// to start, naming the term and the grant that is acted on.
func (h *host) mayStart(r *runner) bool {
	if h.lapsed || !h.here() {
		return false
	}
	if !r.wanting {
		r.wanting, r.decided = true, h.now
		h.replica.up.nudge(true)
	}
	g := h.replica.log.state.Groups[r.name]
	if h.lacksWatchdog(g) {
		return false
	}
	if r.permitIndex == g.Index && r.permitted.Boot >= r.decided.Boot {
		r.wanting = false
		return true
	}
	h.replica.up.nudge(false)
	return false
}

// runnerAsks are the groups for which permission to start is wanted.
func (h *host) runnerAsks() []Permission {
	var ask []Permission
	for _, target := range sortedKeys(h.shots) {
		if sh := h.shots[target]; sh.op == 0 && !sh.done {
			ask = append(ask, Permission{Fence: target})
		}
	}
	for _, r := range h.sorted() {
		if r.wanting {
			ask = append(ask, Permission{Start: r.name})
		}
	}
	return ask
}

// operate gives every group its next operation. One that rests is left alone until there
// is a change that may concern it, or its next monitor is due.
func (h *host) operate() {
	h.looked = h.looked[:0]
	for _, r := range h.sorted() {
		changed := r.topic.changed()
		if r.rests == changed && h.now.Boot < r.due {
			h.wakeIn(r.due - h.now.Boot)
			continue
		}
		h.looked = append(h.looked, r)
		wake, effects := h.wake, len(h.effects)
		h.wake = time.Hour
		h.advance(r)
		r.rests, r.due = 0, h.now.Boot+h.wake
		if len(h.effects) == effects && !r.wanting && (r.retry.IsZero() || h.now.Reached(r.retry)) && r.lifetime != LifetimeForever {
			r.rests = changed
		}
		h.wake = min(h.wake, wake)
	}
	if h.replica.log != nil {
		h.syncRunners()
	}
}

func (h *host) advance(r *runner) {
	h.rememberStay(r)
	if r.op != 0 {
		// Neither a lapse nor another owner waits for a slow start.
		if (r.lapsed || h.ownedElsewhere(r)) && !r.cancel && r.members[r.at].state == ResourceStarting {
			r.cancel = true
			h.emit(Cancel{ID: r.op})
		}
		return
	}
	untouched, unwatched := h.untouched(r)
	h.thaw(r, unwatched)
	for i, m := range r.members {
		if m.state == ResourceUnknown {
			if wait := m.next.Boot - h.now.Boot; wait > 0 {
				h.wakeIn(wait)
			} else if m.monitor == 0 {
				h.run(r, i, Probe)
			}
			return
		}
	}
	if r.allStopped() {
		r.lapsed = false
	}
	if untouched {
		r.wanting = false
		for i, m := range r.members {
			if unwatched {
				h.quiet(m)
			} else {
				h.monitor(r, i, m)
			}
		}
		return
	}
	if h.keeps(r) {
		if !h.unjudged(r) {
			h.advanceUp(r)
		}
	} else {
		r.wanting, r.contest, r.retry = false, Instant{}, Instant{}
		h.advanceDown(r, 0)
	}
	for i, m := range r.members {
		h.monitor(r, i, m)
	}
}

// cancelStarts ends what was about to start: what permitted it is void.
func (h *host) cancelStarts() {
	for _, r := range h.sorted() {
		r.wanting = false
		if r.op != 0 && !r.cancel && r.members[r.at].state == ResourceStarting {
			r.cancel = true
			h.emit(Cancel{ID: r.op})
		}
	}
}

// advanceDown stops what runs, right to left, down to the member first. At a
// lapse the addresses go first: they are what another node would answer for.
// A member that cannot be stopped holds those before it: they may be what it
// stands on.
func (h *host) advanceDown(r *runner, first int) {
	order := make([]int, 0, len(r.members))
	if r.lapsed {
		for i := len(r.members) - 1; i >= first; i-- {
			if r.members[i].res.Address {
				order = append(order, i)
			}
		}
	}
	for i := len(r.members) - 1; i >= first; i-- {
		if !r.lapsed || !r.members[i].res.Address {
			order = append(order, i)
		}
	}
	for _, i := range order {
		switch m := r.members[i]; m.state {
		case ResourceStopped:
		case ResourceStopFailed:
			return
		case ResourceBlocked:
			// No policy lets a node run what it has no right to.
			if !r.lapsed && !h.leaving && !h.ownedElsewhere(r) {
				return
			}
			fallthrough
		default:
			if h.quiet(m) {
				h.run(r, i, Stop)
			}
			return
		}
	}
}

// advanceUp starts what does not run, left to right. A member that failed is
// restarted together with the later ones only.
func (h *host) advanceUp(r *runner) {
	r.served = r.served || h.here()
	for i, m := range r.members {
		switch m.state {
		case ResourceRunning:
			continue
		case ResourceStopFailed, ResourceBlocked:
			return
		case ResourceFailed:
			h.advanceDown(r, i)
			return
		}
		// Stopped. What comes after it stands on it and is stopped before it starts.
		for _, later := range r.members[i+1:] {
			if later.state != ResourceStopped {
				h.advanceDown(r, i+1)
				return
			}
		}
		if h.exhausted(r) || m.lacks != "" {
			r.wanting = false
			return // the coordinator takes the group away
		}
		if !r.retry.IsZero() && !h.now.Reached(r.retry) {
			h.wakeIn(max(r.retry.Boot-h.now.Boot, 0))
			return
		}
		if h.quiet(m) && h.mayStart(r) {
			h.run(r, i, Start)
		}
		return
	}
	r.wanting = false
	if r.since == 0 {
		r.since = 1
		if r.touched {
			r.since = h.now.Wall
		}
	}
}

// exhausted reports whether this node has failed the group often enough that
// it must not be tried here again.
func (h *host) exhausted(r *runner) bool {
	if h.replica.log == nil {
		return true
	}
	g := h.replica.log.state.Groups[r.name]
	if g == nil || g.failedOn(h.node) != nil || len(g.Blocks) > 0 || !g.Wanted || g.Halted != "" {
		return true
	}
	count := map[string]int{}
	for _, f := range g.Failures {
		if f.Node == h.node {
			count[f.Resource] = f.Count
		}
	}
	for _, f := range r.failures {
		res := r.member(f.Resource)
		count[f.Resource]++
		if f.Fatal || f.Block || res == nil {
			return true
		}
		switch res.res.OnFailure {
		case config.FailMove, config.FailStop, config.FailBlock, config.FailFence:
			return true
		}
		if res.res.FailureLimit > 0 && count[f.Resource] >= res.res.FailureLimit {
			return true
		}
	}
	return false
}

func (h *host) run(r *runner, i int, a Action) {
	m := r.members[i]
	h.opSeq++
	op := Operation{ID: h.opSeq, Action: a, Group: r.name, Resource: m.res, Earlier: r.earlier(i), Timeout: m.res.MonitorTimeout}
	r.touched = r.touched || a != Probe
	switch a {
	case Probe:
		op.Cleaned = m.cleaned
	case Start:
		m.state, m.began = ResourceStarting, true
		op.Timeout = m.res.StartTimeout
		op.Before = h.hold
		if g := h.replica.log.state.Groups[r.name]; g != nil {
			op.Uncontested = g.Handed && m.under != g.Index // later somebody else may have come
			m.under = g.Index
		}
	case Stop:
		m.state = ResourceStopping
		op.Timeout = m.res.StopTimeout
		if !h.keeps(r) {
			r.since = 0
		}
	}
	r.op, r.at, r.cancel = op.ID, i, false
	if a != Stop {
		m.soft = "" // an interface is still down after the stop: the group would come straight back
	}
	h.touchGroup(r.name)
	h.emit(Operate{op})
}
