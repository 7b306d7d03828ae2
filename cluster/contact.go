package cluster

// answerState is what this node has told a coordinator.
type answerState struct {
	to    *following
	asked Instant // newest answer sent
	told  uint64  // newest version of the report that it has
	firm  uint64  // newest entry applied, and not forgotten in a crash
}

// answerState is about the coordinator that is heard now.
func (h *host) answerState() *answerState {
	if h.sentTo.to != h.replica.follow {
		h.sentTo = answerState{to: h.replica.follow}
	}
	return &h.sentTo
}

// answer tells the coordinator that this node lives, what runs here, and asks
// for the newest grant of the groups that are about to start.
func (h *host) answer() {
	f, said := h.replica.follow, h.answerState()
	if f.from == "" {
		return
	}
	if !h.replica.disk.busy() {
		said.firm = h.replica.log.applied // who votes is stored with it
	}
	a := &Answer{Term: f.term, Beat: f.beat, Deaf: f.deaf, Sent: h.now, Applied: said.firm, View: f.view, Busy: h.replica.disk.lags(h.replica.keepalive() / 2),
		Ask: h.wantedPermits(), Version: h.report, Condition: h.condition()}
	if applied := h.replica.log.applied; applied > said.firm {
		a.Ahead = applied
	}
	if said.told != h.report || h.report == 0 {
		a.Report, a.Checks = h.reports(), h.reportedChecks
	}
	said.asked = h.now
	h.replica.send(f.from, Message{Answer: a})
}

// condition is how this node is, beside its groups.
func (h *host) condition() Condition {
	return Condition{Probed: h.probed(), Shots: h.fenceReports(), Watchdog: h.dog.timeout, NoPing: h.noPing, Disk: h.replica.disk.DiskState,
		Leaving: h.leaving, Healed: h.replica.heal.pending, Dropped: h.replica.heal.dropped, Former: h.replica.heal.former}
}

// echoed renews this node's right to run its groups: it holds until G after
// the send time that came back, never after the time of receipt.
func (h *host) echoed(m *Message) {
	e, f := m.Echo, h.replica.follow
	if h.replica.lead != nil || e.Term != f.term || e.Term < h.replica.log.term() || m.From != f.from {
		return
	}
	if e.Boot != h.opts.Boot || e.Start != h.opts.Start {
		return // a send time of an earlier life
	}
	h.answerState().told = e.Version
	index := map[Permission]uint64{}
	for _, g := range e.Grants {
		index[g.For] = g.Index
	}
	h.contacted(e.Sent, func(p Permission) (uint64, bool) { i, ok := index[p]; return i, ok })
}

// contacted is a confirmed contact with a coordinator at the send time sent.
func (h *host) contacted(sent Instant, index func(Permission) (uint64, bool)) {
	if h.replica.follow.echoed(sent) {
		until := sent.Add(h.replica.grace())
		if until.Boot > h.hold.Boot {
			h.hold = until
			h.emit(Hold{Until: until})
		}
		if h.lapsed && !h.now.Reached(h.hold) {
			h.lapsed = false
			h.touch()
			h.note("info", "contact", "", "", "in contact with a coordinator")
		}
	}
	for target, call := range h.fenceCalls {
		if call.op != 0 || call.done {
			continue
		}
		if i, ok := index(Permission{Fence: target}); ok && sent.Boot >= h.permits[target].sent.Boot {
			h.permits[target] = permit{i, sent}
			h.stale = true
		}
	}
	for _, lg := range h.sorted() {
		if i, ok := index(Permission{Start: lg.name}); ok && sent.Boot >= lg.permitted.Boot {
			lg.permitIndex, lg.permitted = i, sent
			h.stale = h.stale || lg.awaitsPermit
		}
	}
}

// checkLapse ends this node's grants when its right to run them has run out.
// Once lapsed, what ran is stopped: a later contact lets it start again, it
// does not undo the lapse.
func (h *host) checkLapse() {
	if h.lapsed {
		return
	}
	if !h.now.Reached(h.hold) {
		h.wakeIn(max(min(h.hold.Boot-h.now.Boot, h.hold.Raw-h.now.Raw), 0))
		return
	}
	h.lapsed = true
	h.touch()
	any, kept := false, false
	for _, lg := range h.sorted() {
		if h.outlives(lg) {
			lg.permitIndex, lg.awaitsPermit = 0, false
			kept = kept || !lg.allStopped()
		} else if lg.lapse() {
			any = true
		}
	}
	if any {
		h.note("error", "lapse", "", "", "no contact with a coordinator for %v: this node stops its groups, because another node may start them", h.replica.grace())
	}
	if kept {
		h.note("error", "lapse", "", "", "no contact with a coordinator for %v: groups that cannot be taken over before this node is fenced run on; no group is started", h.replica.grace())
	}
}
