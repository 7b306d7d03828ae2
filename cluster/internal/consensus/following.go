package consensus

import (
	"cmp"
	"slices"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// Following is this node's contact with the coordinator that it hears.
type Following struct {
	Term          uint64        // of the newest heartbeat
	From          string        // the coordinator
	Heartbeat     clock.Instant // send time of the newest heartbeat, on the coordinator's clocks
	NoMajority    clock.Instant // send time of the newest heartbeat marked NoMajority
	receivedAt    clock.Instant // when the newest heartbeat was received
	View          uint64        // newest View received
	LeaderApplied uint64        // newest entry that the coordinator has applied, by its heartbeats and echoes
	resigned      bool          // the coordinator has sent its Leave
	Lag           api.Lag       // of the newest heartbeat

	sample int64 // the coordinator's newest request for the state of the copies

	Contact clock.Instant // newest own send time that any coordinator has echoed
}

// ConfirmView sets the version of the view that this node acknowledges in its answers. 0 asks for a full view.
func (m *Member) ConfirmView(version uint64) { m.Follow.View = version }

// unfollow forgets the coordinator, but keeps the time of its last echo.
func (m *Member) unfollow() { m.Follow = &Following{Contact: m.Follow.Contact} }

// hasResigned reports whether a node has sent its Leave as the coordinator of that term.
func (f *Following) hasResigned(node string, term uint64) bool {
	return f.resigned && f.From == node && f.Term == term
}

// handleHeartbeat handles a coordinator's heartbeat, and reports whether to answer it. The answer is a
// promise not to vote for a while (mayVote).
func (m *Member) handleHeartbeat(msg *protocol.Message, late bool) bool {
	hb := msg.Heartbeat
	if hb.Term < m.Log.Term() || m.Lead != nil {
		return false // the sender is deposed and does not know it yet
	}
	f := m.Follow
	if hb.RaftID != m.Log.ID {
		m.handleRaftIDMismatch(msg)
		return false
	}
	if hb.Term != f.Term || msg.From != f.From {
		if hb.Term < f.Term {
			return false
		}
		f = &Following{Term: hb.Term, From: msg.From, Contact: f.Contact}
		m.Follow = f
		m.Invalidate()
	}
	if hb.Sent.Boot <= max(f.Heartbeat.Boot, f.NoMajority.Boot) {
		return false // a duplicate or late heartbeat does not prove that the coordinator is alive
	}
	if late && f.resigned {
		return false // sent before the Leave; a new promise would delay the election by deadtime
	}

	f.LeaderApplied = max(f.LeaderApplied, hb.Applied) // an echo may have overtaken it
	if hb.Stalled != f.Lag.Stalled || !slices.Equal(hb.Behind, f.Lag.Behind) {
		f.Lag = hb.Lag
		m.Invalidate()
	}
	m.election.checkCaughtUp()
	if hb.NoMajority {
		f.NoMajority = hb.Sent
		return true // answer, but promise nothing, and let the election timer run
	}

	f.Heartbeat = hb.Sent
	f.receivedAt = m.Now
	f.resigned = false
	m.SetHeartbeatTiming(cmp.Or(hb.Timing, msg.Timing))
	m.election.promise(msg)
	if hb.Sample != f.sample {
		f.sample = hb.Sample
		m.Emit(protocol.SampleCopies{Number: hb.Sample})
	}
	for _, g := range hb.Announce {
		m.Emit(protocol.Announce{Group: g})
	}
	return true
}

// handleRaftIDMismatch handles a heartbeat whose raft id for this node differs from the stored one.
func (m *Member) handleRaftIDMismatch(msg *protocol.Message) {
	// Raft ids only grow, so a heartbeat with a lower id is a stale one.
	id := msg.Heartbeat.RaftID
	revoked := id > m.Log.ID || id == 0
	if revoked && !m.isStaleHeartbeat(msg) && !m.DiskBusy() {
		m.healer.raftIDRevoked(msg.From)
	}
}

// isStaleHeartbeat reports whether a heartbeat was sent before something that this node has already received.
func (m *Member) isStaleHeartbeat(msg *protocol.Message) bool {
	hb := msg.Heartbeat
	f := m.Follow
	if hb.Term < f.Term || hb.Applied < m.Log.Applied {
		return true
	}
	if hb.Term == f.Term && hb.Sent.Boot < f.Heartbeat.Boot {
		return true
	}
	return hb.RaftID == 0 && msg.Count < m.lastMessage[msg.From].count
}

// Echoed records an echoed send time, and reports whether it is the newest.
func (f *Following) Echoed(sent clock.Instant) bool {
	if sent.Boot <= f.Contact.Boot {
		return false
	}
	f.Contact = sent
	return true
}

// InContact reports whether a coordinator with a majority has echoed recently.
func (m *Member) InContact() bool {
	if m.Follow.From == "" && !m.Active() {
		return false
	}
	return !m.Follow.Contact.IsZero() && !m.MaybeElapsed(m.Follow.Contact, m.Deadtime()+m.Keepalive())
}

// hasRecentHeartbeat reports whether a heartbeat has arrived within one and a half keepalives.
func (m *Member) hasRecentHeartbeat() bool {
	if m.Follow.From == "" {
		return false
	}
	return !m.MaybeElapsed(m.Follow.receivedAt, m.Overdue())
}
