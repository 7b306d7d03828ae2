package cluster

// answerState is what this node has sent to one coordinator.
type answerState struct {
	to           *following
	lastSent     Instant // newest answer sent
	ackedVersion uint64  // newest report version that the coordinator has confirmed
	durableIndex uint64  // newest applied entry that would survive a crash
}

// answerState returns the state for the current coordinator.
func (ln *localNode) answerState() *answerState {
	if ln.sentTo.to != ln.replica.follow {
		ln.sentTo = answerState{to: ln.replica.follow}
	}
	return &ln.sentTo
}

// answer sends this node's heartbeat, with its report and its requests for permission.
func (ln *localNode) answer() {
	f, last := ln.replica.follow, ln.answerState()
	if f.from == "" {
		return
	}
	if !ln.replica.disk.busy() {
		last.durableIndex = ln.replica.log.known() // changes of voters up to here are on disk
	}
	a := &Answer{Term: f.term, Beat: f.beat, Deaf: f.deaf, Sent: ln.now, Applied: last.durableIndex,
		View: f.view, Kept: ln.replica.log.kept(), Busy: ln.replica.disk.lags(ln.replica.keepalive() / 2),
		Ask: ln.wantedPermits(), Report: ln.reportSince(last.ackedVersion), Condition: ln.condition()}
	if applied := ln.replica.log.known(); applied > last.durableIndex {
		a.AppliedInMemory = applied
	}
	last.lastSent = ln.now
	ln.replica.send(f.from, Message{Answer: a})
}

func (ln *localNode) condition() Condition {
	var hardware Hardware
	if !ln.isIn() && ln.hardware != nil {
		hardware = *ln.hardware
	}
	return Condition{Twins: ln.replica.twins.known, Hardware: hardware, Probed: ln.probed(), Fencings: ln.executor.fenceReports(),
		Watchdog: ln.watchdog.timeout, NoPing: ln.noPing, Disk: ln.replica.disk.DiskState, File: ln.file, NoAddress: ln.noAddress, Shortage: ln.shortage,
		Key: ln.key, Timing: ln.confirmedTiming(), Leaving: ln.leaving, Overruled: ln.replica.heal.overruled,
		Rejoining: ln.replica.heal.pending, Dropped: ln.replica.heal.dropped, AbandonedLineage: ln.replica.heal.lineage}
}

// echoed renews the node lease until the grace after the echoed send time. The time of receipt never
// counts.
func (ln *localNode) echoed(m *Message) {
	e, f := m.Echo, ln.replica.follow
	if ln.replica.lead != nil || e.Term != f.term || e.Term < ln.replica.log.term() || m.From != f.from {
		return
	}
	if e.Boot != ln.opts.Boot || e.Start != ln.opts.Start {
		return // meant for a previous daemon
	}
	ln.answerState().ackedVersion = e.Version
	if e.Stay {
		ln.leave.since = ln.now
	}
	index := map[Permission]uint64{}
	for _, g := range e.Grants {
		index[g.For] = g.Index
	}
	ln.contacted(e.Sent, func(p Permission) (uint64, bool) { i, ok := index[p]; return i, ok })
}

// contacted renews the node lease and records permissions, after a coordinator has echoed a send
// time. index looks up the entry that the echo confirms for a permission.
func (ln *localNode) contacted(sent Instant, index func(Permission) (uint64, bool)) {
	if ln.replica.follow.echoed(sent) {
		until := sent.Add(ln.replica.grace())
		if until.Boot > ln.nodeLease.Boot {
			ln.nodeLease = until
			ln.emit(NodeLease{Until: until})
			ln.leaseRenewed()
		}
		if ln.lapsed && !ln.now.Reached(ln.nodeLease) {
			ln.lapsed = false
			ln.touch()
			ln.note(LevelInfo, NoticeContact, "", "", "in contact with a coordinator")
		}
	}
	ln.executor.permitted(sent, index)
	for lg := range ln.index.asking.all() {
		if sent.Boot < lg.askedAt.Boot {
			break // this one and the rest have asked later
		}
		if i, ok := index(Permission{Start: lg.name}); ok && sent.Boot >= lg.permitted.Boot {
			lg.permitIndex, lg.permitted, ln.stale = i, sent, true
			ln.enqueue(lg)
		}
	}
}

// checkLapse stops this node's groups when its lease has ended. A later contact does not undo
// the lapse: the groups stop, and may then start again.
func (ln *localNode) checkLapse() {
	if ln.lapsed {
		return
	}
	if !ln.now.Reached(ln.nodeLease) {
		ln.wakeIn(max(min(ln.nodeLease.Boot-ln.now.Boot, ln.nodeLease.Raw-ln.now.Raw), 0))
		return
	}
	ln.lapsed = true
	ln.touch()
	any, kept := false, false
	for _, lg := range ln.sorted() {
		if ln.survivesLapse(lg) {
			lg.permitIndex, lg.awaitsPermit = 0, false
			kept = kept || !lg.allStopped()
		} else if lg.expire() {
			any = true
		}
	}
	if any {
		ln.note(LevelError, NoticeLapse, "", "",
			"no contact with a coordinator for %v: this node stops its groups, because another node may start them", ln.replica.grace())
	}
	if kept {
		ln.note(LevelError, NoticeLapse, "", "",
			"no contact with a coordinator for %v: groups that cannot be taken over without fencing keep running; no group is started", ln.replica.grace())
	}
}
