package api

// A store can be rolled back: by a restored backup, a snapshot of a virtual machine, or a
// disk that loses acknowledged writes. Its node could then vote for a candidate that lacks
// committed entries. To prevent that, every message carries its sender's applied position. A
// majority has stored that entry, so any legitimate winner has it too.

// Position identifies an entry in a lineage's log. Raft compares logs by their last
// positions.
type Position struct {
	Term  uint64 `json:"t"`
	Index uint64 `json:"i"`
}

func (p Position) Before(q Position) bool {
	return p.Term < q.Term || p.Term == q.Term && p.Index < q.Index
}
