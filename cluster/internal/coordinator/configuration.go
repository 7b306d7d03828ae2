package coordinator

import (
	"maps"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/consensus"
	"haven/cluster/internal/state"
	"haven/config"
)

const aboutConfig = "configuration"

// decideConfiguration activates a pending configuration, and removes the nodes that are no longer configured. Voters
// are removed one at a time, and a node is removed only after its groups have stopped.
func (ad *admission) decideConfiguration() {
	c := ad.coordinator
	s := c.log.State
	if p := s.Pending; p != nil && !c.isProposed(aboutConfig) {
		prepared := c.decidePreparation(p)
		if prepared {
			ad.decideActivation(p)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.Nodes)) {
		ad.decideRemoval(name)
	}
	ad.decideBorrowedVote()

	// A coordinator that is losing its vote resigns, and leaves the remaining steps to the next coordinator. No
	// proposal may be pending, because the followers would take raft's messages about the proposal for heartbeats.
	if !s.IsLosingVote(c.Self) || !c.consensus.HasOtherNodeVoter(c.Self) || c.lead.Resigned {
		return
	}
	if s.Pending != nil || len(c.proposed) > 0 {
		return
	}
	if c.AppliedByPeers(s.ConfigIndex) {
		c.consensus.SendLeave()
	} else {
		c.WakeIn(c.consensus.Keepalive() / 4) // an answer that only confirms an entry causes no decision
	}
}

// decideActivation activates a pending configuration. If the voters change, all added voters and a majority of the
// resulting voters must first have stored the configuration.
func (ad *admission) decideActivation(p *state.PendingConfig) {
	c := ad.coordinator
	s := c.log.State
	voters := p.Config.Voters()
	if slices.Equal(voters, s.Config.Voters()) {
		c.proposeOnce(&state.ActivateConfigRecord{Prev: p.Index})
		return
	}
	if c.log.MayBeAloneToo(c.Self) != "" {
		return
	}
	stored, missing := 0, 0
	for _, v := range voters {
		if id := s.Node(v).RaftID; v == c.Self || id != 0 && c.log.Match(id) >= p.Index {
			stored++
		} else if !slices.Contains(s.Config.Voters(), v) {
			// An absent new voter would only make the quorum harder to reach.
			missing++
		}
	}
	if stored > len(voters)/2 && missing == 0 {
		c.proposeOnce(&state.ActivateConfigRecord{Prev: p.Index})
	}
}

// decideRemoval takes the raft id from a node that is no longer configured or that an operator has told the cluster to
// forget. A node that is no longer configured is then removed from the state.
func (ad *admission) decideRemoval(name string) {
	c := ad.coordinator
	s := c.log.State
	ns := s.Nodes[name]
	unwanted := ns.Retired != nil || ns.Forgotten
	if !unwanted || ad.waitForVoterChange() || c.isProposed(aboutNode(name)) || name == c.Self {
		return
	}
	// A node without a raft id receives no more entries, so its reports cannot catch up. For such a node, the log alone
	// says whether a group may still be running.
	mayRun := func(g *state.Group) bool { return g.MayRunOn(name) }
	if ns.Joined && !ad.runsNothing(name) {
		if ns.RaftID != 0 || slices.ContainsFunc(s.OrderedGroups(), mayRun) {
			return
		}
	}

	switch {
	case ns.RaftID != 0:
		if !s.IsVoter(ns.RaftID) || len(s.Voters) > 1 && ad.mayRemoveVoter(ns.RaftID) {
			ad.proposeVoters(consensus.ToRemoved, ns.RaftID, name)
		}
	case ns.Retired != nil:
		c.proposeOnce(&state.RemoveNodeRecord{Node: name, Reason: name + " is no longer part of the cluster"})
	}
}

// mayRemoveVoter reports whether a voter can be removed safely. If two voters remain, either may later continue without
// the other, so both must be present to learn of the change.
func (ad *admission) mayRemoveVoter(leaver uint64) bool {
	c := ad.coordinator
	s := c.log.State
	if len(s.Voters) != 3 {
		return true
	}
	for _, id := range s.Voters {
		if node := s.NodeByID(id); id != leaver && node != c.Self && c.presenceOf(node) != Present {
			return false
		}
	}
	return true
}

// runsNothing reports whether a node owns no group, and has reported each group as stopped after applying the group's
// newest entry.
func (ad *admission) runsNothing(node string) bool {
	c := ad.coordinator
	p := c.peers[node]
	if !p.hasAnswered() || !p.Probed {
		return false
	}
	for name, g := range c.log.State.Groups {
		r, reported := p.report[name]
		busy := r.State != api.GroupStopped || r.Index < g.Index || r.AwaitHooks
		if reported && busy || g.Owner == node {
			return false
		}
	}
	return true
}

// checkNodeNames refuses a configuration that gives the address of a running node to a new name. That
// machine would never answer to the name, so the configuration would stay pending.
func (c *Coordinator) checkNodeNames(req *api.Request) *api.RequestResult {
	for _, old := range c.log.State.Config.Nodes {
		if _, stays := req.Config.Node(old.Name); stays || c.isOut(old.Name) {
			continue
		}
		isOldAddress := func(address string) bool { return slices.Contains(old.Addresses, address) }
		for _, n := range req.Config.Nodes {
			if !c.consensus.HasNode(n.Name) && slices.ContainsFunc(n.Addresses, isOldAddress) {
				return state.Refuse(api.CodeBadConfig, "%s has the same address as %s: nothing was changed. Remove %[2]s "+
					"with haven leave first, then add %[1]s with haven join", n.Name, old.Name)
			}
		}
	}
	return nil
}

// immutableChange returns why a running cluster cannot take the next configuration, or "".
func immutableChange(old, next *config.Cluster) string {
	what := ""
	switch {
	case old.Name != next.Name:
		what = "the cluster name"
	case old.Port != next.Port:
		what = "port"
	default:
		return ""
	}
	return what + " cannot be changed while the cluster is running: nothing was changed"
}
