package consensus

import (
	"maps"

	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// KeepCommit stores the commit index now and then. Safety does not depend on it, but a daemon
// that restarts without contact needs it to know its grants.
func (r *Member) KeepCommit() {
	l := r.Log
	if l.Ready == nil && l.Committed() > l.commit {
		r.Disk.store(protocol.Store{HardState: l.HardState()})
	}
}

// Propose offers a record to the log. The proposal may be lost, so the caller must retry until
// the record is applied.
func (r *Member) Propose(records ...state.Record) bool {
	entry := state.Entry{Timestamp: r.Now.Wall, Records: records}
	return r.Log.Propose(entry.Marshal())
}

// ProposeEmpty appends an empty entry and sends it to the followers, unless raft is waiting for a write.
func (r *Member) ProposeEmpty() {
	if r.Log.Ready == nil {
		r.Log.Propose(nil)
		r.ProcessReady()
	}
}

// StoreSaved resumes the work that waited for a Store.
func (r *Member) StoreSaved(seq uint64) {
	r.Disk.saved = seq
	r.Disk.begun = r.Now
	r.WatchDisk()
	if f := r.Disk.stores[seq]; f != nil {
		delete(r.Disk.stores, seq)
		f()
		r.Stale = true // decisions and reports have waited for it
	}
	if l := r.Log; l != nil && l.Ready != nil && l.seq == seq {
		rd := l.Ready
		l.Ready = nil
		r.finishReady(rd)
	}
	r.acknowledge()
}

// beginLineage stores a first or forked state, opens the log on it, and calls then.
func (r *Member) beginLineage(s *state.State, id, index, term uint64, then func()) {
	r.ID = protocol.Identity{Format: protocol.StoreFormat, Node: r.Self, Lineage: s.Lineage, Parent: s.Parent, RaftID: id}
	r.endLead()
	var failures map[uint64]clock.Instant
	if r.Log != nil {
		failures = r.Log.Failures
	}
	r.Log = nil
	r.Invalidate()
	r.unfollow()
	r.Elect.lineageBegins()
	first := firstStored(r.ID, s, index, term)
	r.Disk.After(protocol.Store{Reset: true, Identity: &first.Identity, Snapshot: first.Snapshot, HardState: first.HardState}, func() {
		r.openLog(&first)
		if r.Log == nil {
			return
		}
		maps.Copy(r.Log.Failures, failures)
		if then != nil {
			then()
		}
	})
}

// openLog switches to another log. An unreadable one is fatal.
func (r *Member) openLog(st *protocol.Stored) {
	l, err := openRaftLog(st)
	if err != nil {
		r.Fatal(err.Error())
		return
	}
	r.Log = l
	r.Elect.logOpened()
	r.Invalidate()
	r.HeardInLineage = map[string]clock.Instant{}
	r.Observer.Opened()
}

// restartEmpty keeps the store as a backup, empties it, and sends a Hello to rejoin.
func (r *Member) restartEmpty(to string) {
	r.dropLineage()
	id := r.ID
	r.Disk.After(protocol.Store{Aside: true, Reset: true, Identity: &id}, func() {
		r.Discovery.sendHello(to)
	})
}

// dropLineage drops the log and the lineage from memory. The store is unchanged.
func (r *Member) dropLineage() {
	r.Observer.LineageAbandoned()
	r.endLead()
	if r.Log.HasState() && !r.Log.Pristine() {
		r.Former = r.Log.State
		r.formerID = r.ID.RaftID
	}
	r.Log = nil
	r.View = nil
	r.unfollow()
	r.ID = protocol.Identity{Format: protocol.StoreFormat, Node: r.Self}
	r.Invalidate()
}
