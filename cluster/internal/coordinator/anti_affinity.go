package coordinator

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/config"
)

// conflictingGroup returns a group that must be apart from the named group and is not known to have stopped on the
// node, or "". A group whose hooks are still running has not stopped, because hooks may stop services.
func (c *Coordinator) conflictingGroup(name, node string) string {
	for _, other := range c.log.State.ApartFrom(name) {
		o := c.log.State.Groups[other]
		if o == nil || !slices.Contains(c.possibleHosts(other, o), node) {
			continue
		}
		stopped, confirmed := c.knownStopped(other, o, node, config.RequiresFencing)
		if !stopped || !confirmed || c.nodeRunningHooks(o) == node {
			return other
		}
	}
	return ""
}

// plan holds the placements of a set of groups that are connected by anti-affinity (the key apart).
type plan struct {
	groups    []string
	decisions []placement.Decision
}

func (p *plan) of(name string) placement.Decision { return p.decisions[slices.Index(p.groups, name)] }

// planWith returns the plan for a set of groups. g is one of them, and may be a changed copy. The other groups of the set
// are asked about next, so the plan for the actual groups is memoized.
func (pl *placer) planWith(g *state.Group, set []string) *plan {
	c := pl.coordinator
	if g != c.log.State.Groups[g.Spec.Name] {
		return pl.computePlan(g, set)
	}
	return pl.plans.Get(c.Context, set[0], func() *plan { return pl.computePlan(g, set) })
}

// computePlan is planWith without the memo.
func (pl *placer) computePlan(g *state.Group, set []string) *plan {
	groups := make([]placement.Group, len(set))
	failbackTargets := make([][]string, len(set))
	for i, name := range set {
		member := g
		if name != g.Spec.Name {
			member = pl.coordinator.log.State.Groups[name]
		}
		failbackTargets[i] = pl.describe(member, &groups[i], true)
	}
	decisions := placement.Plan(groups)
	for i := range decisions {
		decisions[i].FailbackTargets = failbackTargets[i]
	}
	return &plan{groups: set, decisions: decisions}
}

// describeApart adds what placement needs to know of a group that is planned with others.
func (pl *placer) describeApart(g *state.Group, out *placement.Group) {
	c, name := pl.coordinator, g.Spec.Name
	def, _ := c.log.State.Configured(name)
	out.Apart = def.Apart
	out.WithOthers = true
	// A lagging replica sends the readers to the primary, which must stay.
	out.Follows = c.consensus.Config().FollowedDatabases(&def)
	out.Fixed = c.log.State.Frozen(g) || len(g.Blocks) > 0
	out.Running = pl.mayBeRunning(g, g.Owner)
	i := slices.IndexFunc(g.Adoption.Found, func(n string) bool { return c.runsUnadopted(n, g) })
	if i >= 0 && g.Owner == "" {
		out.Owner = g.Adoption.Found[i] // the group is about to be adopted on that node
	}
	for _, node := range c.possibleHosts(name, g) {
		reported := c.peers.report(node, name).State
		active := reported != "" && reported != api.GroupStopped
		if out.Fixed && (node == g.Owner || active) {
			out.Occupies = append(out.Occupies, node)
			if node != g.Owner && reported == api.GroupUnknown {
				out.Unprobed = append(out.Unprobed, node)
			}
		}
	}

	prerequisites := config.Reachable(c.log.State.Prerequisites, g)
	out.Fixed = out.Fixed || out.Owner == "" && slices.ContainsFunc(prerequisites, pl.staysDown)
	if c.actual == nil && out.Down.Code == "" { // a prediction looks past this wait
		// Only a wait for a silent node holds the group. A prerequisite that is merely down must not count, because the
		// prerequisite may have stopped to make room for this very group.
		isHeldUp := func(prerequisite *state.Group) bool {
			return c.whyDown(prerequisite) != "" && c.mayRunOnSilentNode(prerequisite, c.requiredProof(prerequisite))
		}
		out.AwaitsSilentNode = c.mayRunOnSilentNode(g, c.requiredProof(g)) || slices.ContainsFunc(prerequisites, isHeldUp)
	}
}

// mayRunOnSilentNode reports whether a start that requires the given proof would have to wait for a silent node.
func (c *Coordinator) mayRunOnSilentNode(g *state.Group, requires config.Requires) bool {
	return slices.ContainsFunc(c.possibleHosts(g.Spec.Name, g), func(node string) bool {
		stopped, _ := c.knownStopped(g.Spec.Name, g, node, requires)
		return !stopped && c.isSilent(node)
	})
}

// staysDown reports whether a group is down, and would get no node even if no other group were in its way.
func (pl *placer) staysDown(g *state.Group) bool {
	if pl.coordinator.whyDown(g) == "" {
		return false
	}
	d := pl.placeAlone(g)
	noNode := d.Node == "" && d.Wait == ""
	return noNode || len(g.Blocks) > 0 || pl.coordinator.log.State.Frozen(g)
}

// sideEffectOfMove describes an effect of a move on another group that the operator may not expect, or returns "". The
// other group would either stop, or have to move despite being listed first. trial is the moved group as the request
// would leave it.
func (c *Coordinator) sideEffectOfMove(trial *state.Group, req *api.Request) string {
	set := c.log.State.PlannedWith(req.Group)
	if set == nil || req.Force {
		return ""
	}
	w := c.copyWithout("")
	before := w.placer.planWith(c.log.State.Groups[req.Group], set)
	after := w.placer.planWith(trial, set)
	for i, name := range set {
		owner := c.log.State.Groups[name].Owner
		d := after.decisions[i]
		switch {
		case d.YieldsTo == "" || before.decisions[i].Node != owner:
		case d.Node == "":
			return fmt.Sprintf("%s would stop on %s, because it must not share a node with %s and has no other node", name,
				owner, d.YieldsTo)
		case i < slices.Index(set, req.Group) && req.Ends == 0: // both groups return when a timed move ends
			return fmt.Sprintf("%s, which is listed first, would move from %s to %s, because it must not share a node with %s",
				name, owner, d.Node, d.YieldsTo)
		}
	}
	return ""
}
