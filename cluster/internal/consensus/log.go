package consensus

import (
	"maps"

	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// StoreCommitIndex stores the commit index now and then. Safety does not depend on it, but a daemon
// that restarts without contact needs it to know its grants.
func (m *Member) StoreCommitIndex() {
	l := m.Log
	if l.ready == nil && l.Committed() > l.commit {
		m.disk.store(protocol.Store{HardState: l.hardStateToStore()})
	}
}

// Propose offers a record to the log. The proposal may be lost, so the caller must retry until
// the record is applied.
func (m *Member) Propose(records ...state.Record) bool {
	entry := state.Entry{Timestamp: m.Now.Wall, Records: records}
	return m.Log.propose(entry.Marshal())
}

// ProposeEmpty appends an empty entry and sends it to the followers, unless raft is waiting for a write.
func (m *Member) ProposeEmpty() {
	if m.Log.ready == nil {
		m.Log.propose(nil)
		m.ProcessReady()
	}
}

// StoreSaved resumes the work that waited for a Store.
func (m *Member) StoreSaved(seq uint64) {
	m.disk.saved = seq
	m.disk.waitingSince = m.Now
	m.watchDisk()
	if f := m.disk.callbacks[seq]; f != nil {
		delete(m.disk.callbacks, seq)
		f()
		m.Stale = true // decisions and reports have waited for it
	}
	if l := m.Log; l != nil && l.ready != nil && l.seq == seq {
		rd := l.ready
		l.ready = nil
		m.finishReady(rd)
	}
	m.sendWithheldAck()
}

// beginLineage stores a first or forked state, opens the log on it, and calls then.
func (m *Member) beginLineage(s *state.State, id, index, term uint64, then func()) {
	m.identity = protocol.Identity{Format: protocol.StoreFormat, Node: m.Self, Lineage: s.Lineage, Parent: s.Parent, RaftID: id}
	m.endLead()
	var failures map[uint64]clock.Instant
	if m.Log != nil {
		failures = m.Log.failureTimes
	}
	m.Log = nil
	m.Invalidate()
	m.unfollow()
	m.election.lineageBegins()
	first := firstStored(m.identity, s, index, term)
	m.disk.storeThen(protocol.Store{Reset: true, Identity: &first.Identity, Snapshot: first.Snapshot, HardState: first.HardState}, func() {
		m.openLog(&first)
		if m.Log == nil {
			return
		}
		maps.Copy(m.Log.failureTimes, failures)
		if then != nil {
			then()
		}
	})
}

// openLog switches to another log. An unreadable one is fatal.
func (m *Member) openLog(st *protocol.Stored) {
	l, err := openRaftLog(st)
	if err != nil {
		m.Fatal(err.Error())
		return
	}
	m.Log = l
	m.election.logOpened()
	m.Invalidate()
	m.heardInLineage = map[string]clock.Instant{}
	m.observer.Opened()
}

// restartEmpty keeps the store as a backup, empties it, and sends a Hello to rejoin.
func (m *Member) restartEmpty(to string) {
	m.dropLineage()
	id := m.identity
	m.disk.storeThen(protocol.Store{Aside: true, Reset: true, Identity: &id}, func() {
		m.discovery.sendHello(to)
	})
}

// dropLineage drops the log and the lineage from memory. The store is unchanged.
func (m *Member) dropLineage() {
	m.observer.LineageAbandoned()
	m.endLead()
	if m.Log.HasState() && !m.Log.Pristine() {
		m.former = m.Log.State
		m.formerID = m.identity.RaftID
	}
	m.Log = nil
	m.View = nil
	m.unfollow()
	m.identity = protocol.Identity{Format: protocol.StoreFormat, Node: m.Self}
	m.Invalidate()
}
