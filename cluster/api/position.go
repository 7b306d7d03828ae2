package api

// Position identifies an entry in a lineage's log. Raft compares logs by their last positions.
//
// A store can be rolled back: by a restored backup, a snapshot of a virtual machine, or a disk that loses
// acknowledged writes. Its node could then vote for a candidate that is missing committed entries. To prevent
// that, every message carries its sender's applied position. A majority has stored that entry, so any legitimate
// winner has it too.
type Position struct {
	Term  uint64 `json:"t"`
	Index uint64 `json:"i"`
}

// Before reports whether a log that ends at p is less up to date than one that ends at q.
func (p Position) Before(q Position) bool {
	return p.Term < q.Term || p.Term == q.Term && p.Index < q.Index
}
