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
func (m *Member) Receive(msg *protocol.Message) (forCaller *protocol.Message, late bool) {
	msg = m.trustedPart(msg)
	if msg == nil {
		return nil, false
	}
	ok, late := m.admit(msg)
	if !ok {
		return nil, false
	}

	handled := m.receiveFromAnyLineage(msg)
	if !late {
		m.learnTiming(msg)
	}
	if handled {
		return nil, late
	}
	if msg.Refusal != nil && (msg.Lineage == m.identity.Lineage || msg.Refusal.Result.Recovered) {
		return msg, late
	}

	if m.Log == nil || msg.Lineage != m.identity.Lineage {
		if !late { // a recording, if replayed, would make a dead node seem about to join
			m.discovery.answerOutsider(msg)
		}
		return nil, late
	}
	if !late {
		m.heardInLineage[msg.From] = m.Now
		m.servingTimes.noteTogether(msg)
		m.discovery.forget(msg.From)
	}
	if m.receiveInLineage(msg, late) {
		return nil, late
	}
	return msg, late
}

// trustedPart returns as much of a message as its sender is entitled to say to this node, or nil.
func (m *Member) trustedPart(msg *protocol.Message) *protocol.Message {
	if msg.To != "" && msg.To != m.Self {
		return nil
	}
	if m.Removed() {
		return nil
	}
	if m.removal.rejectRemoved(msg) {
		return nil
	}
	if m.IsWitness(msg.From) {
		return m.filterWitnessMessage(msg)
	}
	if msg.Untrusted {
		return nil // a node has had that witness's name since the message arrived
	}
	return msg
}

// receiveFromAnyLineage handles the kinds of messages that cross lineages, and reports whether msg is one.
func (m *Member) receiveFromAnyLineage(msg *protocol.Message) bool {
	switch {
	case msg.Hello != nil:
		m.discovery.handleHello(msg)
	case msg.Form != nil:
		m.formation.handleForm(msg)
	case msg.Welcome != nil:
		m.discovery.handleWelcome(msg)
	case msg.Introduction != nil:
		m.roster.handleIntroduction(msg)
	case msg.Removal != nil:
		if m.removal.accept(msg) {
			m.observer.Removed()
		}
	default:
		return false
	}
	return true
}

// receiveInLineage handles the kinds of messages that count only within a lineage. It reports whether
// nothing is left to do for msg.
func (m *Member) receiveInLineage(msg *protocol.Message, late bool) bool {
	switch {
	case msg.Handover != nil:
		m.handleHandover(msg)
	case msg.PublicState != nil:
		m.handlePublicState(msg, late)
	case msg.Raft != nil:
		m.election.stepRaft(msg, late)
	case msg.Heartbeat != nil:
		needsAnswer := m.handleHeartbeat(msg, late)
		return !needsAnswer
	case msg.Leave != nil:
		m.election.handleLeave(msg)
	default:
		return false
	}
	return true
}

// LastHeard returns when this daemon last heard a node, in any lineage, and whether it ever has.
func (m *Member) LastHeard(node string) (at clock.Instant, ever bool) {
	at, ever = m.heard[node]
	return at, ever
}
