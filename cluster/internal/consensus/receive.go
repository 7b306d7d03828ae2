package consensus

import (
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// Receive checks a message from another node, and handles it if it concerns consensus. It returns the
// message if the caller has to act on it, and otherwise nil. That is a Heartbeat that must be answered, an
// Answer, an Echo, a Forward, a Refusal or a View. late means that it is a duplicate, or was overtaken.
//
// Messages of another lineage never reach raft or the coordinator: two lineages can agree in term and
// index and still say different things.
func (r *Member) Receive(m *protocol.Message) (forCaller *protocol.Message, late bool) {
	m = r.trustedPart(m)
	if m == nil {
		return nil, false
	}
	ok, late := r.Admit(m)
	if !ok {
		return nil, false
	}

	handled := r.receiveFromAnyLineage(m)
	if !late {
		r.LearnTiming(m)
	}
	if handled {
		return nil, late
	}
	if m.Refusal != nil && (m.Lineage == r.ID.Lineage || m.Refusal.Result.Recovered) {
		return m, late
	}

	if r.Log == nil || m.Lineage != r.ID.Lineage {
		if !late { // a recording, if replayed, would make a dead node seem about to join
			r.Discovery.AnswerOutsider(m)
		}
		return nil, late
	}
	if !late {
		r.HeardInLineage[m.From] = r.Now
		r.ServingTimes.NoteTogether(m)
		r.Discovery.Forget(m.From)
	}
	if r.receiveInLineage(m, late) {
		return nil, late
	}
	return m, late
}

// trustedPart returns as much of a message as its sender is entitled to say to this node, or nil.
func (r *Member) trustedPart(m *protocol.Message) *protocol.Message {
	if m.To != "" && m.To != r.Self {
		return nil
	}
	if r.Removed() {
		return nil
	}
	if r.Removal.Answers(m) {
		return nil
	}
	if r.IsWitness(m.From) {
		return r.FromWitness(m)
	}
	if m.Untrusted {
		return nil // a node has had that witness's name since the message arrived
	}
	return m
}

// receiveFromAnyLineage handles the kinds of messages that cross lineages, and reports whether m is one.
func (r *Member) receiveFromAnyLineage(m *protocol.Message) bool {
	switch {
	case m.Hello != nil:
		r.Discovery.HelloFrom(m)
	case m.Form != nil:
		r.Formation.FormFrom(m)
	case m.Welcome != nil:
		r.Discovery.WelcomeFrom(m)
	case m.Introduction != nil:
		r.Roster.IntroducedBy(m)
	case m.Removal != nil:
		if r.Removal.Accept(m) {
			r.Observer.Removed()
		}
	default:
		return false
	}
	return true
}

// receiveInLineage handles the kinds of messages that count only within a lineage. It reports whether
// nothing is left to do for m.
func (r *Member) receiveInLineage(m *protocol.Message, late bool) bool {
	switch {
	case m.Handover != nil:
		r.TakeHandover(m)
	case m.PublicState != nil:
		r.Briefed(m, late)
	case m.Raft != nil:
		r.Elect.StepRaft(m, late)
	case m.Heartbeat != nil:
		needsAnswer := r.BeatFrom(m, late)
		return !needsAnswer
	case m.Leave != nil:
		r.Elect.ByeFrom(m)
	default:
		return false
	}
	return true
}

// LastHeard returns when this daemon last heard a node, in any lineage, and whether it ever has.
func (r *Member) LastHeard(node string) (at clock.Instant, ever bool) {
	at, ever = r.Heard[node]
	return at, ever
}
