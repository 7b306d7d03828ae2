package consensus

import (
	"fmt"
	"slices"

	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// A witness may be stolen, so it has no power over the nodes (docs/reference/security.md). It votes, answers beats, and
// keeps a sealed copy of the log (seal.go). It never leads, goes on alone, fences or takes an order.

// IsWitness reports whether a name belongs to a witness. An unknown one is trusted no more than that.
func (r *Member) IsWitness(name string) bool {
	if name == r.Self && r.Log.HasState() {
		return r.Log.OfWitness()
	}
	for _, nodes := range [][]config.Node{r.Nodes(), r.Roster.IntroducedNodes()} {
		if i := slices.IndexFunc(nodes, func(n config.Node) bool { return n.Name == name }); i >= 0 {
			return nodes[i].Witness
		}
	}
	old, removed := r.Known().LastRemoval(name)
	return name != r.Self && (!removed || old.Node.Witness)
}

// HasOtherNodeVoter reports whether a voter other than this one can be elected.
func (r *Member) HasOtherNodeVoter(node string) bool {
	s := r.Log.State
	return slices.ContainsFunc(s.Voters, func(id uint64) bool { return s.NodeByID(id) != node && !r.IsWitness(s.NodeByID(id)) })
}

// FromWitness returns the part of a witness's message that counts, or nil. It names what it copies, so a new
// kind or field is dropped until somebody adds it.
func (r *Member) FromWitness(m *protocol.Message) *protocol.Message {
	ids := m.Boot + m.Start + m.Lineage + m.Parent
	if ids != protocol.SanitizeWord(ids) {
		return nil // they get into the log and the status
	}
	// Not its Timing: that would let it lengthen a node's lease.
	out := &protocol.Message{From: m.From, Boot: m.Boot, Start: m.Start, Count: m.Count, Lineage: m.Lineage, Parent: m.Parent, Applied: m.Applied, ID: m.ID}
	if m.ToBoot != "" && m.ToBoot != r.Options.Boot {
		return nil // it must not make this node take itself for a twin
	}
	switch {
	case m.Raft != nil && r.isResponse(m.Raft):
		out.Raft = m.Raft
	case m.Answer != nil:
		out.Answer = m.Answer.SanitizeWitness()
		// The answer to a beat of the future would be a vote for the leader lease, and a sign of life, for ever.
		if max(m.Answer.Heartbeat.Boot, m.Answer.Deaf.Boot) > r.Now.Boot {
			out.Answer.Heartbeat = clock.Instant{}
			out.Answer.Deaf = clock.Instant{}
		}
	case m.Hello != nil:
		// Nothing that makes a node give up its log.
		h := m.Hello
		out.Hello = &protocol.Hello{Digest: h.Digest, Empty: h.Empty, Index: h.Index, Term: h.Term, StoreDelay: h.StoreDelay, PeerLost: h.PeerLost}
	case m.Form != nil && m.Form.Stored:
		out.Form = &protocol.Form{Lineage: m.Form.Lineage, Stored: true}
	case m.Handover != nil:
		out.Handover = m.Handover
	case m.Introduction != nil:
		out.Introduction = r.Roster.openIntroduction(m.Introduction)
		if out.Introduction == nil {
			return nil
		}
	default:
		return nil
	}
	return out
}

// ChangesRole returns a member that the next configuration turns into a witness or back, or "". Its store and
// its key would not fit.
func (r *Member) ChangesRole(next *config.Cluster) string {
	for _, n := range next.Nodes {
		if r.HasNode(n.Name) && r.IsWitness(n.Name) != n.Witness {
			return n.Name
		}
	}
	return ""
}

// deserted reports whether this witness is one of the last two voters, and a node in its place would go on
// alone now (takeOver).
func (r *Member) deserted() bool {
	l := r.Log
	if !l.OfWitness() || len(l.State.Voters) != 2 || !l.State.IsVoter(l.ID) || l.State.PairIndex >= l.Known() || r.Elect.LacksDecisions() {
		return false
	}
	peer := l.State.OtherVoter(r.Self)
	if since, ever := r.HeardInLineage[peer]; ever {
		return r.SurelyElapsed(since, r.Deadtime())
	}
	return !l.State.Node(peer).Joined && r.SurelyElapsed(r.Started, r.Deadtime()) // it has said goodbye
}

// standIn lets this node go on alone in the place of a deserted witness, once it has the witness's log. That is
// the third of three voters coming back after the other node was lost too. The log itself must allow it.
func (r *Member) standIn(m *protocol.Message) {
	l, h := r.Log, m.Hello
	if !h.PeerLost || !l.HasState() || l.OfWitness() || l.Ready != nil || l.end() != h.End() || r.Twins.mayBeDisplaced() {
		return
	}
	s, err := l.StateAtEnd(func(*state.State) bool { return true })
	if err != nil || len(s.Voters) != 2 || s.QuorumConfig() == &s.Config || !s.IsVoter(s.Node(m.From).RaftID) {
		return
	}
	peer := s.OtherVoter(m.From)
	since, ever := r.Heard[peer]
	if !ever {
		since = r.Started
	}
	if peer == r.Self || !slices.Contains(s.Config.Voters(), r.Self) || !r.SurelyElapsed(since, r.Deadtime()) {
		return
	}
	s.RevokeRaftID(m.From)
	r.forkFrom(s, peer, since, fmt.Sprintf("%s is lost, and the witness %s has passed on its log: this node goes on alone", peer, m.From))
}
