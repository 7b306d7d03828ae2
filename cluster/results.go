package cluster

import (
	"slices"
	"strings"
	"time"

	"haven/config"
)

// result takes the end of an operation.
func (h *host) result(ev Result) {
	ev.Reason = strings.TrimPrefix(ev.Reason, string(ev.Action)+": ") // it is said beside it
	for _, r := range h.sorted() {
		if r.op == ev.ID {
			r.op = 0
			h.touchGroup(r.name)
			h.ended(r, r.members[r.at], ev)
			return
		}
		for _, m := range r.members {
			if m.monitor == ev.ID {
				m.monitor = 0
				h.stir(r.name)
				h.monitored(r, m, ev)
				return
			}
		}
	}
}

// unasked begins the complaint about what was started here and now cannot be asked.
const unasked = "it cannot be asked how it is: "

func (h *host) ended(r *runner, m *member, ev Result) {
	m.reason, m.mute, m.cleaned, m.unjudged, m.unprobed = ev.Reason, ev.Outcome == Unmonitored, false, false, false
	if ev.Action == Probe && ev.Outcome == Unable && !m.res.Address && !h.opts.Hold.IsZero() && h.mayHaveStarted(r, m) {
		// A daemon of this boot may have started it, by an entry that this one has not heard is
		// decided. It is asked again when that is known.
		m.state, m.next = ResourceUnknown, h.now.Add(h.replica.keepalive())
		return
	}
	if ev.Outcome == Unable && (ev.Action == Start || m.lacks != "" || m.res.Address || !h.started(r, m)) {
		// Nothing of it can be here: nobody has started it, and nobody could have; it did not
		// run when it was first found missing; or it is an address, of which the kernel knows.
		m.state, m.reason = ResourceStopped, ""
		h.lack(r, m, ev.Reason)
		m.next = h.now.Add(m.interval())
		return
	}
	h.lack(r, m, "")
	if ev.Outcome == Unfinished {
		m.state = ResourceStopFailed
		h.fail(r, m, FailureReport{Action: ev.Action, Block: true, Reason: ev.Reason})
		return
	}
	switch ev.Action {
	case Probe:
		h.probeEnded(r, m, ev)
	case Start:
		h.startEnded(r, m, ev)
	case Stop:
		h.stopEnded(r, m, ev)
	}
}

func (h *host) probeEnded(r *runner, m *member, ev Result) {
	switch ev.Outcome {
	case Running, Soft, Unmonitored:
		m.state, m.reason = ResourceRunning, ""
		m.next = h.now
		if m.mute {
			h.note("info", "found", r.name, m.res.Name, "%s/%s counts as running here: %s", r.name, m.res.Name, ev.Reason)
			return
		}
		h.note("info", "found", r.name, m.res.Name, "%s/%s is running here already", r.name, m.res.Name)
	case Stopped:
		m.state, m.reason = ResourceStopped, ""
	case Unable: // it was started here, and a doubt ends nothing
		m.state, m.reason, m.soft, m.unprobed = ResourceRunning, "", unasked+ev.Reason, true
		m.next = h.now.Add(lookAgain)
		h.note("warn", "soft", r.name, m.res.Name, "%s/%s: %s", r.name, m.res.Name, m.soft)
	default:
		// Nobody knows whether it runs: it is stopped before anything else.
		m.state = ResourceFailed
		h.note("warn", "probe", r.name, m.res.Name, "%s/%s: the probe failed: %s", r.name, m.res.Name, ev.Reason)
	}
}

// addressTail is how long the kernel may keep the address of a node whose
// daemon has died after that node's right to it has lapsed, and a stop that
// follows a lapse, taken together.
const addressTail = 5 * time.Second

func (h *host) startEnded(r *runner, m *member, ev Result) {
	switch ev.Outcome {
	case Contested:
		m.state = ResourceStopped
		if r.contest.IsZero() {
			r.contest = h.now
			h.note("info", "contested", r.name, m.res.Name, "%s/%s: another machine answers for it; it is tried again until the owner before must have let go", r.name, m.res.Name)
		}
		r.retry = h.now.Add(h.replica.keepalive() / 4)
		if h.over(r.contest, h.replica.grace()+addressTail) {
			m.state = ResourceFailed
			r.contest = Instant{}
			h.fail(r, m, FailureReport{Action: Start, Fatal: true, Reason: ev.Reason})
		}
	case Late:
		m.state = ResourceFailed
		r.retry = h.now.Add(h.replica.keepalive() / 4)
	case Running, Unmonitored, Soft:
		m.state, m.reason = ResourceRunning, ""
		r.contest = Instant{}
		m.next = h.now.Add(m.res.MonitorInterval)
		h.note("info", "started", r.name, m.res.Name, "%s/%s started", r.name, m.res.Name)
	default:
		m.state = ResourceFailed
		if r.cancel || r.lapsed || h.leaving {
			return // it was cut short; no failure of the resource
		}
		h.note("error", "start", r.name, m.res.Name, "%s/%s: start failed: %s", r.name, m.res.Name, ev.Reason)
		h.fail(r, m, FailureReport{Action: Start, Fatal: true, Reason: ev.Reason})
	}
}

func (h *host) stopEnded(r *runner, m *member, ev Result) {
	if ev.Outcome == Stopped {
		m.state = ResourceStopped
		m.reason = ""
		h.note("info", "stopped", r.name, m.res.Name, "%s/%s stopped", r.name, m.res.Name)
		return
	}
	// A failed stop is never guessed away: nothing of the group starts
	// anywhere until an operator has looked at it.
	m.state = ResourceStopFailed
	h.note("error", "stop", r.name, m.res.Name, "%s/%s: stop failed: %s", r.name, m.res.Name, ev.Reason)
	h.fail(r, m, FailureReport{Action: Stop, Block: true, Reason: ev.Reason})
}

func (h *host) fail(r *runner, m *member, f FailureReport) {
	h.failSeq++
	f.Number, f.Resource = h.failSeq, m.res.Name
	f.Stray = !r.served && h.opts.Hold.IsZero() // no previous daemon of this boot had a hold
	if f.Reason == "" {
		f.Reason = "no reason given"
	}
	r.failures = append(r.failures, f)
	h.touchGroup(r.name)
}

// started reports whether a start of the resource here is on record: this node has been
// given the group with it in its present boot, and was not heard to have stopped it since.
func (h *host) started(r *runner, m *member) bool {
	return h.replica.log == nil || m.began || h.startedBy(h.replica.log.state, r, m)
}

func (h *host) startedBy(s *state, r *runner, m *member) bool {
	g := s.Groups[r.name]
	if ns := s.Nodes[h.node]; g == nil || !g.mayRunOn(h.node) || ns != nil && ns.Boot != h.opts.Boot {
		return false
	}
	return g.Granted == nil || slices.ContainsFunc(slices.Concat(g.Granted, g.Old), func(res config.Resource) bool {
		return sameResources([]config.Resource{res}, []config.Resource{m.res})
	})
}

// mayHaveStarted reports whether a start here is in an entry that is stored and that this
// daemon has not heard is decided: an earlier one of this boot may have acted on it.
func (h *host) mayHaveStarted(r *runner, m *member) bool {
	log := h.replica.log
	if log == nil || log.applied == log.last() || h.started(r, m) {
		return false
	}
	s, err := log.stateAtEnd(func(s *state) bool { return !h.startedBy(s, r, m) })
	return s == nil && err == nil
}

// rememberStarts keeps what the log says of starts here: the next one is of another
// history, which knows nothing of them.
func (h *host) rememberStarts() {
	for _, r := range h.runners {
		for _, m := range r.members {
			m.began = h.started(r, m)
		}
	}
}
