package state

import "slices"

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
