package cluster

import (
	"time"

	"haven/config"
)

// monitor asks a running member from time to time whether it still runs well.
// An address that does not run here is asked too: its interface may be down,
// and then it had better stay where it is; and it may have been put here by
// hand.
func (h *host) monitor(r *runner, i int, m *member) {
	standby := m.state == ResourceStopped && (m.res.Address || m.lacks != "")
	if m.state != ResourceRunning && !standby || m.monitor != 0 || r.op != 0 && (standby || r.at == i) || m.mute {
		return
	}
	if m.again {
		m.again = false
	} else {
		if m.res.MonitorInterval <= 0 && m.lacks == "" {
			return
		}
		if left := m.next.Boot - h.now.Boot; left > 0 {
			h.wakeIn(left)
			return
		}
	}
	h.opSeq++
	m.monitor, m.cut = h.opSeq, false
	m.next = h.now.Add(m.interval())
	h.emit(Operate{Operation{ID: m.monitor, Action: Monitor, Group: r.name, Resource: m.res, Earlier: r.earlier(i), Timeout: m.res.MonitorTimeout, Idle: standby}})
}

// quiet reports whether no Monitor of the member is under way; one that is, is
// cut short.
func (h *host) quiet(m *member) bool {
	if m.monitor != 0 && !m.cut {
		m.cut = true
		h.emit(Cancel{ID: m.monitor})
	}
	return m.monitor == 0
}

// lookAgain is how long the first look after something that a node lacks waits, and the
// longest. What the machine itself notices (Suspect) waits for neither.
const lookAgain, lookAgainMost = time.Second, 10 * time.Second

// interval is the time to the next monitor.
func (m *member) interval() time.Duration {
	if m.lacks != "" {
		return min(lookAgain<<min(m.looks, 5), lookAgainMost)
	}
	return m.res.MonitorInterval
}

// lack takes what this node lacks for a resource; empty: nothing. The node is out of the
// question for the group as long as that is so, and nothing has failed.
func (h *host) lack(r *runner, m *member, reason string) {
	if reason == "" {
		m.looks = 0
	} else {
		m.looks++
	}
	if m.lacks == reason {
		return
	}
	switch {
	case m.lacks == "":
		h.note("warn", "lacks", r.name, m.res.Name, "%s/%s cannot run here: %s", r.name, m.res.Name, reason)
	case reason == "":
		h.note("info", "lacks", r.name, m.res.Name, "%s/%s could run here again", r.name, m.res.Name)
	}
	m.lacks = reason
	h.touchGroup(r.name)
}

func (h *host) suspected(group, resource string) {
	if r := h.runners[group]; r != nil {
		if m := r.member(resource); m != nil {
			m.again = true
			h.stir(group)
		}
	}
}

func (h *host) monitored(r *runner, m *member, ev Result) {
	if m.cut {
		m.cut = false
		return // this node ended it itself
	}
	if r.op != 0 && r.members[r.at] == m {
		return // it is being started or stopped: what the monitor saw is old
	}
	if ev.Reason == "" && ev.Outcome != Stopped && ev.Outcome != Running && ev.Outcome != Unmonitored {
		ev.Reason = "the monitor found it " + string(ev.Outcome)
	}
	if m.unprobed && ev.Outcome != Unable {
		// Only a probe knows what is remembered of its start, such as that its status is of no use.
		m.unprobed, m.soft, m.state, m.next = false, "", ResourceUnknown, Instant{}
		h.touchGroup(r.name)
		return
	}
	m.unjudged = false
	switch m.state {
	case ResourceStopped:
		h.monitoredStopped(r, m, ev)
	case ResourceRunning:
		h.monitoredRunning(r, m, ev)
	}
}

// monitoredStopped handles the monitor result of a resource that should not be running.
func (h *host) monitoredStopped(r *runner, m *member, ev Result) {
	lacks := ""
	if ev.Outcome == Unable {
		lacks = ev.Reason
	}
	if h.lack(r, m, lacks); lacks != "" {
		m.next = h.now.Add(m.interval())
	}
	soft := ""
	switch ev.Outcome {
	case Running, Soft:
		m.state = ResourceRunning
		h.touchGroup(r.name)
		h.note("warn", "found", r.name, m.res.Name, "%s/%s runs here and was not started by Haven", r.name, m.res.Name)
	case Stopped:
		soft = ev.Reason
	}
	h.setSoft(r, m, soft)
}

// monitoredRunning handles the monitor result of a resource that should be running.
func (h *host) monitoredRunning(r *runner, m *member, ev Result) {
	soft := ""
	switch {
	case ev.Outcome == Unable && m.res.Address:
		// The kernel knows: it is gone, and cannot be here now. It has not failed.
		m.state = ResourceStopped
		h.lack(r, m, ev.Reason)
		m.next = h.now.Add(m.interval())
		return
	case ev.Outcome == Unable:
		soft = unasked + ev.Reason // a doubt ends nothing
	case ev.Outcome == Running || ev.Outcome == Unmonitored:
		if m.reason != ev.Reason {
			m.reason = ev.Reason
			h.touchGroup(r.name)
		}
	case ev.Outcome == Soft:
		soft = ev.Reason
	case ev.Outcome == Stopped && m.res.Address && h.lifetimeEnded(r, m):
		// The kernel has taken it away: it is started again, and has not failed.
		m.state, m.reason = ResourceFailed, "its kernel lifetime had ended"
		h.touchGroup(r.name)
	default:
		if ev.Reason == "" {
			ev.Reason = "it has stopped by itself"
		}
		if m.reason != ev.Reason {
			h.note("error", "failed", r.name, m.res.Name, "%s/%s: %s", r.name, m.res.Name, ev.Reason)
		}
		m.reason = ev.Reason
		if untouched, _ := h.untouched(r); untouched || m.res.OnFailure == config.FailIgnore {
			m.unjudged = m.res.OnFailure != config.FailIgnore
			h.touchGroup(r.name)
			return // it is shown, and that is all
		}
		h.fail(r, m, FailureReport{Action: Monitor, Reason: ev.Reason})
		m.state = ResourceFailed
		if m.res.OnFailure == config.FailBlock || m.res.OnFailure == config.FailFence {
			m.state = ResourceBlocked
		}
	}
	h.setSoft(r, m, soft)
}

// setSoft records and logs a soft failure; "" clears it.
func (h *host) setSoft(r *runner, m *member, soft string) {
	if soft != m.soft {
		m.soft = soft
		h.touchGroup(r.name)
		if soft != "" {
			h.note("warn", "soft", r.name, m.res.Name, "%s/%s: %s", r.name, m.res.Name, soft)
		}
	}
}

// lifetimeEnded reports whether an address that is gone went with its kernel
// lifetime: the hold was about to end, or this daemon was not scheduled.
func (h *host) lifetimeEnded(r *runner, m *member) bool {
	if !h.paused.IsZero() && h.now.Longest(h.paused) <= m.res.MonitorInterval+time.Second {
		return true
	}
	return r.lifetime == LifetimeHold && h.now.Longest(h.replica.follow.contact) > 2*h.replica.keepalive()
}
