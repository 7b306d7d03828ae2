package state

import "cmp"

// CompareRecovery compares a lineage of the same cluster with that of s. The result is positive if that
// one has the later recovery, and negative if s has. s may be nil.
func (s *State) CompareRecovery(origin string, recovered int64) int {
	if s == nil || origin == "" || origin != s.Origin() {
		return 0
	}
	return cmp.Compare(recovered, s.Recovered)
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
