package state

import (
	"cmp"
	"slices"
)

// The methods in this file prepare the first snapshot of a new lineage: when a cluster is formed, when a node continues
// without its peer, and after the loss of a majority. No log entry can describe such a change, because no quorum exists
// to commit the entry. Call the methods only on a private copy of the state.

// FormWithout removes the vote of an absent node from a state that New has returned. The node later joins as a learner.
// off means that an operator has confirmed that the node is powered off.
func (s *State) FormWithout(node string, off bool) {
	ns := s.ensureNode(node)
	if s.IsVoter(ns.RaftID) {
		for _, g := range s.Groups {
			s.presumeWritten(1, g, node) // an empty store cannot tell which copy is newer
		}
	}
	s.Voters = withID(s.Voters, ns.RaftID, false)
	ns.RaftID = 0
	ns.EverJoined = off
}

// FormedWithout reports whether FormWithout has left the node out as confirmed off, and the node has not joined since.
func (s *State) FormedWithout(node string) bool {
	ns := s.Node(node)
	return ns.EverJoined && ns.Boot == ""
}

// ConfirmPeerOff records that the peer has been fenced, or confirmed to be off by an operator.
func (s *State) ConfirmPeerOff(peer string) {
	if ns := s.ensureNode(peer); ns.MayBeRunning(ns.Boot) {
		s.markOff(peer, ns)
	}
}

// RevokePeerOff makes the peer count as running again in the first state of a fork. Another Fork must follow.
func (s *State) RevokePeerOff(peer string) {
	ns := s.ensureNode(peer)
	ns.FencedBoot = ""
	ns.Joined = true
	s.Forks-- // the replaced fork has decided nothing, and must not help this lineage to win a heal
}

// EvictPeer leaves the peer out of the new lineage. A peer that returns gets a new raft id and must join again, which
// includes reporting its running groups.
func (s *State) EvictPeer(peer string) {
	ns := s.ensureNode(peer)
	ns.RaftID = 0
	ns.RunID = ""
}

// Fork begins a new lineage whose only voter is node, with the given raft id.
func (s *State) Fork(lineage, node string, id uint64) {
	s.Ancestors = append(slices.Clone(s.Ancestors), s.Lineage)
	if len(s.Ancestors) > maxAncestors {
		s.Ancestors = slices.Delete(s.Ancestors, 1, 2) // the first ancestor stays; see Origin
	}
	s.Parent = s.Lineage
	s.Lineage = lineage
	s.Forks++

	ns := s.ensureNode(node)
	ns.RaftID = id
	ns.Unconfirmed = false // the former sole voter may have been waiting for this node
	s.Voters = []uint64{id}
	s.Learners = nil
	s.PairIndex = 0
}

// Recovery is what a node knows when it continues after the permanent loss of a majority.
type Recovery struct {
	Node      string // the node that continues
	Index     uint64 // of the first snapshot of the new lineage
	Timestamp int64  // in Unix milliseconds
	SkipIDs   uint64 // how many raft ids the lost majority may have assigned

	Survives     func(node string) bool   // whether a node is up, and still has its store
	Boot         func(node string) string // the current boot id of a survivor
	ConfirmedOff func(node string) bool   // whether an operator has confirmed that a node is off

	// FoundStopped lists the groups that Node owns by its log, but that a restarted daemon has found stopped. The previous
	// daemon may have given them up for an entry that its disk could not store.
	FoundStopped []string
}

// Recover allows for the decisions that the lost majority may have made, and that no survivor has seen.
// Fork must follow.
func (s *State) Recover(r Recovery) {
	for _, g := range s.Groups {
		s.recoverGroup(g, r)
	}
	for name, ns := range s.Nodes {
		ns.RaftID = 0
		if name == r.Node {
			continue
		}
		// The lost majority may have admitted any node. So each node must join again, and report the groups that are
		// running.
		ns.Joined = ns.EverJoined
		ns.RunID = ""
		if r.ConfirmedOff(name) {
			s.markOff(name, ns)
		}
	}
	s.NextID += r.SkipIDs
	s.Recovered = max(r.Timestamp, s.Recovered+1)
}

// recoverGroup assumes that the group may have been granted to any node, and that a lost node may have
// written its data.
func (s *State) recoverGroup(g *Group, r Recovery) {
	if g.Owner != "" && r.Survives(g.Owner) {
		sameBoot := r.Boot(g.Owner) == s.Node(g.Owner).Boot
		keptRunning := g.SurvivesLeaseExpiry(s, g.Owner) && !slices.Contains(r.FoundStopped, g.Spec.Name)
		if sameBoot && (s.Frozen(g) || keptRunning) {
			return // the group has kept running on the owner
		}
		g.Last = g.Owner
		g.advanceOwnership(ownerForgotten)
		g.Index = r.Index
	}

	gone := slices.DeleteFunc(slices.Clone(g.Spec.Nodes), r.Survives)
	if len(gone) == 0 {
		return
	}
	for _, n := range gone {
		s.markMayHaveDiverged(g, n)
	}
	for _, n := range s.NewestCopies(g) {
		if !n.Exists() || r.Survives(n.Holder.Member()) {
			n.presume(r.Index, cmp.Or(g.Owner, gone[0]))
		}
	}
}

// AssumeStale adjusts the state of a node that has been off and now continues without the peer, and so may have missed
// the peer's decisions. Nodes that had left may be running anything by now. The groups that this node owned become
// unowned. Groups of other nodes keep running, but may not start a resource.
func (s *State) AssumeStale(node, peer string) {
	for _, g := range s.Groups {
		s.markMayHaveDiverged(g, peer)
		if g.Owner == node {
			g.Last = node
			g.SelfFencing = Revision{}
			g.advanceOwnership(ownerForgotten)
		}
	}
}
