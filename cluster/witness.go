package cluster

import (
	"fmt"
	"slices"
	"strings"

	"haven/config"
)

// A witness may be stolen, so it has no power over the nodes (docs/reference/security.md). It votes, answers beats, and
// keeps a sealed copy of the log (seal.go). It never leads, goes on alone, fences or takes an order.

// isWitness reports whether a name belongs to a witness. An unknown one is trusted no more than that.
func (r *replica) isWitness(name string) bool {
	if name == r.node && r.log.hasState() {
		return r.log.ofWitness()
	}
	for _, nodes := range [][]config.Node{r.roster.nodes(), r.roster.introducedNodes()} {
		if i := slices.IndexFunc(nodes, func(n config.Node) bool { return n.Name == name }); i >= 0 {
			return nodes[i].Witness
		}
	}
	old, removed := r.known().lastRemoval(name)
	return name != r.node && (!removed || old.Node.Witness)
}

// hasOtherNodeVoter reports whether a voter other than this one can be elected.
func (r *replica) hasOtherNodeVoter(node string) bool {
	s := r.log.state
	return slices.ContainsFunc(s.Voters, func(id uint64) bool { return s.nodeByID(id) != node && !r.isWitness(s.nodeByID(id)) })
}

// fromWitness returns the part of a witness's message that counts, or nil. It names what it copies, so a new
// kind or field is dropped until somebody adds it.
func (r *replica) fromWitness(m *Message) *Message {
	ids := m.Boot + m.Start + m.Lineage + m.Parent
	if ids != plainWord(ids) {
		return nil // they get into the log and the status
	}
	// Not its Timing: that would let it lengthen a node's lease.
	out := &Message{From: m.From, Boot: m.Boot, Start: m.Start, Count: m.Count, Lineage: m.Lineage, Parent: m.Parent, Applied: m.Applied, ID: m.ID}
	if m.ToBoot != "" && m.ToBoot != r.opts.Boot {
		return nil // it must not make this node take itself for a twin
	}
	switch {
	case m.Raft != nil && r.isResponse(m.Raft):
		out.Raft = m.Raft
	case m.Answer != nil:
		out.Answer = m.Answer.ofWitness()
		// The answer to a beat of the future would be a vote for the leader lease, and a sign of life, for ever.
		if max(m.Answer.Beat.Boot, m.Answer.Deaf.Boot) > r.now.Boot {
			out.Answer.Beat, out.Answer.Deaf = Instant{}, Instant{}
		}
	case m.Hello != nil:
		// Nothing that makes a node give up its log.
		h := m.Hello
		out.Hello = &Hello{Digest: h.Digest, Empty: h.Empty, Index: h.Index, Term: h.Term, StoreDelay: h.StoreDelay, Deserted: h.Deserted}
	case m.Form != nil && m.Form.Stored:
		out.Form = &Form{Lineage: m.Form.Lineage, Stored: true}
	case m.Handover != nil:
		out.Handover = m.Handover
	case m.Introduction != nil:
		if out.Introduction = r.roster.openIntroduction(m.Introduction); out.Introduction == nil {
			return nil
		}
	default:
		return nil
	}
	return out
}

// ofWitness returns what a witness may say in an answer: nothing about groups, fencing or lineages.
func (a *Answer) ofWitness() *Answer {
	file := FileStatus{State: FileState(plainWord(string(a.File.State))), Path: plainWord(a.File.Path),
		Reason: plainText(a.File.Reason), Refused: plainText(a.File.Refused), ByHand: a.File.ByHand}
	return &Answer{
		Term: a.Term, Beat: a.Beat, Deaf: a.Deaf, Sent: a.Sent, Applied: a.Applied, View: a.View, AppliedInMemory: a.AppliedInMemory, Busy: a.Busy,
		Kept: Kept{a.Kept.Briefed, a.Kept.Snapshot, plainWord(a.Kept.Key)}, Report: Report{Version: a.Version},
		Condition: Condition{Probed: a.Probed, Leaving: a.Leaving, Timing: a.Timing, File: file, NoAddress: plainText(a.NoAddress),
			Key:  KeyStatus{Changing: a.Key.Changing, File: KeyFileState(plainWord(string(a.Key.File)))},
			Disk: DiskState{Fault: plainText(a.Disk.Fault), Low: plainText(a.Disk.Low)}},
	}
}

// plainText cuts a witness's text short, and replaces whatever a terminal or a shell would act on.
func plainText(text string) string {
	return strings.Map(func(c rune) rune {
		if 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || strings.ContainsRune(" .,:/_-+=%@", c) {
			return c
		}
		return '_'
	}, text[:min(len(text), 300)])
}

// plainWord is plainText for a name or a path.
func plainWord(text string) string { return strings.ReplaceAll(plainText(text), " ", "_") }

// refuseOnWitness is the answer to every order that is given on a witness.
func (c *Core) refuseOnWitness() OrderResult {
	var nodes []string
	for _, n := range c.replica.conf().Nodes {
		if !n.Witness {
			nodes = append(nodes, n.Name)
		}
	}
	return *refuse(CodeNoPermission, "%s is a witness, which gives no orders and changes no configuration: run this command on %s",
		c.node, strings.Join(nodes, " or "))
}

// changesRole returns a member that the next configuration turns into a witness or back, or "". Its store and
// its key would not fit.
func (r *replica) changesRole(next *config.Cluster) string {
	for _, n := range next.Nodes {
		if r.roster.has(n.Name) && r.isWitness(n.Name) != n.Witness {
			return n.Name
		}
	}
	return ""
}

// deserted reports whether this witness is one of the last two voters, and a node in its place would go on
// alone now (takeOver).
func (r *replica) deserted() bool {
	l := r.log
	if !l.ofWitness() || len(l.state.Voters) != 2 || !l.state.isVoter(l.id) || l.state.PairIndex >= l.known() || r.elect.lacksDecisions() {
		return false
	}
	peer := l.state.otherVoter(r.node)
	if since, ever := r.heardInLineage[peer]; ever {
		return r.surelyElapsed(since, r.deadtime())
	}
	return !l.state.node(peer).In && r.surelyElapsed(r.started, r.deadtime()) // it has said goodbye
}

// otherVoter returns the other of two voters.
func (s *state) otherVoter(node string) string {
	if first := s.nodeByID(s.Voters[0]); first != node {
		return first
	}
	return s.nodeByID(s.Voters[1])
}

// standIn lets this node go on alone in the place of a deserted witness, once it has the witness's log. That is
// the third of three voters coming back after the other node was lost too. The log itself must allow it.
func (r *replica) standIn(m *Message) {
	l, h := r.log, m.Hello
	if !h.Deserted || !l.hasState() || l.ofWitness() || l.ready != nil || l.end() != h.end() || r.twins.mayBeDisplaced() {
		return
	}
	s, err := l.stateAtEnd(func(*state) bool { return true })
	if err != nil || len(s.Voters) != 2 || s.quorumConfig() == &s.Config || !s.isVoter(s.node(m.From).RaftID) {
		return
	}
	peer := s.otherVoter(m.From)
	since, ever := r.heard[peer]
	if !ever {
		since = r.started
	}
	if peer == r.node || !slices.Contains(s.Config.Voters(), r.node) || !r.surelyElapsed(since, r.deadtime()) {
		return
	}
	s.node(m.From).RaftID = 0
	r.forkFrom(s, peer, since, fmt.Sprintf("%s is lost, and the witness %s has passed on its log: this node goes on alone", peer, m.From))
}
