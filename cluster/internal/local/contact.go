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

// Answer sends this node's heartbeat, with its report and its requests for permission.
func (ln *Node) Answer() {
	f, last := ln.consensus.Follow, ln.AnswerState()
	if f.From == "" {
		return
	}
	if !ln.consensus.DiskBusy() {
		last.durableIndex = ln.consensus.Log.KnownIndex() // changes of voters up to here are on disk
	}
	a := &protocol.Answer{Term: f.Term, Heartbeat: f.Heartbeat, Deaf: f.Deaf, Sent: ln.Now, Applied: last.durableIndex,
		View: f.View, WitnessProgress: ln.consensus.Log.WitnessProgress(), Busy: ln.consensus.DiskLags(ln.consensus.Keepalive() / 2),
		Ask: ln.wantedPermits(), Report: ln.ReportSince(last.ackedVersion), Condition: ln.Condition()}
	if applied := ln.consensus.Log.KnownIndex(); applied > last.durableIndex {
		a.AppliedInMemory = applied
	}
	last.LastSent = ln.Now
	ln.consensus.Send(f.From, protocol.Message{Answer: a})
}

func (ln *Node) Condition() protocol.Condition {
	var hardware api.Hardware
	if !ln.isIn() && ln.Hardware != nil {
		hardware = *ln.Hardware
	}
	return protocol.Condition{DuplicateNodes: ln.consensus.DuplicateNodes(), Hardware: hardware, Probed: ln.probed(), Fencings: ln.Executor.fenceReports(),
		Watchdog: ln.Watchdog.timeout, NoPing: ln.NoPing, Disk: ln.consensus.DiskState(), File: ln.File, NoAddress: ln.NoAddress, Shortage: ln.Shortage,
		Key: ln.Key, Timing: ln.confirmedTiming(), Leaving: ln.Leaving, Overruled: ln.consensus.Rejoin().Overruled,
		Rejoining: ln.consensus.Rejoining(), Dropped: ln.consensus.Rejoin().Dropped, AbandonedLineage: ln.consensus.Rejoin().Lineage}
}

// Echoed renews the node lease until the grace after the echoed send time. The time of receipt never
// counts.
func (ln *Node) Echoed(m *protocol.Message) {
	e, f := m.Echo, ln.consensus.Follow
	if ln.consensus.Lead != nil || e.Term != f.Term || e.Term < ln.consensus.Log.Term() || m.From != f.From {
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
	ln.Contacted(e.Sent, func(p protocol.Permission) (uint64, bool) { i, ok := index[p]; return i, ok })
}

// Contacted renews the node lease and records permissions, after a coordinator has echoed a send
// time. index looks up the entry that the echo confirms for a permission.
func (ln *Node) Contacted(sent clock.Instant, index func(protocol.Permission) (uint64, bool)) {
	if ln.consensus.Follow.Echoed(sent) {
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
	ln.Executor.permitted(sent, index)
	for lg := range ln.Index.asking.All() {
		if sent.Boot < lg.askedAt.Boot {
			break // this one and the rest have asked later
		}
		if i, ok := index(protocol.Permission{Start: lg.name}); ok && sent.Boot >= lg.permitted.Boot {
			lg.permitIndex, lg.permitted, ln.Stale = i, sent, true
			ln.enqueue(lg)
		}
	}
}

// CheckLapse stops this node's groups when its lease has ended. A later contact does not undo
// the lapse: the groups stop, and may then start again.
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
		ln.Note(api.LevelError, api.NoticeLapse, "", "",
			"no contact with a coordinator for %v: this node stops its groups, because another node may start them", ln.consensus.Grace())
	}
	if kept {
		ln.Note(api.LevelError, api.NoticeLapse, "", "",
			"no contact with a coordinator for %v: groups that cannot be taken over without fencing keep running; no group is started", ln.consensus.Grace())
	}
}
