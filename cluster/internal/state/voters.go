package state

import (
	"slices"
	"strings"

	"haven/config"
)

// VoterChange is a committed change of raft's configuration.
type VoterChange struct {
	ID       uint64   // the raft id that is added, promoted, demoted or removed
	Node     string   // the node that has this id; empty if the entry does not say
	Removed  bool     // the id is removed
	Voters   []uint64 // after the change
	Learners []uint64 // after the change
}

// ApplyVoterChange is Apply for an entry that changes raft's configuration.
func (s *State) ApplyVoterChange(index uint64, change VoterChange) {
	if len(s.Voters) > 2 && len(change.Voters) == 2 {
		s.PairIndex = index
	}
	switch {
	case len(change.Voters) > 1:
		s.AbsentPeer = ""
	case len(s.Voters) == 2:
		s.AbsentPeer = s.NodeByID(change.ID)
	}
	s.SetVoters(change.Voters, change.Learners)
	s.NextID = max(s.NextID, change.ID+1)
	if change.Node == "" {
		return
	}

	n := s.ensureNode(change.Node)
	switch {
	case !change.Removed:
		n.RaftID = change.ID
	case n.RaftID == change.ID:
		n.RaftID = 0
		n.Forgotten = false
	}
}

// SetVoters copies raft's configuration into the state, such as the one in the metadata of a snapshot.
func (s *State) SetVoters(voters, learners []uint64) {
	s.Voters = slices.Clone(voters)
	s.Learners = slices.Clone(learners)
	s.quorumCache = nil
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

// OtherVoter returns the other of two voters.
func (s *State) OtherVoter(node string) string {
	if first := s.NodeByID(s.Voters[0]); first != node {
		return first
	}
	return s.NodeByID(s.Voters[1])
}

// OnlyVoters reports whether there are no voters other than these two.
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

// HasBorrowedVote reports whether a node that is configured without a vote has one, as after a recovery,
// although all configured voters have theirs again.
func (s *State) HasBorrowedVote(node string) bool {
	n, configured := s.Config.Node(node)
	if !configured || n.Votes != 0 {
		return false
	}
	return s.IsVoter(s.Node(node).RaftID) && len(s.RemainingVoters()) == len(s.Config.Voters())
}

// Lost nodes lose their votes. A cluster of three or more can shrink to two voters, and the
// rules for two nodes then apply to them.

// QuorumConfig returns the configuration that decides about quorum: the one in force or, if only
// two voters remain, a copy in which only they vote.
func (s *State) QuorumConfig() *config.Cluster {
	if s.quorumCache != nil {
		return s.quorumCache
	}
	s.quorumCache = &s.Config
	remaining := s.RemainingVoters()
	if len(remaining) == 2 && len(s.Voters) <= 2 && len(s.Config.Voters()) > 2 {
		if p := s.Pair(remaining); p.Reason == "" {
			s.quorumCache = p.config
		}
	}
	return s.quorumCache
}

// RemainingVoters returns the configured voters that still vote, plus the peer of a sole
// voter.
func (s *State) RemainingVoters() []string {
	return slices.DeleteFunc(s.Config.Voters(), func(n string) bool {
		return !s.IsVoter(s.Node(n).RaftID) && (len(s.Voters) != 1 || n != s.AbsentPeer)
	})
}

// UsesTiebreaker reports whether one node gets the only vote when fewer than three voters are left.
func (s *State) UsesTiebreaker() bool {
	return s.Config.TwoNode == config.Tiebreaker && len(s.Config.Voters()) > 2
}

// Tiebreaker returns the node that holds the tie-breaking vote, or "".
func (s *State) Tiebreaker() string {
	if len(s.Voters) != 1 || !s.UsesTiebreaker() {
		return ""
	}
	return s.NodeByID(s.Voters[0])
}

// Pair is the configuration reduced to two voters.
type Pair struct {
	config *config.Cluster
	Reason string // why neither may continue without the other; empty if both may
}

// Pair checks whether two nodes of a larger cluster may act as a two-node cluster. That
// configuration must be valid, so groups that require quorum or fencing stay safe.
func (s *State) Pair(nodes []string) Pair {
	key := strings.Join(nodes, " ")
	p, known := s.pairCache[key]
	if !known {
		p.config, p.Reason = s.Config.Pair(nodes[0], nodes[1])
		if s.pairCache == nil {
			s.pairCache = map[string]Pair{}
		}
		s.pairCache[key] = p
	}
	return p
}
