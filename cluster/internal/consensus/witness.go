package consensus

import (
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// A witness may be stolen, so it has no power over the nodes (docs/reference/security.md). It votes, answers
// heartbeats, and keeps a sealed copy of the log (sealRaft). It never leads, continues alone, fences or takes a
// request.

// IsWitness reports whether a name belongs to a witness. An unknown name counts as a witness, so that it gets no more
// trust.
func (m *Member) IsWitness(name string) bool {
	if name == m.Self && m.Log.HasState() {
		return m.Log.OfWitness()
	}
	for _, nodes := range [][]config.Node{m.Nodes(), m.roster.introducedNodes()} {
		if i := slices.IndexFunc(nodes, func(n config.Node) bool { return n.Name == name }); i >= 0 {
			return nodes[i].Witness
		}
	}
	old, removed := m.KnownState().LastRemoval(name)
	return name != m.Self && (!removed || old.Node.Witness)
}

// HasOtherNodeVoter reports whether a voter other than node can be elected.
func (m *Member) HasOtherNodeVoter(node string) bool {
	s := m.Log.State
	return slices.ContainsFunc(s.Voters, func(id uint64) bool {
		voter := s.NodeByID(id)
		return voter != node && !m.IsWitness(voter)
	})
}

// filterWitnessMessage returns the part of a witness's message that counts, or nil. Only the listed kinds and fields
// are copied, so new ones are dropped by default.
func (m *Member) filterWitnessMessage(msg *protocol.Message) *protocol.Message {
	ids := msg.Boot + msg.RunID + msg.Lineage + msg.Parent
	if ids != protocol.SanitizeWord(ids) {
		return nil // these ids get into the log and the status
	}
	if msg.ToBoot != "" && msg.ToBoot != m.Options.Boot {
		return nil // a witness must not make this node take itself for a duplicate
	}

	// The Timing is left out: it would let a witness lengthen a node's lease.
	out := &protocol.Message{
		From:     msg.From,
		Boot:     msg.Boot,
		RunID:    msg.RunID,
		Count:    msg.Count,
		Supports: msg.Supports,
		Lineage:  msg.Lineage,
		Parent:   msg.Parent,
		Applied:  msg.Applied,
		ID:       msg.ID,
	}
	switch {
	case msg.Raft != nil && m.isResponse(msg.Raft):
		out.Raft = msg.Raft
	case msg.Answer != nil:
		out.Answer = msg.Answer.SanitizeWitness(msg.From)
		// The answer to a heartbeat of the future would be a vote for the leader lease, and a sign of life, for ever.
		if max(msg.Answer.Heartbeat.Boot, msg.Answer.NoMajority.Boot) > m.Now.Boot {
			out.Answer.Heartbeat = clock.Instant{}
			out.Answer.NoMajority = clock.Instant{}
		}
	case msg.Hello != nil:
		// The fields that can make a node give up its log are left out.
		h := msg.Hello
		out.Hello = &protocol.Hello{
			Digest:     h.Digest,
			Empty:      h.Empty,
			Index:      h.Index,
			Term:       h.Term,
			StoreDelay: h.StoreDelay,
			Extends:    h.Extends,
		}
	case msg.Form != nil && msg.Form.Stored:
		out.Form = &protocol.Form{Lineage: msg.Form.Lineage, Stored: true}
	case msg.Handover != nil:
		out.Handover = msg.Handover
	case msg.Introduction != nil:
		out.Introduction = m.roster.openIntroduction(msg.Introduction)
		if out.Introduction == nil {
			return nil
		}
	default:
		return nil
	}
	return out
}

// ChangesRole returns a member that the next configuration turns into a witness or back, or "". That member's store and
// key would not fit the new role.
func (m *Member) ChangesRole(next *config.Cluster) string {
	for _, n := range next.Nodes {
		if m.HasNode(n.Name) && m.IsWitness(n.Name) != n.Witness {
			return n.Name
		}
	}
	return ""
}

// needsWitness reports whether this node depends on a witness for a coordinator: this node has no coordinator, and the
// other voters that it hears are no majority. Otherwise nothing that a witness says may hold up a decision.
func (m *Member) needsWitness() bool {
	heardNode := func(voter string) bool { return m.Hears(voter) && !m.IsWitness(voter) }
	return !m.hasRecentHeartbeat() && !m.IsMajority(heardNode)
}

// witnessTermInterval is the shortest time between two elections that a witness causes without being needed.
const witnessTermInterval = time.Minute

// acceptWitnessTerm counts a witness's attempt to raise this node's term, and reports whether the attempt is allowed.
//
// A higher term deposes the coordinator, so
// a stolen witness could prevent every decision. But the term cannot be ignored for good: an honest witness that has
// voted for a candidate which then died follows no coordinator of an earlier term. A single election stops no group
// (leaseExtension).
func (e *election) acceptWitnessTerm() bool {
	m := e.member
	if m.needsWitness() {
		return true
	}
	if !e.witnessTerm.IsZero() && m.Now.Shortest(e.witnessTerm) < witnessTermInterval {
		return false
	}
	e.witnessTerm = m.Now
	return true
}

// maxTermJump is how far a witness may raise a node's term at once. A term that overflows would end all elections.
const maxTermJump = 1 << 20

// maxResponse is more than the bytes of any response. Decoded, a long message could take fifty times its size.
const maxResponse = 256

// isResponse reports whether a message of raft is a follower's or a voter's response.
func (m *Member) isResponse(raw []byte) bool {
	if m.Log == nil || len(raw) > maxResponse {
		return false
	}
	msg := new(pb.Message)
	if err := proto.Unmarshal(raw, msg); err != nil {
		return false
	}
	if msg.GetTerm() > m.Log.Term()+maxTermJump {
		return false
	}
	switch msg.GetType() {
	case pb.MsgAppResp:
		return msg.GetReject() || msg.GetIndex() <= m.Log.Last()
	case pb.MsgHeartbeatResp, pb.MsgVoteResp, pb.MsgPreVoteResp:
		return len(msg.GetContext()) == 0
	}
	return false
}
