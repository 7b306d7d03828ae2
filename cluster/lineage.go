package cluster

import "slices"

// sibling reports whether a Hello comes from a history that was forked from the
// same one as this node's, or from what has become of one.
func (r *replica) sibling(m *Message) bool {
	s, l := r.log.state, m.Hello
	if m.Lineage == r.id.Lineage || l.Heir || slices.Contains(s.Past, m.Lineage) {
		return false // the one comes from the other
	}
	return r.id.Parent != "" && m.Parent == r.id.Parent || l.Origin != "" && l.Origin == s.origin()
}

// origin is the lineage that this one comes from in the end: every fork keeps it.
func (s *state) origin() string {
	if len(s.Past) > 0 {
		return s.Past[0]
	}
	return s.Lineage
}

// pastKept is how many lineages a state remembers to have come from.
const pastKept = 20

// descend begins a new lineage.
func (s *state) descend(lineage string) {
	s.Past = append(slices.Clone(s.Past), s.Lineage)
	if len(s.Past) > pastKept {
		s.Past = slices.Delete(s.Past, 1, 2)
	}
	s.Parent, s.Lineage, s.Forks = s.Lineage, lineage, s.Forks+1
}

// outlived is the lineage if it was given up for this node's; else it is empty.
func (l *raftLog) outlived(lineage string) string {
	if l == nil || lineage == "" || !slices.Contains(l.state.Outlived, lineage) {
		return ""
	}
	return lineage
}

// forkWall is when this lineage began, for telling which orders are its own.
func (s *state) forkWall() int64 {
	for _, n := range slices.Backward(s.History) {
		if n.Kind == "forked" {
			return n.Wall
		}
	}
	return 0
}

// outlive remembers that a lineage is over: a store that still has it is an old one.
func (s *state) outlive(lineage string) {
	if lineage != "" && !slices.Contains(s.Outlived, lineage) {
		s.Outlived = append(s.Outlived[max(0, len(s.Outlived)-lineagesKept+1):len(s.Outlived):len(s.Outlived)], lineage)
	}
}

// pristine reports whether nothing has been decided in this lineage yet as far
// as this node knows.
func (l *raftLog) pristine() bool { return l != nil && l.last() == 1 && l.snapped == 1 }

// undecided reports whether nothing can have been decided in this lineage: this node
// and those it has heard of it have just its first state, and no coordinator. That is
// what is left of a first formation which others have gone on without since.
func (r *replica) undecided() bool {
	if !r.log.pristine() || r.active() || r.follow.from != "" {
		return false
	}
	for _, f := range r.hellos {
		if f.lineage == r.id.Lineage && f.hello.Index > 1 {
			return false
		}
	}
	return true
}
