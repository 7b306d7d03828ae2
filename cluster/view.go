package cluster

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"haven/cluster/placement"
	"haven/config"
)

// Status returns this node's view of the cluster. The caller may keep it, but must not modify its groups.
func (c *Core) Status() *Status {
	s := c.buildStatus()
	if c.replica.active() {
		if !c.quorate() {
			s.Quorum = false
			s.Waiting, s.Unheard = c.obstacleToQuorum()
		}
		if v := c.replica.view; v != nil {
			s.Version, s.Groups = v.Version, c.withOwnGrants(v.Groups)
		} else {
			s.Groups = c.unknownGroups(Reason{Code: placement.ReasonAwaited, Text: "the coordinator has just been elected"})
		}
		return s
	}
	if v := c.replica.view; v != nil && c.replica.log != nil && c.replica.inContact() {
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
		if s.Renaming != nil {
			w.Renaming = s.Renaming
		}
		if s.Index >= v.Index && !c.replica.log.ofWitness() {
			w.ServerOrders = s.ServerOrders
		}
		return &w
	}
	if !c.replica.log.hasState() {
		for _, g := range c.replica.conf().Groups {
			s.Groups = append(s.Groups, GroupStatus{Name: g.Name, Line: g.Text, State: GroupWaiting, Wanted: true, Requires: string(g.Requires),
				Why: []Reason{{Code: placement.ReasonNoCluster, Text: s.Waiting}}})
		}
		return s
	}
	s.Groups = c.unknownGroups(Reason{Code: placement.ReasonNoCoordinator, Text: "no coordinator is in contact with this node: " + c.waitingFor()})
	return s
}

// withOwnGrants returns the groups of a view with the owners in the local log, which may be ahead of it.
// That a group ran under an earlier grant does not mean that it runs under the newest.
func (c *Core) withOwnGrants(viewed []GroupStatus) []GroupStatus {
	groups, shared := viewed, true
	for i := range viewed {
		if own := c.replica.log.state.Groups[viewed[i].Name]; own != nil && own.Index > viewed[i].Grant {
			if shared {
				groups, shared = slices.Clone(viewed), false
			}
			g := &groups[i]
			g.Owner, g.Grant = own.Owner, own.Index
			switch {
			case g.State != GroupRunning:
			case g.Owner == "":
				g.State = GroupStopping
			default:
				g.State = GroupStarting
			}
		}
	}
	return groups
}

// quorate reports whether this node has quorum. A coordinator whose leader lease has expired does
// not: another may have been elected.
func (c *Core) quorate() bool {
	if c.replica.active() {
		return !c.lead.leaderLease.expired()
	}
	return c.replica.inContact()
}

// History returns the retained decisions, oldest first. Callers must not modify them.
func (c *Core) History() []Notice {
	if c.replica.log == nil {
		return nil
	}
	return slices.Clip(c.replica.log.state.History) // no notice in it is ever changed
}

// Config is the configuration in force: the stored one, or this node's file
// while there is no cluster.
func (c *Core) Config() config.Cluster { return *c.replica.conf() }

// Members returns the nodes that this one talks to; see the effect Members.
func (c *Core) Members() []config.Node {
	nodes := slices.Clone(c.replica.renamer.contacts(c.replica.roster.nodes()))
	if own, listed := c.replica.file.Node(c.node); listed && !c.replica.roster.has(c.node) {
		nodes = append(nodes, own) // the configuration that was to add this node has been replaced
	}
	return nodes
}

// Digest returns the digest of Config. Status.Digest is the coordinator's, and may be newer.
func (c *Core) Digest() string { return c.replica.confDigest() }

// buildStatus builds the status, without the groups.
func (c *Core) buildStatus() *Status {
	cfg := c.replica.conf()
	s := &Status{Cluster: cfg.Name, Node: c.node, Digest: c.replica.confDigest()}
	s.Twins, s.Removed = c.replica.twins.known, c.replica.removal.running
	if !c.replica.log.hasState() {
		s.Waiting, s.Unheard = c.obstacleToQuorum()
		for _, n := range cfg.Nodes {
			state := NodeOffline
			if c.replica.hears(n.Name) {
				state = NodePending
			}
			s.Nodes = append(s.Nodes, NodeStatus{Name: n.Name, State: state, Witness: n.Witness, Voter: n.Votes > 0})
		}
		return s
	}
	st := c.replica.log.state
	s.Term = c.replica.log.term()
	s.Index, s.Digest = c.replica.log.applied, st.Digest
	s.LogID = st.Lineage[:min(8, len(st.Lineage))]
	s.Alone, s.Recovered = c.replica.log.alone(), st.Recovered
	s.Maintenance, s.OrderedBy = st.Maintenance, maps.Clone(st.OrderedBy)
	s.ServerOrders = slices.Clone(st.ServerOrders)
	if st.Pending != nil {
		s.Pending = st.Pending.Digest
	}
	if st.Renaming != nil {
		s.Renaming = new(st.Renaming.Rename)
	}
	s.Devices = c.local.executor.deviceStatus()
	if c.replica.active() {
		s.Coordinator, s.Quorum, s.LogUnwritable, s.FailureTolerance = c.node, true, c.lead.logUnwritable(), c.lead.admission.failureTolerance()
		s.Twins, s.Timing = c.lead.twinsSeen(), c.lead.timingChange()
		s.Lag = c.lead.lag()
	} else if c.replica.inContact() {
		s.Coordinator, s.Quorum, s.Lag = c.replica.follow.from, true, c.replica.follow.lag
	} else {
		s.Waiting, s.Unheard = c.obstacleToQuorum()
		s.Lost = c.replica.recovery.awaited()
	}
	for _, n := range c.replica.roster.nodes() {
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
	for _, n := range c.replica.conf().Nodes {
		if c.replica.hears(n.Name) {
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
	if c.replica.removal.toldBy != "" {
		return c.node + " has been removed from the cluster", nil
	}
	if v := c.replica.view; v != nil && v.LogUnwritable != "" && c.quorate() {
		return v.LogUnwritable, nil
	}
	if c.replica.twins.displaced() {
		return "the other nodes listen to another machine that is called " + c.node, nil
	}
	if fault := c.replica.disk.Fault; fault != "" {
		return fmt.Sprintf("%s cannot write the cluster's log: %s", c.node, fault), nil
	}
	if c.replica.waitReason.why != "" && c.now.Longest(c.replica.waitReason.at) < c.replica.deadtime() {
		return c.replica.waitReason.why, nil
	}
	var missed []string
	for _, v := range c.replica.quorumConfig().Voters() {
		if v == c.node {
			continue
		}
		if !c.replica.hears(v) {
			missed = append(missed, v)
		} else if f, ok := c.replica.discovery.hellos[v]; ok && f.hello.Empty && c.replica.log != nil &&
			c.replica.conf().TwoNode == config.StopAlone && len(c.replica.conf().Voters()) == 2 {
			return fmt.Sprintf("%s has an empty store, and may have decided something that %s does not know: "+
				"to continue with this node's log: `haven node confirm-fenced %[1]s`", v, c.node), nil
		}
	}
	if empty := slices.DeleteFunc(c.replica.recovery.lostVoters(), func(n string) bool { return !c.replica.recovery.isEmpty(n) }); len(empty) > 0 {
		t := fmt.Sprintf("empty store: %s; the majority may have decided something that %s does not know", strings.Join(empty, ", "), c.node)
		if len(missed) > 0 {
			t += "; not heard: " + strings.Join(missed, ", ")
		}
		return t, missed
	}
	if len(missed) > 0 {
		t := "not heard: " + strings.Join(missed, ", ")
		if c.replica.log == nil {
			t = "a new cluster is formed when every voter is up; " + t
		}
		return t, missed
	}
	if r := c.replica; r.log.hasState() && r.elect.lacksDecisions() && r.surelyElapsed(r.started, r.initdead()) {
		return fmt.Sprintf("an election is under way, and %s lacks decisions that another node has; if that lasts, and %[1]s was restored from a backup "+
			"or snapshot: stop havend there, delete its /var/lib/haven, and start it", c.node), nil
	}
	return "an election is under way", nil
}
