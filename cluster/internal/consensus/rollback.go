package consensus

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// raft assumes that a store never loses what it has acknowledged, but a restored backup or snapshot of a machine does.
// So every message names the newest entry that its sender has applied, and a log without that entry is not elected.

// appliedMark is the newest entry that any node is known to have applied, and when that was
// last heard.
type appliedMark struct {
	api.Position
	heard clock.Instant
	node  string // the node that has reported the position
}

// observeApplied records the applied position of a message's sender. A witness's position is kept apart, since a
// witness may lie.
func (e *election) observeApplied(msg *protocol.Message) {
	m := e.member
	if w := e.witnessApplied.node; w != "" && !m.HasNode(w) {
		// A false claim must end with the witness's removal, which is a newer decision than any that the witness knew.
		e.witnessApplied = appliedMark{}
	}
	mark := &e.knownApplied
	if m.HasNode(msg.From) && m.IsWitness(msg.From) {
		mark = &e.witnessApplied
	}
	if m.Log == nil || msg.Lineage != m.identity.Lineage || msg.Applied.Before(mark.Position) {
		return
	}
	// A node that is configured without a vote is never elected, so it must not prolong the wait.
	n, configured := m.Config().Node(msg.From)
	if configured && n.Votes == 0 && msg.Applied == mark.Position {
		return
	}
	*mark = appliedMark{Position: msg.Applied, heard: m.Now, node: msg.From}
}

// marksAfter returns the known decisions that lie beyond a position. A witness's claim counts only while the
// witness is needed. If the claim is true, the witness hands its log over anyway.
func (e *election) marksAfter(position api.Position) []appliedMark {
	var marks []appliedMark
	if position.Before(e.knownApplied.Position) {
		marks = append(marks, e.knownApplied)
	}
	if position.Before(e.witnessApplied.Position) && e.member.needsWitness() {
		marks = append(marks, e.witnessApplied)
	}
	return marks
}

// AppliedAllKnown reports whether this node has applied every entry that any node is known to have applied.
func (m *Member) AppliedAllKnown() bool {
	return len(m.election.marksAfter(m.Log.appliedPosition())) == 0
}

// missesDecisions reports whether something has been decided that is not stored here.
func (e *election) missesDecisions() bool { return len(e.marksAfter(e.member.Log.end())) > 0 }

// unelectable reports whether a log that ends at end is missing a known decision. If the nodes
// that have the decision and can be elected stay away for initdead, the others continue without that decision.
func (e *election) unelectable(end api.Position) bool {
	m := e.member
	isAwaited := func(mark appliedMark) bool { return !m.SurelyElapsed(mark.heard, m.Initdead()) }
	return slices.ContainsFunc(e.marksAfter(end), isAwaited)
}
