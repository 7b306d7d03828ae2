package consensus

import (
	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// Leadership is the state of a Member while it leads. The coordinator reads it.
type Leadership struct {
	Term       uint64
	ElectedAt  clock.Instant    // time of the election; not shifted by pauses
	Active     bool             // the first entry of its term is applied
	ActiveAt   clock.Instant    // when the leadership became Active
	NoMajority bool             // no majority was heard at the newest heartbeat
	Resigned   bool             // this node leaves or hands over, and echoes no more
	met        map[string]int64 // other lineages: how long this node had led at the first meeting
	// unstored has, for each node whose disk has failed, the newest entry that it has applied
	// in memory. Raft does not know that index, because the node acknowledges nothing.
	unstored map[string]uint64
}

// Active reports whether this node leads and has applied the first entry of its term. Only
// then does it decide, and permit starts and fencing. It renews leases earlier, because
// the first entry may wait for a slow disk.
func (m *Member) Active() bool { return m.Lead != nil && m.Lead.Active }

// TryActivate makes this leader Active if the first entry of its term has been applied, and reports whether it did.
func (m *Member) TryActivate() bool {
	if m.Lead == nil || m.Lead.Active || !m.Log.hasAppliedTerm(m.Lead.Term) {
		return false
	}
	m.Lead.Active = true
	m.Lead.ActiveAt = m.Now
	if !m.Log.SoleVoter() {
		m.election.caughtUp = true // another voter has accepted this log
	}
	return true
}

// SetNoMajority records whether this leader fails to hear a majority. Without a majority, raft's messages are dropped,
// so that the nodes that still hear this leader can elect another.
func (m *Member) SetNoMajority(noMajority bool) { m.Lead.NoMajority = noMajority }

// NoteFollowerDisk tells this leader the state of a follower's disk, and the newest entry that the follower has
// applied in memory. A follower whose disk has failed gets the decisions that it is missing: it acknowledges
// nothing, so raft stops sending entries after maxInflight appends.
func (m *Member) NoteFollowerDisk(node string, disk protocol.DiskState, applied uint64) {
	if disk.Fault == "" {
		delete(m.Lead.unstored, node)
		return
	}
	m.Lead.unstored[node] = applied
	if applied < m.Log.Applied {
		m.sendEntries(m.Log.State.Node(node).RaftID, applied)
	}
}

// StepDown ends this node's leadership. Lead must not be nil.
func (m *Member) StepDown() {
	if m.Lead.Active {
		m.Note(api.LevelWarn, api.NoticeCoordinator, "", "", "this node is no longer the coordinator")
	}
	// A winner that is unseated before its first commit retries at once: the rival may be missing
	// that entry, and then cannot win.
	if m.Lead.Active || m.Log.Term() == m.Lead.Term {
		m.election.resetTimer()
	}
	m.endLead()
	m.observer.SteppedDown()
	m.unfollow()
	m.Invalidate()
}

func (m *Member) endLead() {
	m.Lead = nil
	m.observer.Lost()
}

// SendLeave tells the other nodes that this one has stopped echoing, so they can elect a
// successor without waiting for deadtime.
func (m *Member) SendLeave() {
	term := uint64(0)
	if m.Lead != nil {
		term = m.Lead.Term
		m.Lead.Resigned = true
		m.Lead.NoMajority = false
	}
	for _, n := range m.OtherNodes() {
		m.Send(n, protocol.Message{Leave: &protocol.LeaveMessage{Term: term}})
	}
}

// Propose offers records to the log as one entry, and reports whether raft took it. The proposal may still be
// lost, so the caller must retry until the records are applied.
func (m *Member) Propose(records ...state.Record) bool {
	entry := m.Log.State.NewEntry(m.Now.Wall, records)
	return m.Log.propose(entry.Marshal())
}

// ProbeDisks offers an empty entry to the log, so that each node whose disk has failed notices the fault.
func (m *Member) ProbeDisks() { m.Log.propose(nil) }

// ProposeEmpty appends an empty entry and sends it to the followers, unless raft is waiting for a write.
func (m *Member) ProposeEmpty() {
	if m.Log.ready == nil {
		m.Log.propose(nil)
		m.ProcessReady()
	}
}
