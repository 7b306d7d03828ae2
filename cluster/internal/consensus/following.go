package consensus

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// Following is this node's contact with the coordinator that it hears.
type Following struct {
	Term          uint64        // of the newest beat
	From          string        // the coordinator
	Heartbeat     clock.Instant // send time of the newest beat, on the coordinator's clocks
	Deaf          clock.Instant // the same for beats marked Deaf
	receivedAt    clock.Instant // when beat was received
	View          uint64        // newest View received
	leaderApplied uint64        // newest entry that the coordinator had applied at its newest beat
	resigned      bool          // the coordinator has sent its Bye
	Lag           api.Lag       // of the newest beat

	sample int64 // its newest request for the state of the copies

	Contact clock.Instant // newest own send time that any coordinator has echoed
}

// ConfirmView sets the version of the view that this node acknowledges in its answers. 0 asks for a full view.
func (m *Member) ConfirmView(version uint64) { m.Follow.View = version }

// unfollow forgets the coordinator, but keeps the time of its last echo.
func (m *Member) unfollow() { m.Follow = &Following{Contact: m.Follow.Contact} }

// hasResigned reports whether a node has said its Bye as the coordinator of that term.
func (f *Following) hasResigned(node string, term uint64) bool {
	return f.resigned && f.From == node && f.Term == term
}

// handleHeartbeat handles a coordinator's beat, and reports whether to answer it. The answer is a
// promise not to vote for a while (mayVote).
func (m *Member) handleHeartbeat(msg *protocol.Message, late bool) bool {
	b := msg.Heartbeat
	term := m.Log.Term()
	if b.Term < term || m.Lead != nil {
		return false // the sender is deposed and does not know it yet
	}
	f := m.Follow
	if b.RaftID != m.Log.ID {
		m.handleRaftIDMismatch(msg)
		return false
	}
	if b.Term != f.Term || msg.From != f.From {
		if b.Term < f.Term {
			return false
		}
		f = &Following{Term: b.Term, From: msg.From, Contact: f.Contact}
		m.Follow = f
		m.Invalidate()
	}
	if b.Sent.Boot <= max(f.Heartbeat.Boot, f.Deaf.Boot) {
		return false // a duplicate or late beat does not prove that the coordinator is alive
	}
	if late && f.resigned {
		return false // sent before the Bye; a new promise would delay the election by deadtime
	}
	f.leaderApplied = b.Applied
	if b.Stalled != f.Lag.Stalled || !slices.Equal(b.Behind, f.Lag.Behind) {
		f.Lag = b.Lag
		m.Invalidate()
	}
	m.election.checkCaughtUp()
	if b.Deaf {
		f.Deaf = b.Sent
		return true // answer, but count no heartbeat and promise nothing
	}
	f.Heartbeat = b.Sent
	f.receivedAt = m.Now
	f.resigned = false
	m.election.promise(msg)
	if b.Term > term {
		m.Invalidate() // raft has not heard of the term yet: only the promise counts
	}
	if b.Sample != f.sample {
		f.sample = b.Sample
		m.Emit(protocol.SampleCopies{Number: b.Sample})
	}
	for _, g := range b.Announce {
		m.Emit(protocol.Announce{Group: g})
	}
	return true
}

// handleRaftIDMismatch handles a beat whose raft id for this node differs from the stored one.
func (m *Member) handleRaftIDMismatch(msg *protocol.Message) {
	b, f := msg.Heartbeat, m.Follow
	// Raft ids only grow, so a beat with a lower id, or from a shorter log, is an old one.
	old := b.Term < f.Term || b.Term == f.Term && b.Sent.Boot < f.Heartbeat.Boot || b.Applied < m.Log.Applied ||
		b.RaftID == 0 && msg.Count < m.lastMessage[msg.From].count
	if (b.RaftID > m.Log.ID || b.RaftID == 0) && !old && !m.DiskBusy() {
		m.healer.raftIDRevoked(msg.From)
	}
}

// Echoed records an echoed send time, and reports whether it is the newest.
func (f *Following) Echoed(sent clock.Instant) bool {
	if sent.Boot <= f.Contact.Boot {
		return false
	}
	f.Contact = sent
	return true
}

// InContact reports whether a coordinator with a majority has echoed lately.
func (m *Member) InContact() bool {
	return (m.Follow.From != "" || m.Active()) && !m.Follow.Contact.IsZero() && !m.MaybeElapsed(m.Follow.Contact, m.Deadtime()+m.Keepalive())
}

// hasRecentHeartbeat reports whether a beat has arrived within one and a half keepalives.
func (m *Member) hasRecentHeartbeat() bool {
	if m.Follow.From == "" {
		return false
	}
	return !m.MaybeElapsed(m.Follow.receivedAt, m.Keepalive()+m.Keepalive()/2)
}
