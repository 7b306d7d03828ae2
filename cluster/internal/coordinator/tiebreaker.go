package coordinator

import (
	"fmt"
	"slices"
)

// Two voters are worse than one: the loss of either costs the quorum, unless each may continue alone, and then a
// partition splits them. So under two_node = "tiebreaker" one of the last two holds the only vote, and the other
// follows as a learner. These are ordinary changes of raft's voters, so there is never more than one majority.

// needsTiebreaker reports whether one node should hold the only vote.
func (ad *admission) needsTiebreaker() bool {
	s := ad.coordinator.log.State
	return len(s.Voters) < 3 && s.UsesTiebreaker() && len(ad.healthyVoters()) < 3
}

// healthyVoters returns the configured voters that a majority could count on, whether or not they vote now.
func (ad *admission) healthyVoters() []string {
	c := ad.coordinator
	return slices.DeleteFunc(c.log.State.Config.Voters(), func(node string) bool { return !c.isHealthyVoter(node) })
}

// chooseTiebreaker returns the node that should hold the tie-breaking vote, or "" if none can. It is the one that
// owns the most groups, because only its groups survive a partition. A tie goes to the coordinator, so that the
// vote does not move without need.
func (ad *admission) chooseTiebreaker() string {
	c := ad.coordinator
	s := c.log.State
	owned := map[string]int{}
	for _, g := range s.Groups {
		owned[g.Owner]++
	}

	best := ""
	for _, node := range ad.healthyVoters() {
		if s.Config.IsWitness(node) {
			continue // it cannot lead
		}
		winsTie := node == c.Self && owned[node] == owned[best]
		if best == "" || owned[node] > owned[best] || winsTie {
			best = node
		}
	}
	return best
}

// decideTiebreaker reduces two voters to one. The vote moves in three steps: the chosen node is promoted
// (mayPromote), the coordinator hands over to it, and it demotes the other.
func (ad *admission) decideTiebreaker() {
	c := ad.coordinator
	s := c.log.State
	if len(s.Voters) != 2 || !ad.needsTiebreaker() {
		return
	}
	if c.Leaving || c.lead.Resigned || len(c.proposed) > 0 || s.Pending != nil {
		return
	}
	// A voter that is not heard is not waited for: until this step is done, the loss of either node costs the quorum.
	isJoining := func(node string) bool { return c.presenceOf(node) == Awaited && c.consensus.Hears(node) }
	if slices.ContainsFunc(s.Config.Voters(), isJoining) {
		c.WakeIn(c.consensus.Keepalive())
		return
	}

	other := s.OtherVoter(c.Self)
	switch ad.chooseTiebreaker() {
	case c.Self:
		ad.demote(other, fmt.Sprintf("%s holds the tiebreaker vote until three voters are online", c.Self))
	case other:
		if c.peers[other].applied < c.log.Applied {
			c.WakeIn(c.consensus.Keepalive() / 4) // it must know of its vote to campaign
			return
		}
		c.consensus.SendLeave()
	}
}

// nodeVotesFirst reports whether a witness has to wait for its vote, because it would be the second voter while a
// node could be. The loss of the witness would then stop the groups, although both nodes are healthy.
func (ad *admission) nodeVotesFirst(witness string) bool {
	c := ad.coordinator
	s := c.log.State
	if len(s.Voters) != 1 || !s.UsesTiebreaker() || !s.Config.IsWitness(witness) {
		return false
	}
	isOtherNode := func(node string) bool { return node != c.Self && !s.Config.IsWitness(node) }
	return slices.ContainsFunc(ad.healthyVoters(), isOtherNode)
}

// waitsToLeave reports whether a node that is ready to leave would take the quorum with it, because the third voter is
// offline. That one loses its vote first (demotionDelay). The node is then one of two voters, and can give up its own.
func (ad *admission) waitsToLeave(node string) bool {
	c := ad.coordinator
	s := c.log.State
	if len(s.Voters) != 3 || !c.IsLeaving(node) || !s.UsesTiebreaker() || s.Pending != nil {
		return false
	}
	stillVotes := s.Node(node).Joined && s.IsVoter(s.Node(node).RaftID)
	stays := func(n string) bool { return c.presenceOf(n) == Present && !s.Config.IsWitness(n) }
	voters := s.RemainingVoters()
	return stillVotes && ad.runsNothing(node) && slices.ContainsFunc(voters, stays) && slices.ContainsFunc(voters, ad.isOffline)
}

// isOffline reports whether a voter is silent, or has shut down more than deadtime ago. So a shutdown of the whole
// cluster at once changes no votes.
func (ad *admission) isOffline(node string) bool {
	c := ad.coordinator
	if c.presenceOf(node) == Silent {
		return true
	}
	since := ad.offline[node]
	return c.isOut(node) && !since.IsZero() && c.SurelyElapsed(since, c.consensus.Deadtime())
}
