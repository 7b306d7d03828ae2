package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"haven/cluster/placement"
	"haven/config"
)

// unknownGroups returns what this node knows of the groups without a view, and why it knows no more.
func (c *Core) unknownGroups(why Reason) []GroupStatus {
	st := c.replica.log.state
	var reasons []Reason
	for _, n := range c.replica.conf().Nodes {
		if job := c.fencingStatus(n.Name, st.Nodes[n.Name]); job != nil {
			reasons = append(reasons, fencingReason(n.Name, job))
		}
	}
	reasons = slices.Clip(append(reasons, why))
	all := make([]GroupStatus, 0, len(st.Groups))
	for _, g := range st.groups() {
		all = append(all, c.groupStatus(g, reasons))
	}
	return all
}

// groupStatus returns the status of a group: the coordinator's if unknown is nil, and else that of unknownGroups.
func (c *Core) groupStatus(g *groupState, unknown []Reason) GroupStatus {
	name := g.Group.Name
	st := c.replica.log.state
	out := GroupStatus{Name: name, Line: g.Group.Text, Owner: g.Owner, Grant: g.Index, Wanted: g.Wanted && !g.Removed,
		Requires: string(g.Group.Requires), Moved: g.Moved, Bans: slices.Clone(g.Bans),
		Failures: slices.Clone(g.Failures), Maintenance: g.Maintenance, Unmanaged: g.Unmanaged,
		Needs: slices.Clone(g.Group.Needs), HasServices: !g.Group.AddressesOnly(),
		Apart: st.apartFrom(name), After: g.Group.After, StoppedWith: st.stoppedWith(g)}
	if g.Owner != "" {
		out.Requires = string(g.Requires)
	}
	if g.TimedMove != nil {
		out.Home = g.TimedMove.Home
	}
	for _, n := range g.Newest {
		if n.Diverged != nil {
			out.Diverged = append(out.Diverged, *n.Diverged)
		}
	}
	if lost := g.Database.Diverged; lost != nil {
		out.Diverged = append(out.Diverged, *lost)
	}
	c.addResourceStatuses(&out, g, unknown == nil)
	if out.Why = unknown; unknown == nil {
		c.lead.explainPlacement(&out, g)
	}
	if st.frozen(g) {
		out.Why = append(out.Why, Reason{Code: placement.ReasonFrozen, Text: "it is not touched: " + st.frozenBy(g)})
	}
	if unknown == nil {
		for _, n := range c.lead.mightRun(name, g) {
			if job := c.fencingStatus(n, st.Nodes[n]); job != nil && c.lead.required(g) == config.RequiresFencing {
				out.Why = append(out.Why, fencingReason(n, job))
			}
		}
	}
	if len(g.Blocks) > 0 {
		out.State = GroupBlocked
		c.explainBlocks(&out, g)
	}
	return out
}

// addResourceStatuses fills in what runs, from the reports that this node has: of all nodes, or only its own.
func (c *Core) addResourceStatuses(out *GroupStatus, g *groupState, all bool) {
	name := out.Name
	reports := map[string]GroupReport{}
	if all {
		for node, p := range c.lead.peers {
			if r, ok := p.report[name]; ok && !c.lead.isSilent(node) {
				reports[node] = r
			}
		}
	} else if r := c.local.groups[name]; r != nil && r.reported.Group != "" {
		reports[c.node] = r.reported
	}
	mergeReports(out, reports)
	out.Database = databaseStatus(g, reports)
	if g.Group.Hooks.Any() {
		for _, node := range sortedKeys(reports) {
			out.HookFailures = append(out.HookFailures, hookFailures(g, node, reports[node])...)
			out.AwaitHooks = out.AwaitHooks || reports[node].AwaitHooks
		}
	}
	if !all && out.State == GroupStopped {
		out.State = GroupUnknown // it may run on another node
	} else if g.Owner == "" && (out.State == GroupUnknown || out.State == "" || len(reports) == 0 || out.State == GroupStopped) {
		out.State = GroupStopped
	}
	if out.Resources == nil {
		state := ResourceStopped
		if g.Owner != "" {
			state = ResourceUnknown
		}
		for _, r := range g.Group.Resources {
			out.Resources = append(out.Resources, ResourceStatus{Name: r.Name, Agent: r.Agent, State: state})
		}
	}
}

// mergeReports fills in the state and the resources from the nodes' reports. It prefers the
// report of a node where the group is blocked, then the owner's.
func mergeReports(g *GroupStatus, reports map[string]GroupReport) {
	nodes := slices.Sorted(maps.Keys(reports))
	seen := g.Owner
	for _, node := range nodes {
		if r := reports[node]; r.State != GroupStopped && (seen == "" || seen != g.Owner || reports[seen].State == "" || r.State == GroupBlocked) {
			seen = node
		}
	}
	g.State = GroupUnknown
	if r, ok := reports[seen]; ok {
		g.State = r.State
		g.Resources = r.Resources // a report never changes
	}
	for _, node := range nodes {
		g.Interference = append(g.Interference, reports[node].Interference...)
		if node == seen {
			continue
		}
		for _, r := range reports[node].Resources {
			if r.State != ResourceStopped && r.State != ResourceUnknown {
				g.Elsewhere = append(g.Elsewhere, r)
			}
		}
	}
	g.Permanent, g.Pinned = reports[g.Owner].Permanent, reports[g.Owner].CopyState.Sole
}

// explainPlacement adds what only the coordinator knows: where the group should run, and
// what it waits for.
//
//nolint:gocyclo // a list of reasons in their order
func (c *coordinator) explainPlacement(out *GroupStatus, g *groupState) {
	name := out.Name
	p := c.placer.place(g)
	out.Why, out.Pinned = c.withLinkProblems(g, p.Reasons), cmp.Or(out.Pinned, c.pinnedDatabase(g))
	if why := c.placer.keepsOldDefinition(name, g); why != "" {
		out.Why = append(out.Why, Reason{Code: placement.ReasonOldDefinition, Cause: why,
			Text: "it keeps its old definition, because no node can run the new one: " + why})
	} else if g.redefined() {
		out.Why = append(out.Why, Reason{Code: placement.ReasonOldLine, Text: g.Owner + " does not have its new line yet"})
	}
	for _, n := range g.Group.Nodes {
		if c.presenceOf(n) == present && c.placer.inspectionOf(name, n) == "" {
			out.Uninspected = append(out.Uninspected, n)
		}
	}
	if a := c.placer.retries[name]; a != nil {
		out.NextTry = a.due
	}
	for i, f := range out.Failures {
		out.Failures[i].Until = c.failureExpiry(g, f)
	}
	switch {
	case p.Wait != "" && c.presenceOf(p.Wait) != awaited: // waiting for a check, as the reasons already show
	case p.Wait != "":
		out.Why = append(out.Why, Reason{Node: p.Wait, Code: placement.ReasonAwaited, Text: "waiting for " + p.Wait + " to answer"})
	case p.Node != "" && (p.Node != g.Owner || c.hasTrimmed(g)):
		requires := c.required(g)
		if p.Node == g.Owner {
			requires = c.requiredInPlace(g)
		}
		for _, n := range c.mightRun(name, g) {
			if n == p.Node {
				continue
			}
			if ok, _ := c.notElsewhere(name, g, n, requires); !ok {
				out.Why = append(out.Why, Reason{Node: n, Code: placement.ReasonWaitingStop, Text: fmt.Sprintf("%s is not known to have stopped it", n)})
			}
		}
		out.Why = append(out.Why, c.explainFormerHolders(g)...)
	}
	if g.Database.Electing {
		if n := c.placer.awaitedAnswer(g); n != "" {
			out.Why = append(out.Why, Reason{Node: n, Code: placement.ReasonAwaited, Text: "waiting for the position of the server on " + n})
		}
	}
	if n := c.runsHooksFor(g); n != "" && p.Node != "" {
		out.Why = append(out.Why, Reason{Node: n, Code: placement.ReasonWaitingStop, Text: n + " has stopped it, and still runs its hooks"})
	}
	out.Why = append(out.Why, c.explainAfter(g, p)...)
	if other := c.inTheWay(name, p.Node); other != "" && p.Node != g.Owner {
		out.Why = append(out.Why, Reason{Node: p.Node, Code: placement.ReasonWaitingApart,
			Text: fmt.Sprintf("%s must be apart from it, and has yet to stop on %s", other, p.Node)})
	}
	if why := c.explainAdoption(name, g); why != nil {
		out.State, out.Why = GroupWaiting, why
	} else if g.Owner == "" && out.State == GroupStopped && out.ShouldRun() {
		out.State = c.ownerlessState(name, g, p)
	}
}

// explainFormerHolders returns the nodes where another group may still run a resource that g has.
func (c *coordinator) explainFormerHolders(g *groupState) (why []Reason) {
	c.eachFormerHolder(g.Group.Name, g, func(other string, o *groupState, node string, requires config.Requires) {
		c.open++ // a change of that group does not touch this one
		if ok, _ := c.notElsewhere(other, o, node, requires); ok {
			return
		}
		text := fmt.Sprintf("%s is not known to have stopped the old line of %s, which has a resource of this group", node, other)
		if o.Removed {
			text = fmt.Sprintf("%s is not known to have stopped %s, which is removed and has a resource of this group", node, other)
		}
		why = append(why, Reason{Node: node, Code: placement.ReasonWaitingStop, Text: text})
	})
	return why
}

// withLinkProblems returns a copy of placement's reasons in which no node with a linkProblem counts as ready.
func (c *coordinator) withLinkProblems(g *groupState, reasons []Reason) []Reason {
	reasons = slices.Clone(reasons)
	for i, r := range reasons {
		if why := c.linkProblem(g, r.Node); why != "" && r.Code == placement.ReasonReady {
			reasons[i] = placement.ReasonOn(r.Node, placement.ReasonNoLink, "it would not work", why)
		}
	}
	return reasons
}

// linkProblem returns why an address of the group would not work if a node started it, such as no carrier; or "".
func (c *coordinator) linkProblem(g *groupState, node string) string {
	p := c.peers[node]
	if p == nil || node == g.Owner || !p.report[g.Group.Name].Soft {
		return ""
	}
	for _, r := range p.report[g.Group.Name].Resources {
		if def, _ := g.resource(r.Name); def.Address && r.State == ResourceStopped && r.Reason != "" {
			return r.Name + ": " + r.Reason
		}
	}
	return ""
}

// ownerlessState is the state of a stopped group that should run and has no owner.
func (c *coordinator) ownerlessState(name string, g *groupState, p placement.Decision) GroupState {
	switch {
	case c.placer.isNew(name, g, p):
		return GroupStarting
	case p.Node != "" || p.Wait != "":
		return GroupWaiting
	case g.Halted != "", slices.ContainsFunc(g.Group.Nodes, func(n string) bool { return g.failedOn(n) != nil }):
		return GroupFailed
	}
	return GroupWaiting
}

// explainBlocks adds a reason for each resource that blocks the group.
func (c *Core) explainBlocks(out *GroupStatus, g *groupState) {
	st, name := c.replica.log.state, out.Name
	for _, b := range g.Blocks {
		whyNot := st.whyNotFenced(g, b.Node)
		if whyNot == "" && c.replica.active() && !c.lead.fencer.keepsQuorumWithout(b.Node) {
			whyNot = "there would be no quorum without " + b.Node + ", so it is not fenced"
		}
		if b.Fence && whyNot == "" {
			out.Why = append(out.Why, g.blockReason(b, placement.ReasonFencing, "; "+b.Node+" is fenced for it"))
			continue
		}
		out.Why = append(out.Why, g.blockReason(b, placement.ReasonBlocked, " (check that node, then `haven resource cleanup "+name+"`)"))
		if b.Fence {
			out.Why = append(out.Why, Reason{Node: b.Node, Code: placement.ReasonNotFenced, Text: whyNot})
		}
	}
}

func fencingReason(node string, job *FencingStatus) Reason {
	text := fmt.Sprintf("%s has to be fenced first (%s)", node, job.State)
	if job.Reason != "" {
		text += fmt.Sprintf(": %s; if you have made sure that it is off: `haven node confirm-fenced %s`", job.Reason, node)
	}
	return Reason{Node: node, Code: placement.ReasonWaitingFencing, Text: text}
}
