package coordinator

import "haven/cluster/internal/consensus"

// decideBorrowedVote takes the vote from a survivor that is configured without one, once all voters are back.
func (ad *admission) decideBorrowedVote() {
	c := ad.coordinator
	s := c.log.State
	for _, id := range s.Voters {
		node := s.NodeByID(id)
		borrowed := node != c.Self && s.HasBorrowedVote(node)
		if borrowed && len(c.proposed) == 0 && ad.leavesTwoInContact(id) {
			ad.proposeVoters(consensus.ToLearner, id, node, "it is configured without a vote")
		}
	}
}
