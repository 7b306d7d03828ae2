package coordinator

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// A grant proves only that Haven has started the group nowhere else. The owner keeps its grant through maintenance and
// reboots, and an administrator can start the group on another node at any time. So each start of a gated group
// (state.State.IsGated) passes a gate:
//
//  1. The owner gives the start an ID, and reports that ID.
//  2. The coordinator passes the ID on to the group's other nodes, for as long as the start lasts.
//  3. Each of them probes the group, and reports the ID. The probe has thus begun after the owner's decision to start.
//  4. The coordinator permits the start once awaitedByStart is empty.

// pendingStart is a start of a gated group that a node has reported.
type pendingStart struct {
	id        string
	since     clock.Instant // when the coordinator learned of the start
	permitted bool          // the start has passed the gate, and its first resources may be running
}

// restartPatience is how long an owner that holds a group's data waits for the probes of the other nodes.
const restartPatience = 2 * time.Second

// ownersStart returns the start that the group's owner has reported, or nil.
func (c *Coordinator) ownersStart(g *state.Group) *pendingStart {
	if p := c.peers[g.Owner]; p != nil {
		return p.pendingStarts[g.Spec.Name]
	}
	return nil
}

// awaitsPermit reports whether the group's owner has a start that has yet to pass the gate.
func (c *Coordinator) awaitsPermit(g *state.Group) bool {
	start := c.ownersStart(g)
	return start != nil && !start.permitted
}

// passesGate reports whether the owner of a gated group may start the next resource of the start with the given ID.
func (c *Coordinator) passesGate(g *state.Group, id string) bool {
	start := c.ownersStart(g)
	return start != nil && start.id == id && len(c.awaitedByStart(g)) == 0
}

// recordPermit records that the owner has got a permit for a start of the group with the given name, which may be empty.
func (c *Coordinator) recordPermit(group string) {
	if g := c.log.State.Groups[group]; g != nil && c.awaitsPermit(g) {
		c.ownersStart(g).permitted = true
	}
}

// awaitedByStart returns the nodes for which the owner's start of a group has to wait.
//
// A node that reports a part of the group as active holds up the start. Doubt does so only until the start has
// been permitted, so that the loss of a standby does not hold up the rest of the start. And while the owner holds the
// group's data, no other node can serve the group. The owner then restarts a failed service as a single server would,
// once it has checked its data for this start.
func (c *Coordinator) awaitedByStart(g *state.Group) (nodes []string) {
	start := c.ownersStart(g)
	if start == nil {
		return nil
	}
	holdsData := c.ownerReportsData(g) && c.ownersReport(g).ProbedFor == start.id
	for _, node := range c.possibleHosts(g.Spec.Name, g) {
		var cleared bool
		switch {
		case node == g.Owner, selfFencing{c, g}.isShutOut(node):
			cleared = true
		case c.isSilent(node) || c.isOut(node):
			cleared = start.permitted || holdsData || c.stoppedWhileAbsent(g, node) || c.isFoundOffSince(node, start.since)
		case c.reportsActive(g, node):
			cleared = (holdsData || !g.HasData()) && c.isBeyondFencing(g, node)
		default:
			cleared = start.permitted || c.foundStopped(g, node, start.id) || holdsData && c.SurelyElapsed(start.since, restartPatience)
		}
		if !cleared {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// ownerReportsData reports whether a group has storage or a database, and the owner reports all of that as running.
func (c *Coordinator) ownerReportsData(g *state.Group) bool {
	for _, r := range g.Spec.Resources {
		if r.HasData() && !c.ownerReportsRunning(g, r.Name) {
			return false
		}
	}
	return g.HasData()
}

// ownerReportsRunning reports whether a group's owner reports the resource with the given name as running.
func (c *Coordinator) ownerReportsRunning(g *state.Group, resource string) bool {
	return slices.ContainsFunc(c.ownersReport(g).Resources, func(r api.ResourceStatus) bool {
		return r.Name == resource && r.State == api.ResourceRunning
	})
}

// stoppedWhileAbsent reports whether a node that cannot be asked has given the proof that a grant requires.
func (c *Coordinator) stoppedWhileAbsent(g *state.Group, node string) bool {
	stopped, _ := c.knownStopped(g.Spec.Name, g, node, c.requiredProof(g))
	return stopped
}

// reportsActive reports whether a node has a resource of the group that is running, or that it has yet to stop. A stop
// that follows only from a failed probe is doubt, like that probe.
func (c *Coordinator) reportsActive(g *state.Group, node string) bool {
	report := c.peers.report(node, g.Spec.Name)
	return !report.OnlyInDoubt && slices.ContainsFunc(report.Resources, func(r api.ResourceStatus) bool {
		return r.State != api.ResourceStopped && r.State != api.ResourceUnknown
	})
}

// isBeyondFencing reports whether a node still answers although it has been fenced because of the group, and has nothing
// active but resources that it cannot stop, and that run on the owner too. Haven has no means left against that node, and
// the owner's start adds no second instance of anything.
func (c *Coordinator) isBeyondFencing(g *state.Group, node string) bool {
	boot := c.log.State.Node(node).FencedBoot
	if g.FencedNode != node || boot == "" || boot != c.peers[node].boot {
		return false
	}
	return !slices.ContainsFunc(c.peers.report(node, g.Spec.Name).Resources, func(r api.ResourceStatus) bool {
		isStuckDuplicate := r.State == api.ResourceStopFailed && c.ownerReportsRunning(g, r.Name)
		return r.State != api.ResourceStopped && !isStuckDuplicate
	})
}

// foundStopped reports whether a node that answers has found the group stopped in a probe for the start with the given ID.
// A node that is no longer configured for the group makes no probes, and only has to have stopped the group.
func (c *Coordinator) foundStopped(g *state.Group, node, id string) bool {
	if slices.Contains(g.Spec.Nodes, node) && c.peers.report(node, g.Spec.Name).ProbedFor != id {
		return false
	}
	stopped, _ := c.knownStopped(g.Spec.Name, g, node, c.requiredProof(g))
	return stopped || c.peers[node] != nil && c.isLaggingStandby(g, node)
}

// hasProbedForLeave reports whether a leaving node has just probed its gated groups. Later starts cannot ask the node, and
// take its shutdown for a proof. That does not apply to the groups in maintenance; see state.Group.LeftInMaintenance.
func (c *Coordinator) hasProbedForLeave(node string) bool {
	s := c.log.State
	return !slices.ContainsFunc(s.OrderedGroups(), func(g *state.Group) bool {
		needsProbe := s.IsGated(g) && s.IsManagedOn(g, node) && slices.Contains(g.Spec.Nodes, node) && !g.Removed()
		return needsProbe && c.peers.report(node, g.Spec.Name).ProbedFor == ""
	})
}

// fenceForStart marks the silent nodes that hold up a start for fencing, if that is the proof which the group requires.
// About a node that is absent in maintenance, it only asks the fence devices.
func (c *Coordinator) fenceForStart(g *state.Group) {
	if c.ownerReportsData(g) {
		return // the start waits only until the owner has checked its data
	}
	for _, node := range c.awaitedByStart(g) {
		if c.needsFencing(g, node, c.requiredProof(g)) {
			c.fencer.markForFencing(node, g.Spec.Name)
		}
		c.refreshPower(node, c.ownersStart(g).since)
	}
}

// trackStart records the start that a node's new report on a group names, and reports whether that start is new.
func (c *Coordinator) trackStart(p *peer, r *protocol.GroupReport) (isNew bool) {
	if r.Start == "" {
		delete(p.pendingStarts, r.Group)
		return false
	}
	if known := p.pendingStarts[r.Group]; known != nil && known.id == r.Start {
		return false
	}
	if p.pendingStarts == nil {
		p.pendingStarts = map[string]*pendingStart{}
	}
	p.pendingStarts[r.Group] = &pendingStart{id: r.Start, since: c.Now}
	return true
}

// requestProbes asks each node to probe the groups that another node is starting. It is called when a start begins,
// and with each heartbeat, because a node ceases to probe when the requests end.
func (c *Coordinator) requestProbes() {
	requests := map[string][]protocol.Start{}
	for _, owner := range c.consensus.NodeNames() {
		p := c.peers[owner]
		if p == nil || len(p.pendingStarts) == 0 || c.isSilent(owner) {
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(p.pendingStarts)) {
			if g := c.log.State.Groups[name]; g != nil && g.Owner == owner {
				for _, node := range g.OtherNodes(owner) {
					requests[node] = append(requests[node], protocol.Start{Group: name, ID: p.pendingStarts[name].id})
				}
			}
		}
	}

	for _, node := range slices.Sorted(maps.Keys(requests)) {
		request := &protocol.ProbeRequest{Starts: requests[node]}
		if node == c.Self {
			c.local.HandleProbeRequest(request)
		} else {
			c.consensus.Send(node, protocol.Message{ProbeRequest: request})
		}
	}
}

// ownersAwaitingPermits returns the nodes that have a start which has yet to pass the gate.
func (c *Coordinator) ownersAwaitingPermits() (owners []string) {
	for _, g := range c.log.State.OrderedGroups() {
		if c.awaitsPermit(g) && !slices.Contains(owners, g.Owner) {
			owners = append(owners, g.Owner)
		}
	}
	return owners
}

// promptOwners lets the given nodes ask for their permits again now, instead of with the next heartbeat.
func (c *Coordinator) promptOwners(owners []string) {
	if c.lead.Resigned {
		return
	}
	for _, owner := range owners {
		if owner == c.Self {
			c.lease.echoLocally()
		} else {
			c.lease.sendHeartbeats([]string{owner}, nil)
		}
	}
}

// explainGate says why the start of a group waits for a node.
func (c *Coordinator) explainGate(g *state.Group, node string) string {
	switch {
	case c.isSilent(node) || c.isOut(node):
		return c.whyStopIsUnknown(g, node)
	case c.reportsActive(g, node):
		return "the group is active on " + node + ", and has to stop there first"
	case c.peers.report(node, g.Spec.Name).OnlyInDoubt:
		return "the probe of the group has failed on " + node + ", so the group has to stop there first"
	}
	return cmp.Or(c.whyCannotProbe(g, node), "waiting for "+node+" to probe whether the group is running there")
}

// whyCannotProbe returns why a node that answers is not expected to complete a probe of the group, or "".
func (c *Coordinator) whyCannotProbe(g *state.Group, node string) string {
	switch {
	case c.peers.condition(node).Shortage:
		return node + " is short of system resources, and cannot probe whether the group is running there"
	case c.peers.report(node, g.Spec.Name).CannotProbe:
		return node + " cannot probe whether the group is running there, because a monitor fails or gets no answer"
	}
	return ""
}
