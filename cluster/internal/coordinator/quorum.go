package coordinator

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/consensus"
	"haven/cluster/internal/state"
	"haven/config"
)

// offlineAfter returns how long a voter has to be silent before being recorded as offline.
//
// Until the record exists, the loss of a second voter stops the groups. So the delay is short, and only outlasts a
// single event that disconnects several members in turn, such as the failure of a switch. However, a group that keeps
// running because of the record runs twice if the voter returns on the other side of a partition. If such a group has
// data, the cluster waits until a return has become less likely.
func offlineAfter(s *state.State) time.Duration {
	mayDiverge := func(g *state.Group) bool { return g.Spec.Requires == config.RequiresNothing && g.HasData() }
	if slices.ContainsFunc(s.OrderedGroups(), mayDiverge) {
		return time.Minute
	}
	return 5 * time.Second
}

// decideOffline records that a voter has been silent for offlineAfter. The absence goes into the log because an owner
// must know the absent voters before losing quorum (state.AbsentVoters). The record waits until no other proposal is
// pending, so as not to delay a failover on slow disks.
func (ad *admission) decideOffline(node string) {
	c := ad.coordinator
	ns := c.log.State.Node(node)
	if ns.Offline || !c.log.State.IsVoter(ns.RaftID) {
		return
	}
	shutsDownUnjoined := !ns.Joined && c.IsLeaving(node)
	isLongSilent := c.isSilent(node) && c.SurelyElapsed(c.silentSince(node), offlineAfter(c.log.State))
	if shutsDownUnjoined || isLongSilent && len(c.proposed) == 0 {
		c.proposeOnce(&state.OfflineRecord{Node: node, Offline: true})
	}
}

// decideOnline records that an offline voter answers again. The record does not wait for the node to join, because the
// node already votes while its probes are running.
func (ad *admission) decideOnline(node string) {
	c := ad.coordinator
	if !ad.answers(node) {
		return
	}
	ns := c.log.State.Node(node)
	p := c.peers[node]
	votes := c.log.State.IsVoter(ns.RaftID)
	applied := p.applied
	if node == c.Self {
		applied = c.log.Applied
	}
	if votes && ns.Offline || ns.AbsenceEnded > 0 && applied >= ns.AbsenceEnded {
		c.proposeOnce(&state.OfflineRecord{Node: node, Applied: applied})
	}
}

// answers reports whether a node's daemon answers and is not shutting down. The node need not have joined.
func (ad *admission) answers(node string) bool {
	c := ad.coordinator
	p := c.peers[node]
	if !p.hasAnswered() || c.isSilent(node) || c.IsLeaving(node) {
		return false
	}
	return !p.out || p.survivedFencing // otherwise the newest answer predates the fencing
}

// failureTolerance returns how many voters can fail at once without stopping decisions.
func (ad *admission) failureTolerance() int {
	return max(ad.spareVoters()-len(ad.coordinator.worstRelay().Unreached), 0)
}

// spareVoters returns by how many the healthy voters exceed the quorum. The result is negative if too few voters are
// healthy.
func (ad *admission) spareVoters() int {
	c := ad.coordinator
	s, present := c.log.State, 0
	for _, id := range s.Voters {
		if c.isHealthyVoter(s.NodeByID(id)) {
			present++
		}
	}
	if len(c.consensus.Config().Voters()) == 2 && len(s.Voters) <= 2 {
		return present - 1
	}
	return present - len(s.Voters)/2 - 1
}

// decideBorrowedVote demotes a node that is configured without a vote but became a voter to continue alone, once all
// configured voters are back.
func (ad *admission) decideBorrowedVote() {
	c := ad.coordinator
	s := c.log.State
	for _, id := range s.Voters {
		node := s.NodeByID(id)
		borrowed := node != c.Self && s.HasBorrowedVote(node)
		if borrowed && len(c.proposed) == 0 && ad.mayRemoveVoter(id) {
			ad.proposeVoters(consensus.ToLearner, id, node)
		}
	}
}

// cutOffWithout returns the best candidate for coordinator after the loss of a node, and the present nodes that the
// candidate is not known to reach without the lost node. The current coordinator is chosen as long as a majority
// remains reachable. leader is empty if no node could be elected.
func (c *Coordinator) cutOffWithout(lost string) (leader string, cutOff []string) {
	s := c.log.State
	most := 0
	for _, candidate := range slices.Concat([]string{c.Self}, s.Config.Voters()) {
		canLead := s.IsVoter(s.Node(candidate).RaftID) && !c.consensus.IsWitness(candidate)
		if candidate == lost || !canLead || c.presenceOf(candidate) != Present {
			continue
		}
		var unreached []string
		votes := 0
		for _, node := range c.consensus.NodeNames() {
			switch {
			case node == lost || c.presenceOf(node) != Present:
			case !c.Gossip.Connected(candidate, node, lost):
				unreached = append(unreached, node)
			case s.IsVoter(s.Node(node).RaftID):
				votes++
			}
		}
		if len(unreached) == 0 || candidate == c.Self && votes > len(s.Voters)/2 {
			return candidate, unreached
		}
		if votes > most {
			most = votes
			leader, cutOff = candidate, unreached
		}
	}
	return leader, cutOff
}

// worstRelay returns the node whose loss would cut off the most other voters, or the zero value if no voter depends on
// a relay.
func (c *Coordinator) worstRelay() (worst api.RelayDependency) {
	s := c.log.State
	for _, lost := range c.consensus.NodeNames() {
		leader, cutOff := c.cutOffWithout(lost)
		voters := slices.DeleteFunc(cutOff, func(node string) bool { return !s.IsVoter(s.Node(node).RaftID) })
		if len(voters) > len(worst.Unreached) {
			worst = api.RelayDependency{Node: lost, Candidate: leader, Unreached: voters}
		}
	}
	return worst
}
