package cluster

import (
	"maps"
	"slices"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
)

// Status returns this node's view of the cluster. The caller may keep it, but must not modify its groups.
func (c *Core) Status() *api.Status {
	s := c.buildStatus()
	if c.consensus.Active() {
		if !c.quorate() {
			s.Quorum = false
			s.Waiting, s.Unheard = c.obstacleToQuorum()
		}
		if v := c.consensus.View; v != nil {
			s.Version, s.Groups = v.Version, c.withOwnGrants(v.Groups)
		} else {
			s.Groups = c.unknownGroups(api.Reason{Code: placement.ReasonAwaited, Text: "the coordinator has just been elected"})
		}
		return s
	}
	if v := c.consensus.View; v != nil && c.consensus.Log != nil && c.consensus.InContact() {
		// The coordinator sees every node; this one sees itself.
		w := *v
		w.Node, w.Index, w.Devices = s.Node, s.Index, s.Devices
		if w.Lag = s.Lag; s.Stalled || len(s.Behind) > len(v.Behind) {
			w.FailureTolerance = 0 // the view that says how many can be lost has not arrived
		}
		if len(s.Removed) > 0 {
			w.Removed = s.Removed
		}
		w.Nodes, w.Groups = slices.Clone(v.Nodes), c.withOwnGrants(v.Groups)
		if s.Index >= v.Index && !c.consensus.Log.OfWitness() {
			w.ServerOrders = s.ServerOrders
		}
		return &w
	}
	if !c.consensus.Log.HasState() {
		for _, g := range c.consensus.Config().Groups {
			s.Groups = append(s.Groups, api.GroupStatus{Name: g.Name, Line: g.Text, State: api.GroupWaiting, Wanted: true, Requires: string(g.Requires),
				Why: []api.Reason{{Code: placement.ReasonNoCluster, Text: s.Waiting}}})
		}
		return s
	}
	s.Groups = c.unknownGroups(api.Reason{Code: placement.ReasonNoCoordinator, Text: "no coordinator is in contact with this node: " + c.waitingFor()})
	return s
}

// withOwnGrants returns the groups of a view with the owners in the local log, which may be ahead of it.
// That a group ran under an earlier grant does not mean that it runs under the newest.
func (c *Core) withOwnGrants(viewed []api.GroupStatus) []api.GroupStatus {
	groups, shared := viewed, true
	for i := range viewed {
		if own := c.consensus.Log.State.Groups[viewed[i].Name]; own != nil && own.Index > viewed[i].Grant {
			if shared {
				groups, shared = slices.Clone(viewed), false
			}
			g := &groups[i]
			g.Owner, g.Grant = own.Owner, own.Index
			switch {
			case g.State != api.GroupRunning:
			case g.Owner == "":
				g.State = api.GroupStopping
			default:
				g.State = api.GroupStarting
			}
		}
	}
	return groups
}

// quorate reports whether this node has quorum. A coordinator whose leader lease has expired does
// not: another may have been elected.
func (c *Core) quorate() bool {
	if c.consensus.Active() {
		return !c.coordinator.LeaseExpired()
	}
	return c.consensus.InContact()
}

// History returns the retained decisions, oldest first. Callers must not modify them.
func (c *Core) History() []api.Notice {
	if c.consensus.Log == nil {
		return nil
	}
	return slices.Clip(c.consensus.Log.State.History) // no notice in it is ever changed
}

// Config is the configuration in force: the stored one, or this node's file
// while there is no cluster.
func (c *Core) Config() config.Cluster { return *c.consensus.Config() }

// Members returns the nodes that this one talks to; see the effect Members.
func (c *Core) Members() []config.Node { return c.consensus.Endpoints() }

// Digest returns the digest of Config. Status.Digest is the coordinator's, and may be newer.
func (c *Core) Digest() string { return c.consensus.ConfigDigest() }

// buildStatus builds the status, without the groups.
func (c *Core) buildStatus() *api.Status {
	cfg := c.consensus.Config()
	s := &api.Status{Cluster: cfg.Name, Node: c.Self, Digest: c.consensus.ConfigDigest()}
	s.DuplicateNodes, s.Removed = c.consensus.DuplicateNodes(), c.consensus.RemovedButRunning()
	if !c.consensus.Log.HasState() {
		s.Waiting, s.Unheard = c.obstacleToQuorum()
		for _, n := range cfg.Nodes {
			state := api.NodeOffline
			if c.consensus.Hears(n.Name) {
				state = api.NodePending
			}
			s.Nodes = append(s.Nodes, api.NodeStatus{Name: n.Name, State: state, Witness: n.Witness, Voter: n.Votes > 0})
		}
		return s
	}
	st := c.consensus.Log.State
	s.Term = c.consensus.Log.Term()
	s.Index, s.Digest = c.consensus.Log.Applied, st.Digest
	s.LogID = st.Lineage[:min(8, len(st.Lineage))]
	s.Alone, s.Recovered = c.consensus.Log.Alone(), st.Recovered
	s.Maintenance, s.OrderedBy = st.Maintenance, maps.Clone(st.OrderedBy)
	s.ServerOrders = slices.Clone(st.ServerOrders)
	if st.Pending != nil {
		s.Pending = st.Pending.Digest
	}
	s.Devices = c.local.DeviceStatus()
	if c.consensus.Active() {
		c.coordinator.DescribeCluster(s)
	} else if c.consensus.InContact() {
		s.Coordinator, s.Quorum, s.Lag = c.consensus.Follow.From, true, c.consensus.Follow.Lag
	} else {
		s.Waiting, s.Unheard = c.obstacleToQuorum()
		s.Lost = c.consensus.AwaitedVoters()
	}
	for _, n := range c.consensus.Nodes() {
		s.Nodes = append(s.Nodes, c.nodeStatus(n))
	}
	s.Checks = c.checkStatuses(cfg)
	return s
}

// outlook sums up the part of the status that changes with time and with any message, and so without
// a touch: whether this node has quorum, and if not, why, and which nodes it hears.
func (c *Core) outlook() string {
	if c.quorate() {
		return ""
	}
	return c.consensus.QuorumSummary()
}

// waitingFor explains to an operator why there is no coordinator.
func (c *Core) waitingFor() string {
	why, _ := c.obstacleToQuorum()
	return why
}

// obstacleToQuorum returns why there is no coordinator, and the silent voters if they are the reason.
func (c *Core) obstacleToQuorum() (why string, unheard []string) {
	if v := c.consensus.View; v != nil && v.LogUnwritable != "" && !c.consensus.Removed() && c.quorate() {
		return v.LogUnwritable, nil
	}
	return c.consensus.ObstacleToQuorum()
}
