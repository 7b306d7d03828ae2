package coordinator

import (
	"cmp"
	"fmt"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
)

// place returns where a group ought to run, by this coordinator's knowledge of the nodes. g may be a
// changed copy of the group's state. It may start delays.
func (pl *placer) place(g *state.Group) placement.Decision {
	if set := pl.coordinator.log.State.PlannedWith(g.Spec.Name); set != nil {
		return pl.planWith(g, set).of(g.Spec.Name)
	}
	return pl.placeAlone(g)
}

// placeAlone is place as if the group were apart from no other.
func (pl *placer) placeAlone(g *state.Group) placement.Decision {
	pl.describe(g, &pl.described, false)
	return pl.planner.Place(&pl.described)
}

// describe writes placement's inputs for a group to out, whose memory it uses again.
func (pl *placer) describe(g *state.Group, out *placement.Group, withOthers bool) {
	c, name := pl.coordinator, g.Spec.Name
	*out = placement.Group{
		Name: name, Down: cmp.Or(g.DownReason(), pl.downWithPrerequisite(g)),
		Owner: g.Owner, Last: g.Last, Moved: g.Moved,
		AutoFailback: g.Spec.AutoFailback, MoveByWeight: g.Spec.MoveByWeight, Preferred: g.Spec.Preferred,
		Candidates: out.Candidates[:0],
	}
	if withOthers {
		pl.describeApart(g, out)
	}
	if out.Down.Code != "" {
		return
	}

	out.HolderAwaited = out.Holder() != "" && c.presenceOf(out.Holder()) == Awaited
	pl.forgetSoftFailures(g)
	for _, node := range g.Spec.Nodes {
		out.Candidates = append(out.Candidates, placement.Candidate{
			Node: node, Excluded: pl.whyExcluded(g, node), Copy: pl.rankedCopy(g, node), OldData: g.WhyOutdated(node),
			Checks: pl.fitness(g, node), Shortage: pl.shortage(g, node), Disk: c.diskFault(node), LinkDown: pl.hasSoftFailure(g, node),
		})
	}
	if g.HasDatabase() {
		pl.describeDatabase(g, out)
	}
	for _, i := range pl.planner.FailbackTargets(out) {
		out.Candidates[i].FailbackReady = pl.failbackReady(g, g.Spec.Nodes[i])
	}
}

// whyExcluded returns why a node must not run a group, or a zero Reason.
func (pl *placer) whyExcluded(g *state.Group, node string) api.Reason {
	no := func(code placement.ReasonCode, format string, a ...any) api.Reason {
		return api.Reason{Node: node, Code: code, Text: fmt.Sprintf(format, a...)}
	}
	ns := pl.coordinator.log.State.Nodes[node]
	switch pl.coordinator.presenceOf(node) {
	case Silent:
		return no(placement.ReasonSilent, "%s has been silent for deadtime", node)
	case Absent:
		return no(placement.ReasonNotIn, "%s %s", node, ns.WhyAbsent())
	case Awaited:
		return no(placement.ReasonAwaited, "%s has not answered yet", node)
	}
	switch f := g.FailedOn(node); {
	case ns != nil && ns.Maintenance && node != g.Owner:
		return no(placement.ReasonMaintenance, "%s is in maintenance", node).Until("haven node ready %s", node)
	case ns != nil && ns.Standby:
		return no(placement.ReasonStandby, "%s is in standby", node).Until("haven node online %s", node)
	case g.Banned(node):
		return no(placement.ReasonBanned, "banned from %s by hand", node).Until("haven resource clear %s %s", g.Spec.Name, node)
	case f != nil && f.Fatal:
		what := fmt.Sprintf("%s of %s failed", f.Action, f.Resource)
		return placement.ReasonOn(node, placement.ReasonFailed, what, f.Reason).Until("haven resource cleanup %s", g.Spec.Name)
	case f != nil:
		return no(placement.ReasonFailed, "%s failed %d times on %s, limit %d: %s", f.Resource, f.Count, node, f.Limit, f.Reason).
			Until("haven resource cleanup %s", g.Spec.Name)
	}
	return pl.whyUnfit(g, node)
}
