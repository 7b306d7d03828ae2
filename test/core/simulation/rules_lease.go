package simulation

import (
	"cmp"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// I28 and I29: a node runs its groups only under a lease, and starts them only with a fresh permission. They are
// checked by themselves, since a broken lease leads to two owners (I1) only with bad luck.

// leaseAudit is what a daemon has been told about its lease and its starts.
type leaseAudit struct {
	echoed     clock.Instant // its newest send time that has come back
	rejoining  bool          // as in its newest answer
	permits    map[permit]clock.Instant
	startEnded map[string]clock.Instant // by group: when the daemon got the result of its last start

	// The lease that the current step has set, and the grace from before that step.
	renewed bool
	grace   time.Duration

	extension extensionAudit
}

// permit is an echo's confirmation of a group's grant. It maps to the newest send time that was echoed with it.
type permit struct {
	group string
	grant uint64
}

func newLeaseAudit() leaseAudit {
	return leaseAudit{
		permits:    map[permit]clock.Instant{},
		startEnded: map[string]clock.Instant{},
		extension:  extensionAudit{returned: map[extender]clock.Instant{}},
	}
}

// recordEcho is called for an echo that reaches the node's daemon.
func (n *node) recordEcho(e *protocol.Echo) {
	d := n.daemon
	if e.Boot != n.bootID() || e.RunID != d.start {
		return
	}
	d.lease.echoed = later(d.lease.echoed, e.Sent)
	for _, g := range e.Grants {
		p := permit{g.For.Start, g.Index}
		d.lease.permits[p] = later(d.lease.permits[p], e.Sent)
	}
}

// later returns the later reading of each clock. The two differ in their order only if a stolen witness has made one up.
func later(a, b clock.Instant) clock.Instant {
	return clock.Instant{Boot: max(a.Boot, b.Boot), Raw: max(a.Raw, b.Raw), Wall: max(a.Wall, b.Wall)}
}

// checkRenewal checks I28 after a step that has extended the node's lease. Only then is the grace known: a step
// announces a new timing last.
func (r *rules) checkRenewal(n *node) {
	w := r.w
	audit := &n.daemon.lease
	grace := max(audit.grace, n.timing.Grace)
	if !audit.echoed.IsZero() && n.nodeLease.Longest(audit.echoed) <= grace {
		return
	}
	if extended := n.extendedAt(); !extended.IsZero() && n.nodeLease.Longest(extended) <= grace {
		if !audit.extension.forks {
			audit.extension.last = extended
		}
		return
	}
	heard := n.majorityHeartbeat()
	if !heard.IsZero() && n.nodeLease.Longest(heard) <= grace {
		r.checkLeaderLease(n)
		return
	}
	w.violate("I28", "%s takes a lease that ends %s after its newest confirmed send time; the grace is %s",
		n.name, n.nodeLease.Longest(later(audit.echoed, heard)), grace)
}

// stopDelay is how long a daemon may take to begin a stop that is due: it first has to cancel a monitor.
const stopDelay = 400 * time.Millisecond

// watchLease checks I28 for a node whose lease has ended: it must be stopping its groups.
func (r *rules) watchLease(n *node) {
	w := r.w
	expired := n.responsive() && !n.nodeLease.IsZero() && n.leaseLeft() <= 0
	if !expired {
		clear(n.leaselessSince)
		return
	}
	for _, name := range r.groupNames() {
		runs := slices.ContainsFunc(n.resources, func(p *resource) bool {
			return p.group == name && p.state == stateRunning && p.knownRunning
		})
		overdue := runs && r.whyMayRunWithoutLease(n, r.group(name)) == ""
		since := n.leaselessSince[name]
		lasts := w.trueFor(&since, overdue && !n.operatesOn(name))
		n.leaselessSince[name] = since
		if lasts > stopDelay {
			w.violate("I28", "%s still runs %s, though its lease ended %s ago", n.name, name, -n.leaseLeft())
		}
	}
}

// operatesOn reports whether the node's daemon is probing, starting or stopping a resource of the group.
func (n *node) operatesOn(group string) bool {
	return slices.ContainsFunc(n.daemon.ops, func(o *operation) bool {
		return o.op.Group == group && o.op.Action != api.Monitor
	})
}

// whyMayRunWithoutLease returns why a group may keep running on a node whose lease has ended.
func (r *rules) whyMayRunWithoutLease(n *node, g *groupState) exemption {
	has := func(matches func(*resource) bool) bool {
		return slices.ContainsFunc(n.resources, func(p *resource) bool { return p.group == g.name && matches(p) })
	}
	switch {
	case has(func(p *resource) bool { return p.foreign }) || n.unawareOfAdoption(g):
		return "it is not adopted yet"
	case has(func(p *resource) bool { return p.unstoppable || p.faults().shortage }):
		return "it cannot be stopped"
	case n.daemon.lease.rejoining || n.daemon.status().LogID == "":
		return "the node is between two lineages"
	case n.showsMaintenanceOf(g.name):
		return "it is in maintenance"
	case n.showsWaiver():
		return "its lease is waived"
	case n.keepsWithoutRival(g):
		return "it has no other node"
	case n.keepsServicesUnplugged(g):
		return "the node has no carrier"
	case n.mayKeepWithoutQuorum(g.name):
		return "a failover needs fencing"
	case n.keepsForAbsentVoter(g):
		return "another voter is absent"
	case n.keepsUnclaimed(g):
		return "no other node has claimed its address"
	}
	return ""
}

// mayKeepWithoutQuorum reports whether the configuration in force on the node lets a group outlive the lease.
func (n *node) mayKeepWithoutQuorum(group string) bool {
	c := n.activeConfig()
	if isWatchdogFenced(c, n.nodeName()) {
		return false
	}
	gs := n.groupStatus(group)
	if gs == nil || gs.Owner != n.nodeName() {
		return false
	}
	return waitsForFencing(c, config.Requires(gs.Requires))
}

// waitsForFencing reports whether an owner without quorum keeps a group with that requirement until it is fenced.
func waitsForFencing(c *config.Cluster, requires config.Requires) bool {
	fencingPair := c.TwoNode == config.TwoNodeFence && len(c.Voters()) == 2
	return requires == config.RequiresFencing || requires == config.RequiresNothing && fencingPair
}

// keepsForAbsentVoter reports whether the node knows of an absent voter (I34), and that lets a group outlive the lease.
func (n *node) keepsForAbsentVoter(g *groupState) bool {
	c := n.activeConfig()
	def, _ := c.Group(g.name)
	gs := n.groupStatus(g.name)
	if gs == nil || gs.Owner != n.nodeName() || config.Requires(gs.Requires) != config.RequiresNothing {
		return false
	}
	stopsAnyway := def.RisksTwoPrimaries() || c.RunsOnce(&def) || isWatchdogFenced(c, n.nodeName())
	return len(n.daemon.status().Absent) > 0 && !stopsAnyway
}

// keepsWithoutRival reports whether the configuration in force on the node lets no other node run a group without data.
func (n *node) keepsWithoutRival(g *groupState) bool {
	def, _ := n.activeConfig().Group(g.name)
	return def.HasNoRival() && !isWatchdogFenced(n.activeConfig(), n.nodeName())
}

func isWatchdogFenced(c *config.Cluster, node string) bool {
	return slices.ContainsFunc(c.Devices(node), func(d config.FenceDevice) bool { return d.Agent == config.FenceWatchdog })
}

// groupStatus returns a group as the node's daemon shows it, or nil.
func (n *node) groupStatus(group string) *api.GroupStatus {
	groups := n.daemon.status().Groups
	i := slices.IndexFunc(groups, func(g api.GroupStatus) bool { return g.Name == group })
	if i < 0 {
		return nil
	}
	return &groups[i]
}

// showsMaintenanceOf reports whether the node knows of a request that keeps it from stopping the group.
func (n *node) showsMaintenanceOf(group string) bool {
	s := n.daemon.publishedStatus()
	own := func(ns api.NodeStatus) bool { return ns.Name == s.Node && ns.Maintenance }
	g := cmp.Or(n.groupStatus(group), &api.GroupStatus{})
	return s.Maintenance || g.Maintenance || g.Unmanaged || slices.ContainsFunc(s.Nodes, own)
}

// checkPermit checks I29 when a start is requested. The permission must answer a request from after the group's
// previous start. A coordinator has its own from a heartbeat that a majority has answered.
func (r *rules) checkPermit(o *operation) {
	n := o.n
	audit := &n.daemon.lease
	if o.op.Before.IsZero() {
		r.checkRestartWithoutLease(o)
		return
	}
	isFresh := func(sent clock.Instant) bool {
		return !sent.IsZero() && sent.Boot >= audit.startEnded[o.op.Group].Boot
	}
	if isFresh(n.majorityHeartbeat()) {
		return
	}
	_, grant := n.ownerOf(o.op.Group)
	// The node acts on its log. The view may have a later grant, or lack a new group.
	applied := n.daemon.status().Index
	viewDiffers := grant > applied || grant == 0
	for p, sent := range audit.permits {
		namesGrant := p.grant <= applied && (p.grant == grant || viewDiffers)
		if p.group == o.op.Group && namesGrant && isFresh(sent) {
			return
		}
	}
	r.w.violate("I29", "%s starts %s/%s without a fresh echo that names its grant, entry %d",
		n.name, o.op.Group, o.op.Resource.Name, grant)
}

// showsMaintenance reports whether the node shows maintenance of any kind.
func (n *node) showsMaintenance() bool {
	if n.daemon == nil {
		return false
	}
	s := n.daemon.publishedStatus()
	return s.Maintenance || slices.ContainsFunc(s.Nodes, func(s api.NodeStatus) bool { return s.Maintenance }) ||
		slices.ContainsFunc(s.Groups, func(g api.GroupStatus) bool { return g.Maintenance || g.Unmanaged })
}

// owns reports whether the group is the node's by the newest entry it knows.
func (n *node) owns(group string) bool {
	owner, _ := n.ownerOf(group)
	return owner == n.name
}

// checkRestartWithoutLease checks I29 for a start that has no deadline. Only the owner of a group that outlives the
// lease may request one, and never for storage or a database.
func (r *rules) checkRestartWithoutLease(o *operation) {
	n := o.n
	g := r.group(o.op.Group)
	isKept := n.mayKeepWithoutQuorum(g.name) || n.keepsForAbsentVoter(g) || n.keepsUnclaimed(g) || n.keepsWithoutRival(g) || n.showsWaiver()
	if n.leaseValid() || !isKept || o.op.Resource.HasData() {
		r.w.violate("I29", "%s starts %s/%s without a deadline", n.name, g.name, o.op.Resource.Name)
	}
}
