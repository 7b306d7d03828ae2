package consensus

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
)

// Lineage returns the id of this node's lineage, or "" if it has none.
func (m *Member) Lineage() string { return m.identity.Lineage }

// isSibling reports whether the sender's lineage and this node's are different forks of a
// common ancestor.
func (hl *healer) isSibling(msg *protocol.Message) bool {
	m := hl.member
	s, l := m.Log.State, msg.Hello
	if msg.Lineage == m.identity.Lineage || l.Descendant || slices.Contains(s.Ancestors, msg.Lineage) {
		return false // one descends from the other
	}
	return m.identity.Parent != "" && msg.Parent == m.identity.Parent || l.Origin != "" && l.Origin == s.Origin()
}

// superseded returns lineage if it was given up for this log, or "". l may be nil.
func (l *Log) superseded(lineage string) string {
	if l == nil || lineage == "" || !slices.Contains(l.State.Superseded, lineage) {
		return ""
	}
	return lineage
}

// noteFork logs that this node forks the lineage s, and puts the same notice into its history.
func (m *Member) noteFork(s *state.State, text string) {
	n := api.Notice{Timestamp: m.Now.Wall, Level: api.LevelWarn, Kind: api.NoticeForked, Node: m.Self, Text: text}
	m.Emit(protocol.Note{n})
	s.AppendHistory(n)
}

// Pristine reports whether the log has only its first state. l may be nil.
func (l *Log) Pristine() bool { return l != nil && l.Last() == 1 && l.snapshotIndex == 1 }

// hasNoDecisions reports whether this lineage cannot have any decisions: every known node of it
// has only the first state, and there is no coordinator. An abandoned formation leaves such
// a lineage.
func (hl *healer) hasNoDecisions() bool {
	m := hl.member
	if !m.Log.Pristine() || m.Active() || m.Follow.From != "" {
		return false
	}
	for _, f := range m.discovery.hellos {
		if f.Lineage == m.identity.Lineage && f.Hello.Index > 1 {
			return false
		}
	}
	return true
}
