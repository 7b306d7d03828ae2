package cluster

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/coordinator"
	"haven/cluster/internal/state"
	"haven/cluster/internal/step"
	"haven/cluster/placement"
	"haven/cluster/protocol"
)

// unknownGroups returns what this node knows of the groups without a view, and why it knows no more.
func (c *Core) unknownGroups(why api.Reason) []api.GroupStatus {
	st := c.consensus.Log.State
	var reasons []api.Reason
	for _, n := range c.consensus.Config().Nodes {
		if job := c.fencingStatus(n.Name, st.Nodes[n.Name]); job != nil {
			reasons = append(reasons, coordinator.FencingReason(n.Name, job))
		}
	}
	reasons = slices.Clip(append(reasons, why))
	all := make([]api.GroupStatus, 0, len(st.Groups))
	for _, g := range st.OrderedGroups() {
		all = append(all, c.groupStatus(g, reasons))
	}
	return all
}

// groupStatus returns the status of a group: the coordinator's if unknown is nil, and else that of unknownGroups.
func (c *Core) groupStatus(g *state.Group, unknown []api.Reason) api.GroupStatus {
	name := g.Spec.Name
	st := c.consensus.Log.State
	out := api.GroupStatus{Name: name, Line: g.Spec.Text, Owner: g.Owner, Grant: g.Index, Wanted: g.Wanted && !g.Removed,
		Requires: string(g.Spec.Requires), Moved: g.Moved, Bans: slices.Clone(g.Bans),
		Failures: slices.Clone(g.Failures), Maintenance: g.Maintenance, Unmanaged: g.Unmanaged,
		Needs: slices.Clone(g.Spec.Needs), HasServices: !g.Spec.AddressesOnly(),
		Apart: st.ApartFrom(name), After: g.Spec.After, StoppedWith: st.StoppedWith(g)}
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
		c.coordinator.ExplainPlacement(&out, g)
	}
	if st.Frozen(g) {
		out.Why = append(out.Why, api.Reason{Code: placement.ReasonFrozen, Text: "it is not touched: " + st.FrozenBy(g)})
	}
	if unknown == nil {
		for _, n := range c.coordinator.FencingTargets(g) {
			if job := c.fencingStatus(n, st.Nodes[n]); job != nil {
				out.Why = append(out.Why, coordinator.FencingReason(n, job))
			}
		}
	}
	if len(g.Blocks) > 0 {
		out.State = api.GroupBlocked
		c.explainBlocks(&out, g)
	}
	return out
}

// addResourceStatuses fills in what runs, from the reports that this node has: of all nodes, or only its own.
func (c *Core) addResourceStatuses(out *api.GroupStatus, g *state.Group, all bool) {
	name := out.Name
	reports := map[string]protocol.GroupReport{}
	if all {
		c.coordinator.CollectReports(name, reports)
	} else if report, ok := c.local.GroupReport(name); ok {
		reports[c.Self] = report
	}
	coordinator.MergeReports(out, reports)
	out.Database = coordinator.DatabaseStatus(g, reports)
	if g.Spec.Hooks.Any() {
		for _, node := range step.SortedKeys(reports) {
			out.HookFailures = append(out.HookFailures, coordinator.HookFailures(g, node, reports[node])...)
			out.AwaitHooks = out.AwaitHooks || reports[node].AwaitHooks
		}
	}
	if !all && out.State == api.GroupStopped {
		out.State = api.GroupUnknown // it may run on another node
	} else if g.Owner == "" && (out.State == api.GroupUnknown || out.State == "" || len(reports) == 0 || out.State == api.GroupStopped) {
		out.State = api.GroupStopped
	}
	if out.Resources == nil {
		state := api.ResourceStopped
		if g.Owner != "" {
			state = api.ResourceUnknown
		}
		for _, r := range g.Spec.Resources {
			out.Resources = append(out.Resources, api.ResourceStatus{Name: r.Name, Agent: r.Agent, State: state})
		}
	}
}

// explainBlocks adds a reason for each resource that blocks the group.
func (c *Core) explainBlocks(out *api.GroupStatus, g *state.Group) {
	st, name := c.consensus.Log.State, out.Name
	for _, b := range g.Blocks {
		whyNot := st.WhyNotFenced(g, b.Node)
		if whyNot == "" && c.consensus.Active() && !c.coordinator.KeepsQuorumWithout(b.Node) {
			whyNot = "there would be no quorum without " + b.Node + ", so it is not fenced"
		}
		if b.Fence && whyNot == "" {
			out.Why = append(out.Why, g.BlockReason(b, placement.ReasonFencing, "; "+b.Node+" is fenced for it"))
			continue
		}
		out.Why = append(out.Why, g.BlockReason(b, placement.ReasonBlocked, " (check that node, then `haven resource cleanup "+name+"`)"))
		if b.Fence {
			out.Why = append(out.Why, api.Reason{Node: b.Node, Code: placement.ReasonNotFenced, Text: whyNot})
		}
	}
}
