package consensus

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
)

// ownID is this node's raft id or, between two logs, the one that it had last. It is 0 on a new machine.
func (r *Member) ownID() uint64 {
	if r.ID.Lineage != "" {
		return r.ID.RaftID
	}
	return r.formerID
}

// isRelated reports whether a message comes from this cluster. Another one gives the same raft ids.
func isRelated(s *state.State, m *protocol.Message) bool {
	known := func(lineage string) bool { return lineage == s.Lineage || slices.Contains(s.Ancestors, lineage) }
	return known(m.Lineage) || known(m.Parent) || m.Hello != nil && m.Hello.Origin == s.Origin()
}

// answersPredecessor answers a message from a machine that has been replaced, and reports whether it is one.
func (rm *removal) answersPredecessor(m *protocol.Message) bool {
	r := rm.replica
	s := r.Known()
	if s == nil || m.ID == 0 || s.Nodes[m.From] == nil {
		return false
	}
	below := s.Nodes[m.From].Predecessor.Below
	if m.ID >= below || !isRelated(s, m) {
		return false
	}
	if rm.returned != m.Boot {
		rm.returned = m.Boot
		r.NotePeer(api.LevelWarn, api.NoticeConfiguration, m.From,
			"the machine that was %s before it was replaced is back: it is ignored, and told to end; switch it off", m.From)
	}
	if m.Removal == nil {
		r.Send(m.From, protocol.Message{ToBoot: m.Boot, Removal: &protocol.Removal{Origin: s.Origin(), Below: below, Recovered: s.Recovered}})
	}
	return true
}
