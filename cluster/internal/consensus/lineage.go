package consensus

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
)

// Lineage returns the id of this node's lineage, or "" if it has none.
func (r *Member) Lineage() string { return r.ID.Lineage }

// sibling reports whether the sender's lineage and this node's are different forks of a
// common ancestor.
func (hl *healer) sibling(m *protocol.Message) bool {
	r := hl.replica
	s, l := r.Log.State, m.Hello
	if m.Lineage == r.ID.Lineage || l.Descendant || slices.Contains(s.Ancestors, m.Lineage) {
		return false // one descends from the other
	}
	return r.ID.Parent != "" && m.Parent == r.ID.Parent || l.Origin != "" && l.Origin == s.Origin()
}

// superseded returns lineage if it was given up for this log, or "". l may be nil.
func (l *Log) superseded(lineage string) string {
	if l == nil || lineage == "" || !slices.Contains(l.State.Superseded, lineage) {
		return ""
	}
	return lineage
}

// noteFork logs that this node forks the lineage s, and puts the same notice into its history.
func (r *Member) noteFork(s *state.State, text string) {
	n := api.Notice{Timestamp: r.Now.Wall, Level: api.LevelWarn, Kind: api.NoticeForked, Node: r.Self, Text: text}
	r.Emit(protocol.Note{n})
	s.AppendHistory(n)
}

// Pristine reports whether the log has only its first state. l may be nil.
func (l *Log) Pristine() bool { return l != nil && l.Last() == 1 && l.snapshotIndex == 1 }

// undecided reports whether this lineage cannot have any decisions: every known node of it
// has only the first state, and there is no coordinator. An abandoned formation leaves such
// a lineage.
func (hl *healer) undecided() bool {
	r := hl.replica
	if !r.Log.Pristine() || r.Active() || r.Follow.From != "" {
		return false
	}
	for _, f := range r.Discovery.Hellos {
		if f.Lineage == r.ID.Lineage && f.Hello.Index > 1 {
			return false
		}
	}
	return true
}
