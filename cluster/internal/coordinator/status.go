package coordinator

import (
	"cmp"
	"maps"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/cluster/protocol"
)

// ExplainPlacement adds to a group's status what only the coordinator knows: where the group should run, and what the
// group waits for.
func (c *Coordinator) ExplainPlacement(out *api.GroupStatus, g *state.Group) {
	name := out.Name
	p := c.placer.place(g)
	out.Why = c.withLinkProblems(g, p.Reasons)
	out.Why = append(out.Why, c.placer.explainResets(g, p)...)
	out.Ineligible = ineligibleNodes(g, p)
	out.StopPending = c.whyStopping(g, p) != ""
	out.MayRunOn = c.unconfirmedHosts(g)
	out.StuckDisks = c.stuckDisks(g)
	out.SlowReplica = c.slowReplica(g)
	out.WaitsForData = c.ownersReport(g).CopyState.Suspended
	out.Pinned = cmp.Or(out.Pinned, c.databases().WhyPinned(g))
	if g.Redefined() {
		text := g.Owner + " has not received the new resource list yet"
		if cause := c.whyChangeIsDeferred(g); cause != "" {
			text += ": " + cause
		}
		out.Why = append(out.Why, api.Reason{Code: placement.ReasonOldLine, Text: text})
	}
	if c.log.State.PendingScope().Regroups(name) {
		out.Why = append(out.Why,
			api.Reason{Code: placement.ReasonOldLine, Text: "a pending configuration moves resources to or from this group"})
	}
	for _, n := range g.Spec.Nodes {
		if c.presenceOf(n) == Present && c.placer.inspectionOf(name, n) == "" {
			out.Uninspected = append(out.Uninspected, n)
		}
	}
	if retry := c.placer.retries[name]; retry != nil {
		out.NextRetry = retry.due
	}
	for i, f := range out.Failures {
		out.Failures[i].Until = c.failureExpiry(g, f)
	}

	c.explainWaits(out, g, p)
	selfFencing{c, g}.explain(out)
	adoption := c.explainAdoption(name, g)
	boot := explainBoot(c.log.State, g, c.Self)
	switch {
	case adoption != nil:
		out.State = api.GroupWaiting
		out.Why = adoption
	case boot != nil && out.ShouldRun() && out.State != api.GroupRunning:
		out.State = api.GroupWaiting
		out.Why = boot
	case g.Owner == "" && out.State == api.GroupStopped && out.ShouldRun():
		out.State = c.ownerlessState(name, g, p)
	case c.keepsWorkingPart(g, p):
		out.State = api.GroupFailed
	}
}

// unconfirmedHosts returns GroupStatus.MayRunOn. A silent former owner is omitted once the required proof of a stop
// exists, unless that node may keep the group without quorum.
func (c *Coordinator) unconfirmedHosts(g *state.Group) (nodes []string) {
	for _, node := range g.MayRunOnNodes {
		if node == g.Owner || !c.isSilent(node) || c.isOut(node) {
			continue
		}
		if c.log.State.MayKeepWithoutQuorum(g, node) {
			nodes = append(nodes, node)
			continue
		}
		if g.Owner != "" || g.Wanted() {
			continue // the group has failed over, or the status already shows what the start waits for
		}
		unclaimed := node == g.Last && g.MayKeepUnclaimed(c.log.State, node) // no other node has started the group since
		if stopped, _ := c.knownStopped(g.Spec.Name, g, node, c.requiredProof(g)); !stopped || unclaimed {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// explainBoot returns a reason for each node that a group waits for, because the sole voter has booted alone.
func explainBoot(s *state.State, g *state.Group, voter string) (reasons []api.Reason) {
	for _, n := range s.AwaitedAfterBoot(g) {
		reasons = append(reasons, explainBootWithout(voter, n))
	}
	return reasons
}

// explainWaits adds a reason for everything that delays the placement p.
func (c *Coordinator) explainWaits(out *api.GroupStatus, g *state.Group, p placement.Decision) {
	add := func(node string, code placement.ReasonCode, text string) {
		out.Why = append(out.Why, api.Reason{Node: node, Code: code, Text: text})
	}
	switch {
	case c.log.State.PreparesSwitchover(g) && c.successorOf(g, p) != "":
		successor := c.log.State.DatabaseOf(g).Successor
		add(successor, placement.ReasonSwitchover, "the primary is preparing the switchover to "+successor)
	case p.Wait != "" && c.presenceOf(p.Wait) != Awaited: // waiting for a check, as the reasons already show
	case p.Wait != "":
		add(p.Wait, placement.ReasonAwaited, "waiting for "+p.Wait+" to respond")
	case p.Node == "":
	case p.Node != g.Owner:
		out.Why = c.explainGrant(out.Why, g, p)
	case g.Redefined():
		for _, node := range c.awaitedStops(g, g.Owner, c.requiredProofInPlace(g)) {
			add(node, placement.ReasonWaitingStop, c.whyStopIsUnknown(g, node))
		}
	default:
		for _, node := range c.awaitedByStart(g) {
			add(node, placement.ReasonWaitingStop, c.explainGate(g, node))
		}
	}

	if p.Node == "" && c.log.State.DatabaseOf(g).Electing { // the answer may yet make a node eligible
		if node := c.databases().AwaitedAnswer(g); node != "" {
			out.Why = append(out.Why, c.explainObstacle(g, obstacle{kind: positionAwaited, node: node}))
		}
	}
	out.Why = append(out.Why, c.explainOrdering(g, p)...)
}

// withLinkProblems returns a copy of placement's reasons in which no node with a linkProblem counts as ready.
func (c *Coordinator) withLinkProblems(g *state.Group, reasons []api.Reason) []api.Reason {
	reasons = slices.Clone(reasons)
	for i, r := range reasons {
		if reason := c.linkProblem(g, r.Node); reason != "" && r.Code == placement.ReasonReady {
			reasons[i] = placement.ReasonOn(r.Node, placement.ReasonNoLink, "it would not work", reason)
		}
	}
	return reasons
}

// linkProblem returns why an address of the group would not work on a standby node, such as a missing carrier, or "".
func (c *Coordinator) linkProblem(g *state.Group, node string) string {
	report := c.peers.report(node, g.Spec.Name)
	if node == g.Owner || !report.Soft {
		return ""
	}
	for _, r := range report.Resources {
		if def, _ := g.Resource(r.Name); def.Address && r.State == api.ResourceStopped && r.Reason != "" {
			return r.Name + ": " + r.Reason
		}
	}
	return ""
}

// ownerlessState returns the state of a stopped group that should run and has no owner.
func (c *Coordinator) ownerlessState(name string, g *state.Group, p placement.Decision) api.GroupState {
	switch {
	case c.placer.isNew(name, g, p):
		return api.GroupStarting
	case p.Node != "" || p.Wait != "":
		return api.GroupWaiting
	case g.Halted != "", slices.ContainsFunc(g.Spec.Nodes, func(n string) bool { return g.FailedOn(n) != nil }):
		return api.GroupFailed
	}
	return api.GroupWaiting
}

// DescribeCluster fills in the cluster-wide fields of the status that only the coordinator knows.
func (c *Coordinator) DescribeCluster(s *api.Status) {
	s.Coordinator = c.Self
	s.Quorum = true
	s.LogUnwritable = c.logUnwritable()
	tolerance := c.admission.failureTolerance()
	s.FailureTolerance = max(tolerance-len(c.slowVoters()), 0)
	if tolerance == 0 && c.admission.spareVoters() > 0 {
		s.Relay = c.worstRelay()
	}
	s.DuplicateNodes = c.duplicateNodes()
	s.Lag = c.lagStatus()
	if p := c.log.State.Pending; p != nil && slices.Equal(p.Config.Voters(), c.log.State.Config.Voters()) {
		s.Preparing = cmp.Or(c.preparationWaitsFor(p), "the nodes are ready, and the change is being activated")
	}
	if p := c.log.State.Pending; c.log.State.TimingIsChanging() {
		s.Timing = &api.TimingChange{
			Keepalive: p.Config.Keepalive.Milliseconds(), Deadtime: p.Config.Deadtime.Milliseconds(),
			DeadtimeInUse: c.consensus.LongestDeadtime().Milliseconds(), WaitsFor: c.nodesYetToConfirm(p),
		}
	}
}

// DescribeNode adds what the node out.Name has reported, and returns the node's presence. out.State is set only for a
// leaving node, and out.Starts only for a node in a crash loop.
func (c *Coordinator) DescribeNode(out *api.NodeStatus) Presence {
	current := c.presenceOf(out.Name)
	p := c.peers[out.Name]
	if p == nil {
		return current
	}

	out.Late = p.lateCount
	out.NoPing = p.NoPing
	out.Softdog = p.Softdog
	out.EarliestReset = p.EarliestReset.Milliseconds()
	out.ClockAhead = p.clockAhead
	out.Leftovers = p.leftovers(c.log.State)
	if current == Present {
		out.DiskSlow = c.slowDisk(out.Name)
		out.Problems = p.problems
		out.SealedWith = p.witness.Key
	}
	if out.Name != c.Self && current != Silent {
		out.DiskFault = p.Disk.Fault
	}

	joined := c.log.State.Node(out.Name).Joined
	if joined && c.isSilent(out.Name) {
		current = Silent // also if its daemon has exited without a leave entry
	}
	if current == Silent && joined {
		out.SilentSince = c.silentSince(out.Name).Wall
	}
	if c.IsLeaving(out.Name) && joined {
		out.State = api.NodeLeaving
	} else if p.crashLooping {
		out.Starts = len(p.starts)
	}
	return current
}

// IsLost reports whether a node is silent or has been fenced.
func (c *Coordinator) IsLost(node string) bool {
	ns := c.log.State.Node(node)
	fenced := ns.FencedBoot != "" && !ns.Joined
	return fenced || c.presenceOf(node) == Silent
}

// CheckReports returns a node's newest check results in no particular order, or nil for a silent node.
func (c *Coordinator) CheckReports(node string) []protocol.CheckReport {
	p := c.peers[node]
	if p == nil || c.isSilent(node) {
		return nil
	}
	return slices.Collect(maps.Values(p.checks))
}

// CollectReports adds to byNode the reports on a group from all nodes that are not silent.
func (c *Coordinator) CollectReports(group string, byNode map[string]protocol.GroupReport) {
	for node, p := range c.peers {
		if r, ok := p.report[group]; ok && !c.isSilent(node) {
			byNode[node] = r
		}
	}
}

// OutlivesDaemon reports whether a group would be unaffected by a stop of the owner's daemon, because the owner reports
// the addresses as permanent or the group as stopped.
func (c *Coordinator) OutlivesDaemon(g *state.Group) bool {
	r := c.peers.report(g.Owner, g.Spec.Name)
	return r.Permanent || r.State == api.GroupStopped
}

// leftovers returns NodeStatus.Leftovers.
func (p *peer) leftovers(s *state.State) (names []string) {
	for group, report := range p.report {
		if report.State != api.GroupBlocked || s.Groups[group] != nil {
			continue
		}
		for _, r := range report.Resources {
			if r.State == api.ResourceStopFailed {
				names = append(names, group+"/"+r.Name)
			}
		}
	}
	slices.Sort(names)
	return names
}
