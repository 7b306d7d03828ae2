package consensus

import (
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// appliedMark is the newest entry that any node is known to have applied, and when that was
// last heard.
type appliedMark struct {
	api.Position
	heard   clock.Instant
	witness string // who has said so, if that is a witness
}

// observeApplied records the applied position of a message's sender.
func (e *election) observeApplied(m *protocol.Message) {
	r := e.replica
	if w := e.KnownApplied.witness; w != "" && !r.HasNode(w) {
		e.KnownApplied = appliedMark{} // a lie must end with the witness's removal, which is a newer decision than any it knew
	}
	if r.Log == nil || m.Lineage != r.ID.Lineage || m.Applied.Before(e.KnownApplied.Position) {
		return
	}
	// A node that is configured without a vote is never elected, so it must not prolong the wait.
	if n, configured := r.Config().Node(m.From); configured && n.Votes == 0 && m.Applied == e.KnownApplied.Position {
		return
	}
	e.KnownApplied = appliedMark{Position: m.Applied, heard: r.Now}
	if r.HasNode(m.From) && r.IsWitness(m.From) {
		e.KnownApplied.witness = m.From
	}
}

// AppliedAllKnown reports whether this node has applied every entry that any node is known to have applied.
func (r *Member) AppliedAllKnown() bool {
	return !r.Log.AppliedPosition().Before(r.Elect.KnownApplied.Position)
}

// LacksDecisions reports whether something has been decided that is not stored here.
func (e *election) LacksDecisions() bool { return e.replica.Log.end().Before(e.KnownApplied.Position) }

// unelectable reports whether a log that ends at end lacks a known decision. If the nodes
// that have it and can be elected stay away for initdead, the others go on without it.
func (e *election) unelectable(end api.Position) bool {
	return end.Before(e.KnownApplied.Position) && !e.replica.SurelyElapsed(e.KnownApplied.heard, e.replica.Initdead())
}

// end returns the position of the last stored entry.
func (l *Log) end() api.Position { return l.position(l.Last()) }

// AppliedPosition returns the position of the last applied entry.
func (l *Log) AppliedPosition() api.Position { return l.position(l.Applied) }

func (l *Log) position(index uint64) api.Position {
	term, _ := l.mem.Term(index) // 0 for an empty log
	return api.Position{term, index}
}
