package cluster

import (
	"fmt"
	"maps"
	"slices"
	"strings"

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
func (c *Core) Members() []config.Node {
	nodes := slices.Clone(c.consensus.Roster.Nodes())
	if own, listed := c.consensus.File.Node(c.Self); listed && !c.consensus.Roster.Has(c.Self) {
		nodes = append(nodes, own) // the configuration that was to add this node has been replaced
	}
	return nodes
}

// Digest returns the digest of Config. Status.Digest is the coordinator's, and may be newer.
func (c *Core) Digest() string { return c.consensus.ConfDigest() }

// buildStatus builds the status, without the groups.
func (c *Core) buildStatus() *api.Status {
	cfg := c.consensus.Config()
	s := &api.Status{Cluster: cfg.Name, Node: c.Self, Digest: c.consensus.ConfDigest()}
	s.DuplicateNodes, s.Removed = c.consensus.Twins.Known, c.consensus.Removal.Running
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
	s.Devices = c.local.Executor.DeviceStatus()
	if c.consensus.Active() {
		c.coordinator.DescribeCluster(s)
	} else if c.consensus.InContact() {
		s.Coordinator, s.Quorum, s.Lag = c.consensus.Follow.From, true, c.consensus.Follow.Lag
	} else {
		s.Waiting, s.Unheard = c.obstacleToQuorum()
		s.Lost = c.consensus.Recovery.Awaited()
	}
	for _, n := range c.consensus.Roster.Nodes() {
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
	text := c.waitingFor()
	for _, n := range c.consensus.Config().Nodes {
		if c.consensus.Hears(n.Name) {
			text += " " + n.Name
		}
	}
	return text
}

// waitingFor explains to an operator why there is no coordinator.
func (c *Core) waitingFor() string {
	why, _ := c.obstacleToQuorum()
	return why
}

// obstacleToQuorum returns why there is no coordinator, and the silent voters if they are the reason.
//
//nolint:gocyclo // a list of reasons in their order
func (c *Core) obstacleToQuorum() (why string, unheard []string) {
	if c.consensus.Removal.ToldBy != "" {
		return c.Self + " has been removed from the cluster", nil
	}
	if v := c.consensus.View; v != nil && v.LogUnwritable != "" && c.quorate() {
		return v.LogUnwritable, nil
	}
	if c.consensus.Twins.Displaced() {
		return "the other nodes listen to another machine that is called " + c.Self, nil
	}
	if fault := c.consensus.Disk.Fault; fault != "" {
		return fmt.Sprintf("%s cannot write the cluster's log: %s", c.Self, fault), nil
	}
	if c.consensus.WaitReason.Why != "" && c.Now.Longest(c.consensus.WaitReason.At) < c.consensus.Deadtime() {
		return c.consensus.WaitReason.Why, nil
	}
	var missed []string
	for _, v := range c.consensus.QuorumConfig().Voters() {
		if v == c.Self {
			continue
		}
		if !c.consensus.Hears(v) {
			missed = append(missed, v)
		} else if f, ok := c.consensus.Discovery.Hellos[v]; ok && f.Hello.Empty && c.consensus.Log != nil &&
			c.consensus.Config().TwoNode == config.StopAlone && len(c.consensus.Config().Voters()) == 2 {
			return fmt.Sprintf("%s has an empty store, and may have decided something that %s does not know: "+
				"to continue with this node's log: `haven node confirm-fenced %[1]s`", v, c.Self), nil
		}
	}
	if empty := slices.DeleteFunc(c.consensus.Recovery.LostVoters(), func(n string) bool { return !c.consensus.Recovery.IsEmpty(n) }); len(empty) > 0 {
		t := fmt.Sprintf("empty store: %s; the majority may have decided something that %s does not know", strings.Join(empty, ", "), c.Self)
		if len(missed) > 0 {
			t += "; not heard: " + strings.Join(missed, ", ")
		}
		return t, missed
	}
	if len(missed) > 0 {
		t := "not heard: " + strings.Join(missed, ", ")
		if c.consensus.Log == nil {
			t = "a new cluster is formed when every voter is up; " + t
		}
		return t, missed
	}
	if r := c.consensus; r.Log.HasState() && r.Elect.LacksDecisions() && r.SurelyElapsed(r.Started, r.Initdead()) {
		return fmt.Sprintf("an election is under way, and %s lacks decisions that another node has; if that lasts, and %[1]s was restored from a backup "+
			"or snapshot: stop havend there, delete its /var/lib/haven, and start it", c.Self), nil
	}
	return "an election is under way", nil
}
