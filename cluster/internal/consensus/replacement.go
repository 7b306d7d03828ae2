package consensus

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
)

// ownID is this node's raft id or, between two logs, the one that it had last. It is 0 on a new machine.
func (m *Member) ownID() uint64 {
	if m.identity.Lineage != "" {
		return m.identity.RaftID
	}
	return m.formerID
}

// isRelated reports whether a message comes from this cluster. Another one gives the same raft ids.
func isRelated(s *state.State, msg *protocol.Message) bool {
	known := func(lineage string) bool { return lineage == s.Lineage || slices.Contains(s.Ancestors, lineage) }
	return known(msg.Lineage) || known(msg.Parent) || msg.Hello != nil && msg.Hello.Origin == s.Origin()
}

// rejectPredecessor answers a message from a machine that has been replaced, and reports whether it is one.
func (rm *removal) rejectPredecessor(msg *protocol.Message) bool {
	m := rm.member
	s := m.KnownState()
	if s == nil || msg.ID == 0 || s.Nodes[msg.From] == nil {
		return false
	}
	below := s.Nodes[msg.From].Predecessor.Below
	if msg.ID >= below || !isRelated(s, msg) {
		return false
	}
	if rm.loggedBoot != msg.Boot {
		rm.loggedBoot = msg.Boot
		m.NotePeer(api.LevelWarn, api.NoticeConfiguration, msg.From,
			"the machine that was %s before it was replaced is back: it is ignored, and told to end; switch it off", msg.From)
	}
	if msg.Removal == nil {
		m.Send(msg.From, protocol.Message{ToBoot: msg.Boot, Removal: &protocol.Removal{Origin: s.Origin(), Below: below, Recovered: s.Recovered}})
	}
	return true
}
