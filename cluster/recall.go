package cluster

// A store can go back in time: it comes back from a backup or with the snapshot of a
// virtual machine, or its disk has lost what it had acknowledged. Its node does not know
// what it has confirmed, and would vote for somebody who lacks it. The others know: every
// message says how far its sender has applied the log. A majority has stored that, so who
// can be elected has it too, unless a node has forgotten something.

// Position is the place of an entry in a lineage's log. Raft compares logs by that of their ends.
type Position struct {
	Term  uint64 `json:"t"`
	Index uint64 `json:"i"`
}

func (p Position) before(q Position) bool {
	return p.Term < q.Term || p.Term == q.Term && p.Index < q.Index
}

// decision is the newest entry that somebody is known to have applied, as last heard.
type decision struct {
	Position
	heard Instant
}

// recall takes what a message says about the log.
func (r *replica) recall(m *Message) {
	if r.log != nil && m.Lineage == r.id.Lineage && !m.Applied.before(r.knownApplied.Position) {
		r.knownApplied = decision{m.Applied, r.now}
	}
}

// lacksDecisions reports whether something has been decided that is not stored here.
func (r *replica) lacksDecisions() bool { return r.log.end().before(r.knownApplied.Position) }

// unelectable reports whether a node whose log ends there must not be elected: it lacks
// something that is decided. Where those that know it are gone for good, the others go on
// without it, after initdead.
func (r *replica) unelectable(end Position) bool {
	return end.before(r.knownApplied.Position) && !r.surelyElapsed(r.knownApplied.heard, r.conf().Initdead)
}

// end is the place of the newest entry that is stored here.
func (l *raftLog) end() Position { return l.position(l.last()) }

// newest is that of the newest one that is applied.
func (l *raftLog) newest() Position { return l.position(l.applied) }

func (l *raftLog) position(index uint64) Position {
	term, _ := l.mem.Term(index) // of an empty log it is 0
	return Position{term, index}
}
