package consensus

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// Following is this node's contact with the coordinator that it hears.
type Following struct {
	Term uint64        // of the newest beat
	From string        // the coordinator
	Beat clock.Instant // send time of the newest beat, on the coordinator's clocks
	Deaf clock.Instant // the same for beats marked Deaf
	at   clock.Instant // when beat was received
	View uint64        // newest View received
	goal uint64        // newest entry that the coordinator had applied at its newest beat
	bye  bool          // the coordinator has sent its Bye
	Lag  api.Lag       // of the newest beat

	sample int64 // its newest request for the state of the copies

	Contact clock.Instant // newest own send time that any coordinator has echoed
}

// unfollow forgets the coordinator, but keeps the time of its last echo.
func (r *Member) unfollow() { r.Follow = &Following{Contact: r.Follow.Contact} }

// hadBye reports whether a node has said its Bye as the coordinator of that term.
func (f *Following) hadBye(node string, term uint64) bool {
	return f.bye && f.From == node && f.Term == term
}

// BeatFrom handles a coordinator's beat, and reports whether to answer it. The answer is a
// promise not to vote for a while (mayVote).
func (r *Member) BeatFrom(m *protocol.Message, late bool) bool {
	b := m.Heartbeat
	term := r.Log.Term()
	if b.Term < term || r.Lead != nil {
		return false // the sender is deposed and does not know it yet
	}
	f := r.Follow
	if b.RaftID != r.Log.ID {
		r.otherRaftID(m)
		return false
	}
	if b.Term != f.Term || m.From != f.From {
		if b.Term < f.Term {
			return false
		}
		f = &Following{Term: b.Term, From: m.From, Contact: f.Contact}
		r.Follow = f
		r.Invalidate()
	}
	if b.Sent.Boot <= max(f.Beat.Boot, f.Deaf.Boot) {
		return false // a duplicate or late beat does not prove that the coordinator is alive
	}
	if late && f.bye {
		return false // sent before the Bye; a new promise would delay the election by deadtime
	}
	f.goal = b.Applied
	if b.Stalled != f.Lag.Stalled || !slices.Equal(b.Behind, f.Lag.Behind) {
		f.Lag = b.Lag
		r.Invalidate()
	}
	r.Elect.CaughtUp()
	if b.Deaf {
		f.Deaf = b.Sent
		return true // answer, but count no heartbeat and promise nothing
	}
	f.Beat = b.Sent
	f.at = r.Now
	f.bye = false
	r.Elect.promise(m)
	if b.Term > term {
		r.Invalidate() // raft has not heard of the term yet: only the promise counts
	}
	if b.Sample != f.sample {
		f.sample = b.Sample
		r.Emit(protocol.SampleCopies{Number: b.Sample})
	}
	for _, g := range b.Announce {
		r.Emit(protocol.Announce{Group: g})
	}
	return true
}

// otherRaftID handles a beat whose raft id for this node differs from the stored one.
func (r *Member) otherRaftID(m *protocol.Message) {
	b, f := m.Heartbeat, r.Follow
	// Raft ids only grow, so a beat with a lower id, or from a shorter log, is an old one.
	old := b.Term < f.Term || b.Term == f.Term && b.Sent.Boot < f.Beat.Boot || b.Applied < r.Log.Applied ||
		b.RaftID == 0 && m.Count < r.LastMessage[m.From].count
	if (b.RaftID > r.Log.ID || b.RaftID == 0) && !old && !r.DiskBusy() {
		r.Heal.raftIDRevoked(m.From)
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
func (r *Member) InContact() bool {
	return (r.Follow.From != "" || r.Active()) && !r.Follow.Contact.IsZero() && !r.MaybeElapsed(r.Follow.Contact, r.Deadtime()+r.Keepalive())
}

// beatLately reports whether a beat has arrived within one and a half keepalives.
func (r *Member) beatLately() bool {
	if r.Follow.From == "" {
		return false
	}
	return !r.MaybeElapsed(r.Follow.at, r.Keepalive()+r.Keepalive()/2)
}
