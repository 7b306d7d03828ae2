package state

import (
	"slices"

	"haven/cluster/api"
	"haven/config"
)

// VoterChange gives a raft id a new role. If neither Voter nor Learner is set, the id is removed.
type VoterChange struct {
	ID      uint64
	Node    string // the node that has this id; empty if the entry does not say
	Voter   bool
	Learner bool
}

// ApplyVoterChange is Apply for an entry that changes raft's configuration.
func (s *State) ApplyVoterChange(index uint64, change VoterChange) {
	before := len(s.Voters)
	s.Voters = withID(s.Voters, change.ID, change.Voter)
	s.Learners = withID(s.Learners, change.ID, change.Learner)
	if before > 2 && len(s.Voters) == 2 {
		s.PairIndex = index
	}
	s.NextID = max(s.NextID, change.ID+1)
	if change.Node == "" {
		return
	}

	n := s.ensureNode(change.Node)
	switch {
	case change.Voter || change.Learner:
		n.RaftID = change.ID
	case n.RaftID == change.ID:
		n.RaftID = 0
		n.Forgotten = false
	}
}

// withID returns a sorted copy of ids that contains id exactly if included is set.
func withID(ids []uint64, id uint64, included bool) []uint64 {
	ids = slices.DeleteFunc(slices.Clone(ids), func(other uint64) bool { return other == id })
	if included {
		ids = append(ids, id)
	}
	return slices.Sorted(slices.Values(ids))
}

// NodeByID returns the name of the node that has the raft id, or "".
func (s *State) NodeByID(id uint64) string {
	for name, n := range s.Nodes {
		if n.RaftID == id && id != 0 {
			return name
		}
	}
	return ""
}

// IsVoter reports whether the raft id has a vote.
func (s *State) IsVoter(id uint64) bool { return id != 0 && slices.Contains(s.Voters, id) }

// OnlyVoters reports whether every voter is one of the two given nodes.
func (s *State) OnlyVoters(one, other string) bool {
	return !slices.ContainsFunc(s.Voters, func(id uint64) bool {
		n := s.NodeByID(id)
		return n != one && n != other
	})
}

// IsLosingVote reports whether a node is about to lose its vote, and so should not be the coordinator.
func (s *State) IsLosingVote(node string) bool {
	ns := s.Nodes[node]
	return ns != nil && (ns.Retired != nil || s.HasBorrowedVote(node))
}

// HasBorrowedVote reports whether a node that is configured without a vote is still a voter, as after a recovery,
// although all configured voters can vote again.
func (s *State) HasBorrowedVote(node string) bool {
	n, configured := s.Config.Node(node)
	if !configured || n.Votes != 0 {
		return false
	}
	lacksVote := func(voter string) bool { return !s.IsVoter(s.Node(voter).RaftID) }
	return !lacksVote(node) && !slices.ContainsFunc(s.Config.Voters(), lacksVote)
}

// OfflineRecord says that the voter Node is offline, or that Node answers and has applied the entry Applied.
type OfflineRecord struct {
	Node    string `json:"n,omitempty"`
	Offline bool   `json:"o,omitempty"`
	Applied uint64 `json:"a,omitempty"`
}

func (r *OfflineRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	ns := s.Nodes[r.Node]
	if ns == nil {
		return api.Notice{}, false
	}
	if r.Offline {
		ns.Offline = true
		return api.Notice{}, true
	}
	if r.Applied >= ns.AbsenceEnded {
		ns.AbsenceEnded = 0
	}
	s.endAbsence(at.index, r.Node)
	return api.Notice{}, true
}

// endAbsence records that a node answers. If the node was an absent voter, the owners of groups get AbsenceEnded,
// because an owner may be cut off before learning of the return.
func (s *State) endAbsence(index uint64, node string) {
	for name, other := range s.Nodes {
		if other.Offline || !slices.Contains(s.AbsentVoters(name), node) {
			continue
		}
		if slices.ContainsFunc(s.OrderedGroups(), func(g *Group) bool { return g.MayRunOn(name) }) {
			other.AbsenceEnded = index
		}
	}
	s.Nodes[node].Offline = false
}

// MayKeepWithoutQuorum reports whether a node that is cut off from the majority may still run a group, in the belief
// that its lease is waived, that the group has no other node, or that a voter is absent (AbsentVoters). If the node is a
// voter, a majority without the node exists only if the node has missed the end of the absence.
func (s *State) MayKeepWithoutQuorum(g *Group, node string) bool {
	ns := s.Node(node)
	countsOneAbsent := ns.AbsenceEnded > 0 || !s.IsVoter(ns.RaftID) && len(s.AbsentVoters(node)) > 0
	stopsAnyway := g.Spec.Requires != config.RequiresNothing || g.Spec.RisksTwoPrimaries() || WatchdogFenced(&s.Config, node)
	return ns.Waiver.MayBeInForce() || g.Spec.HasNoRival() || countsOneAbsent && !stopsAnyway && !s.Config.RunsOnce(&g.Spec)
}

// AbsentVoters returns the voters other than owner that have shut down, were fenced, or have been offline for a while,
// and have not answered since. The result is nil for a pair, and if the remaining voters could lose one more and still
// have quorum.
//
// While a voter is absent, an owner that loses quorum keeps the groups that require nothing. The other nodes have no
// majority without the owner, so a stop would only cause an outage. This reasoning fails if an absent voter returns
// unseen by the owner, or if the owner has no vote and is isolated. The owner cannot distinguish either case from the
// loss of another voter.
func (s *State) AbsentVoters(owner string) (absent []string) {
	configured, present := 0, 0
	for _, n := range s.Config.Nodes {
		if n.Votes == 0 {
			continue
		}
		configured++
		ns := s.Node(n.Name)
		awaitsVote := !ns.Joined && !s.IsVoter(ns.RaftID)
		if n.Name != owner && (ns.Offline || awaitsVote) {
			absent = append(absent, n.Name)
		} else if s.IsVoter(ns.RaftID) {
			present++
		}
	}
	hasSpareVoter := present > len(s.Voters)/2+1
	if configured < 3 || hasSpareVoter {
		return nil
	}
	return absent
}

// AwaitedAfterBoot returns the nodes that a group must not start without, because the sole voter has booted alone
// (Node.Unconfirmed). Quorum proves nothing then, because another node may have continued while the sole voter was off.
//
// A group that requires nothing accepts that risk, except under boot_alone = "fence". With that setting the peer
// continues without an operator, and is about to be fenced anyway.
func (s *State) AwaitedAfterBoot(g *Group) (nodes []string) {
	if g.Spec.Requires == config.RequiresNothing && !fencesAtBoot(&s.Config) {
		return nil
	}
	return s.UnconfirmedNodes()
}

// fencesAtBoot reports whether one of a pair that boots alone fences its peer, and so continues without an operator.
func fencesAtBoot(c *config.Cluster) bool {
	return c.BootAlone == config.BootFence && c.UsesTwoNodeFencing()
}

// UnconfirmedNodes returns the configured nodes that are Node.Unconfirmed.
func (s *State) UnconfirmedNodes() (nodes []string) {
	for _, n := range s.Config.Nodes {
		if s.Node(n.Name).Unconfirmed {
			nodes = append(nodes, n.Name)
		}
	}
	return nodes
}

// ConfirmedByJoin returns the unconfirmed nodes that the sole voter no longer waits for once member has joined.
//
// Usually one join confirms all nodes, because a node continues alone only after an operator has confirmed that the
// others are off. But a peer that fences at boot needs no operator, and may have continued unseen by a member that is
// being removed. Such a peer is confirmed only by its own join.
func (s *State) ConfirmedByJoin(member string) []string {
	mayHaveContinued := func(node string) bool {
		return node != member && fencesAtBoot(&s.Config) && slices.Contains(s.Config.Voters(), node)
	}
	return slices.DeleteFunc(s.UnconfirmedNodes(), mayHaveContinued)
}

// updateUnconfirmed marks the other nodes when the sole voter has booted alone, and clears marks when another member
// joins.
func (s *State) updateUnconfirmed(r *JoinRecord) {
	if r.BootedAlone {
		for name, ns := range s.Nodes {
			ns.Unconfirmed = name != r.Node && !s.Config.IsWitness(name)
		}
		return
	}
	isSoleVoter := len(s.Voters) == 1 && s.IsVoter(s.Node(r.Node).RaftID)
	if isSoleVoter {
		return
	}
	for _, name := range s.ConfirmedByJoin(r.Node) {
		s.Nodes[name].Unconfirmed = false
	}
}
