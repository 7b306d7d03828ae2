package local

import (
	"haven/cluster/api"
	"haven/cluster/internal/consensus"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// answerState is what this node has sent to one coordinator.
type answerState struct {
	to           *consensus.Following
	LastSent     clock.Instant // newest answer sent
	ackedVersion uint64        // newest report version that the coordinator has confirmed
	durableIndex uint64        // newest applied entry that would survive a crash
}

// AnswerState returns the state for the current coordinator.
func (ln *Node) AnswerState() *answerState {
	if ln.sentTo.to != ln.consensus.Follow {
		ln.sentTo = answerState{to: ln.consensus.Follow}
	}
	return &ln.sentTo
}

// Answer replies to the coordinator's newest heartbeat, with this node's report and its requests for permission.
func (ln *Node) Answer() {
	f := ln.consensus.Follow
	last := ln.AnswerState()
	if f.From == "" {
		return
	}
	if !ln.consensus.DiskBusy() {
		last.durableIndex = ln.consensus.Log.KnownIndex() // changes of voters up to here are on disk
	}

	a := &protocol.Answer{
		Term:            f.Term,
		Heartbeat:       f.Heartbeat,
		Deaf:            f.Deaf,
		Sent:            ln.Now,
		Applied:         last.durableIndex,
		View:            f.View,
		WitnessProgress: ln.consensus.Log.WitnessProgress(),
		Busy:            ln.consensus.DiskLags(ln.consensus.Keepalive() / 2),
		Ask:             ln.wantedPermits(),
		Report:          ln.ReportSince(last.ackedVersion),
		Condition:       ln.Condition(),
	}
	if applied := ln.consensus.Log.KnownIndex(); applied > last.durableIndex {
		a.AppliedInMemory = applied
	}
	last.LastSent = ln.Now
	ln.consensus.Send(f.From, protocol.Message{Answer: a})
}

// Condition returns what this node tells the coordinator about itself, apart from its groups.
func (ln *Node) Condition() protocol.Condition {
	var hardware api.Hardware
	if !ln.isIn() && ln.Hardware != nil {
		hardware = *ln.Hardware
	}
	return protocol.Condition{
		DuplicateNodes:   ln.consensus.DuplicateNodes(),
		Hardware:         hardware,
		Probed:           ln.probed(),
		Fencings:         ln.Executor.fenceReports(),
		Watchdog:         ln.Watchdog.timeout,
		NoPing:           ln.NoPing,
		Disk:             ln.consensus.DiskState(),
		File:             ln.File,
		NoAddress:        ln.NoAddress,
		Shortage:         ln.Shortage,
		Key:              ln.Key,
		Timing:           ln.confirmedTiming(),
		Leaving:          ln.Leaving,
		Overruled:        ln.consensus.Rejoin().Overruled,
		Rejoining:        ln.consensus.Rejoining(),
		Dropped:          ln.consensus.Rejoin().Dropped,
		AbandonedLineage: ln.consensus.Rejoin().Lineage,
	}
}

// Echoed handles an echo from the coordinator. The lease then lasts until one grace after the echoed send time. The
// time of receipt never counts.
func (ln *Node) Echoed(m *protocol.Message) {
	e := m.Echo
	f := ln.consensus.Follow
	fromCoordinator := ln.consensus.Lead == nil && e.Term == f.Term && m.From == f.From
	if !fromCoordinator || e.Term < ln.consensus.Log.Term() {
		return
	}
	if e.Boot != ln.Options.Boot || e.Start != ln.Options.Start {
		return // meant for a previous daemon
	}

	ln.AnswerState().ackedVersion = e.Version
	if e.Stay {
		ln.Leave.Since = ln.Now
	}
	index := map[protocol.Permission]uint64{}
	for _, g := range e.Grants {
		index[g.For] = g.Index
	}
	ln.Contacted(e.Sent, func(p protocol.Permission) (uint64, bool) {
		i, ok := index[p]
		return i, ok
	})
}

// Contacted renews the node lease and records permissions, after a coordinator has echoed a send
// time. index looks up the entry that the echo confirms for a permission.
func (ln *Node) Contacted(sent clock.Instant, index func(protocol.Permission) (uint64, bool)) {
	newer := ln.consensus.Follow.Echoed(sent)
	if newer {
		ln.renewLease(sent)
	}

	ln.Executor.permitted(sent, index)
	for lg := range ln.Index.asking.All() {
		if sent.Boot < lg.askedAt.Boot {
			break // this one and the rest have asked later
		}
		if i, ok := index(protocol.Permission{Start: lg.name}); ok && sent.Boot >= lg.permitted.Boot {
			lg.permitIndex = i
			lg.permitted = sent
			ln.Stale = true
			ln.enqueue(lg)
		}
	}
}

// renewLease extends the lease to one grace after a send time that the coordinator has echoed.
func (ln *Node) renewLease(sent clock.Instant) {
	until := sent.Add(ln.consensus.Grace())
	if until.Boot > ln.nodeLease.Boot {
		ln.nodeLease = until
		ln.Emit(protocol.NodeLease{Until: until})
		ln.leaseRenewed()
	}
	if ln.Lapsed && !ln.Now.Reached(ln.nodeLease) {
		ln.Lapsed = false
		ln.Invalidate()
		ln.Note(api.LevelInfo, api.NoticeContact, "", "", "in contact with a coordinator")
	}
}

// inheritedLease reports whether a previous daemon had a lease in this boot, and so may have started groups.
func (ln *Node) inheritedLease() bool { return !ln.Options.NodeLease.IsZero() }

// CheckLapse stops this node's groups if its lease has expired. Every step must call it first. A later contact does
// not undo the expiry: the groups stop, and may then start again.
func (ln *Node) CheckLapse() {
	if ln.Lapsed {
		return
	}
	if !ln.Now.Reached(ln.nodeLease) {
		ln.WakeIn(max(min(ln.nodeLease.Boot-ln.Now.Boot, ln.nodeLease.Raw-ln.Now.Raw), 0))
		return
	}

	ln.Lapsed = true
	ln.Invalidate()
	var stopping, kept bool
	for _, lg := range ln.sorted() {
		if ln.survivesLapse(lg) {
			lg.dropPermit()
			kept = kept || !lg.allStopped()
			continue
		}
		lg.expire()
		stopping = stopping || lg.active()
	}

	if stopping {
		ln.Note(api.LevelError, api.NoticeLapse, "", "",
			"no contact with a coordinator for %v: this node stops its groups, because another node may start them", ln.consensus.Grace())
	}
	if kept {
		ln.Note(api.LevelError, api.NoticeLapse, "", "",
			"no contact with a coordinator for %v: groups that cannot be taken over without fencing keep running; no group is started", ln.consensus.Grace())
	}
}
