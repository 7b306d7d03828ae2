package status

import (
	"fmt"
	"maps"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/cluster/protocol"
	"haven/internal/phrase"
)

// unknownGroups returns what this node knows of the groups without a view. reason says why the view is missing.
func (rep *Reporter) unknownGroups(reason api.Reason) []api.GroupStatus {
	st := rep.consensus.Log.State
	var reasons []api.Reason
	for _, n := range rep.consensus.Config().Nodes {
		if job := rep.fencingStatus(n.Name, st.Nodes[n.Name]); job != nil {
			reasons = append(reasons, fencingReason(n.Name, job))
		}
	}
	reasons = slices.Clip(append(reasons, reason))
	all := make([]api.GroupStatus, 0, len(st.Groups))
	for _, g := range st.OrderedGroups() {
		all = append(all, rep.groupStatus(g, reasons))
	}
	return all
}

// groupStatus returns the status of a group. unknown lists the reasons why only this node's knowledge is available. If
// unknown is nil, this node is the coordinator, and the reports of all nodes are used.
func (rep *Reporter) groupStatus(g *state.Group, unknown []api.Reason) api.GroupStatus {
	name := g.Spec.Name
	st := rep.consensus.Log.State
	out := api.GroupStatus{
		Name: name, Line: api.Output(g.Spec.Text), Owner: g.Owner, Grant: g.Index, Kept: g.Kept(),
		Wanted: g.Wanted(), Requires: string(g.Spec.Requires), Moved: g.Moved,
		Bans: slices.Clone(g.Bans), Failures: slices.Clone(g.Failures), Maintenance: g.Maintenance,
		Unmanaged: g.Unmanaged, Needs: slices.Clone(g.Spec.Needs),
		HasServices: !g.Spec.AddressesOnly(), Apart: st.ApartFrom(name), After: g.Spec.After,
		StoppedWith: st.StoppedWith(g), Suspended: g.Target == state.TargetSuspended, Removed: g.Removed(),
		DoubleMounts: g.DoubleMounts(), ResourceStops: slices.Clone(g.ResourceStops),
		RunsOnce: st.Config.RunsOnce(&g.Spec),
	}
	if g.TimedMove != nil {
		out.Home = g.TimedMove.Home
	}
	if st.HasNewestCopy(g) {
		out.Newest = map[string]string{}
	}
	for r, n := range st.NewestCopies(g) {
		if n.Exists() && !n.Disputed {
			out.Newest[r.Name] = n.Holder.Node
		}
		if n.Exists() && !n.Presumed && n.Diverged == nil && n.Holder.Member() != "" {
			out.Outdated = append(out.Outdated, r.Name)
		}
		if n.Diverged != nil {
			out.Diverged = append(out.Diverged, *n.Diverged)
		}
		if mismatch := st.MismatchOf(g, *r); mismatch.Exists() {
			out.Mismatches = append(out.Mismatches, api.Mismatch{Resource: r.Name, Restored: mismatch.Restored})
		}
	}
	rep.addResourceStatuses(&out, g, unknown == nil)

	out.Why = unknown
	if unknown == nil {
		rep.coordinator.ExplainPlacement(&out, g)
	}
	if st.Frozen(g) {
		out.Why = append(out.Why,
			api.Reason{Code: placement.ReasonFrozen, Text: "Haven is not managing it: " + st.FrozenBy(g)})
	}
	if unknown == nil {
		for _, n := range rep.coordinator.FencingTargets(g) {
			if job := rep.fencingStatus(n, st.Nodes[n]); job != nil {
				out.Why = append(out.Why, fencingReason(n, job))
			}
		}
	}
	if len(g.Blocks) > 0 {
		out.State = api.GroupBlocked
		rep.explainBlocks(&out, g)
	}
	return out
}

// addResourceStatuses fills in the state of a group and its resources. It uses the reports of all nodes if all is set,
// and otherwise only this node's report.
func (rep *Reporter) addResourceStatuses(out *api.GroupStatus, g *state.Group, all bool) {
	name := out.Name
	reports := map[string]protocol.GroupReport{}
	if all {
		rep.coordinator.CollectReports(name, reports)
	} else if report, ok := rep.local.GroupReport(name); ok {
		reports[rep.step.Self] = report
	}
	mergeReports(out, reports)
	out.Database = databaseStatus(rep.consensus.Log.State, g, reports)
	if g.Spec.Hooks.Any() {
		for _, node := range slices.Sorted(maps.Keys(reports)) {
			out.HookFailures = append(out.HookFailures, hookFailures(g, node, reports[node])...)
			out.AwaitHooks = out.AwaitHooks || reports[node].AwaitHooks
		}
	}

	noneActive := out.State == api.GroupUnknown || out.State == "" || len(reports) == 0
	if !all && out.State == api.GroupStopped {
		out.State = api.GroupUnknown // the group may run on another node
	} else if g.Owner == "" && noneActive {
		out.State = api.GroupStopped
	}
	if out.Resources == nil {
		state := api.ResourceStopped
		if g.Owner != "" {
			state = api.ResourceUnknown
		}
		for _, r := range g.Spec.Resources {
			out.Resources = append(out.Resources, api.ResourceStatus{Name: r.Name, Agent: r.Agent, State: state, DetailsCommand: r.Details})
		}
	}
}

// explainBlocks adds a reason for each resource that blocks the group.
func (rep *Reporter) explainBlocks(out *api.GroupStatus, g *state.Group) {
	st := rep.consensus.Log.State
	name := out.Name
	for _, b := range g.Blocks {
		obstacle := st.WhyNotFenced(g, b.Node)
		if obstacle == "" && rep.consensus.Active() && !rep.coordinator.KeepsQuorumWithout(b.Node) {
			obstacle = "there would be no quorum without " + b.Node + ", so it is not fenced"
		}
		if b.Fence && obstacle == "" {
			out.Why = append(out.Why, g.BlockReason(b, placement.ReasonFencing, "; "+b.Node+" is being fenced because of this"))
			continue
		}
		out.Why = append(out.Why,
			g.BlockReason(b, placement.ReasonBlocked, " (check that node, then run `haven resource cleanup "+phrase.Shell(name)+"`)"))
		if b.Fence {
			out.Why = append(out.Why, api.Reason{Node: b.Node, Code: placement.ReasonNotFenced, Text: obstacle})
		}
	}
}

// OutlivesDaemon reports whether the addresses of an owned group are known to stay when its owner's daemon stops.
func (rep *Reporter) OutlivesDaemon(g *state.Group) bool {
	if rep.consensus.Active() {
		return rep.coordinator.OutlivesDaemon(g)
	}
	permanent := func(s api.GroupStatus) bool { return s.Name == g.Spec.Name && s.Permanent }
	return rep.view != nil && slices.ContainsFunc(rep.view.Groups, permanent)
}

// hookFailures returns the hook failures in a node's report that still count: the hook exists, and no cleanup
// has come since.
func hookFailures(g *state.Group, node string, rep protocol.GroupReport) (failures []api.HookFailure) {
	for _, f := range rep.HookFailures {
		f.Node = node
		if f.Cleaned >= g.Cleaned && g.Spec.Hooks.Command(f.Hook) != nil {
			failures = append(failures, f)
		}
	}
	return failures
}

// mergeReports fills in the state and the resources from the nodes' reports.
func mergeReports(g *api.GroupStatus, reports map[string]protocol.GroupReport) {
	nodes := slices.Sorted(maps.Keys(reports))
	shown := g.Owner
	for _, node := range nodes {
		rank := rankOfReport(reports[node].State, node == g.Owner)
		if rank > 0 && rank >= rankOfReport(reports[shown].State, shown == g.Owner) {
			shown = node
		}
	}

	g.State = api.GroupUnknown
	if r, ok := reports[shown]; ok {
		g.State = r.State
		g.Resources = r.Resources // no copy is needed, because a report never changes
	}
	for _, node := range nodes {
		g.Interference = append(g.Interference, reports[node].Interference...)
		if node == shown {
			continue
		}
		for _, r := range reports[node].Resources {
			if r.State != api.ResourceStopped && r.State != api.ResourceUnknown {
				g.Elsewhere = append(g.Elsewhere, r)
			}
		}
	}
	g.Permanent = reports[g.Owner].Permanent
	g.Forwarding = reports[g.Owner].Forwarding
	g.Pinned = reports[g.Owner].CopyState.Sole
}

// rankOfReport says how well a node's report describes a group. The status shows the report with the highest rank.
func rankOfReport(reported api.GroupState, isOwner bool) int {
	switch {
	case reported == "":
		return 0
	case isOwner && reported == api.GroupRunning:
		return 4 // the owner's resources must never be shown as the duplicates
	case reported == api.GroupBlocked:
		return 3
	case isOwner:
		return 2
	case reported != api.GroupStopped:
		return 1
	}
	return 0
}

// fencingReason says that a group waits for the fencing of a node.
func fencingReason(node string, job *api.FencingStatus) api.Reason {
	text := fmt.Sprintf("%s must be fenced first (%s)", node, job.State)
	if job.Reason != "" {
		text += fmt.Sprintf(": %s; if you have verified that it is powered off: `haven node confirm-fenced %s`", job.Reason,
			node)
	}
	return api.Reason{Node: node, Code: placement.ReasonWaitingFencing, Text: text, Output: job.Output}
}
