package consensus

import (
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// raft assumes that a store never loses what it has acknowledged, but a restored backup or snapshot of a machine
// does. So every message names the newest entry that its sender has applied, and a log without it is not elected.

// appliedMark is the newest entry that any node is known to have applied, and when that was
// last heard.
type appliedMark struct {
	api.Position
	heard   clock.Instant
	witness string // who has said so, if that is a witness
}

// observeApplied records the applied position of a message's sender.
func (e *election) observeApplied(msg *protocol.Message) {
	m := e.member
	if w := e.knownApplied.witness; w != "" && !m.HasNode(w) {
		// A false claim must end with the witness's removal, which is a newer decision than any that it knew.
		e.knownApplied = appliedMark{}
	}
	if m.Log == nil || msg.Lineage != m.identity.Lineage || msg.Applied.Before(e.knownApplied.Position) {
		return
	}
	// A node that is configured without a vote is never elected, so it must not prolong the wait.
	n, configured := m.Config().Node(msg.From)
	if configured && n.Votes == 0 && msg.Applied == e.knownApplied.Position {
		return
	}
	e.knownApplied = appliedMark{Position: msg.Applied, heard: m.Now}
	if m.HasNode(msg.From) && m.IsWitness(msg.From) {
		e.knownApplied.witness = msg.From
	}
}

// AppliedAllKnown reports whether this node has applied every entry that any node is known to have applied.
func (m *Member) AppliedAllKnown() bool {
	return !m.Log.appliedPosition().Before(m.election.knownApplied.Position)
}

// missesDecisions reports whether something has been decided that is not stored here.
func (e *election) missesDecisions() bool { return e.member.Log.end().Before(e.knownApplied.Position) }

// unelectable reports whether a log that ends at end is missing a known decision. If the nodes
// that have it and can be elected stay away for initdead, the others continue without it.
func (e *election) unelectable(end api.Position) bool {
	return end.Before(e.knownApplied.Position) && !e.member.SurelyElapsed(e.knownApplied.heard, e.member.Initdead())
}
