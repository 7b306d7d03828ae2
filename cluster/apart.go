package cluster

import (
	"fmt"
	"slices"

	"haven/cluster/placement"
	"haven/config"
)

// Two groups that are apart without a weight never run on one node, not even while one of them stops.
// Placement only prefers such an arrangement: its plan may change at any moment, and a released group
// runs on for a while. Three rules give the guarantee:
//
//   - The coordinator proposes a grant only when the other group is known to have stopped there (inTheWay).
//   - A grant is void if the other group has got the node meanwhile (ownsApart).
//   - A node starts nothing of a group while it has anything of the other (besideApart). A heal or a new
//     configuration can make one node the owner of both, without a grant.

// hardApart returns, for each group, the groups that must not share its node, whichever of the two says so.
func hardApart(groups []config.Group) map[string][]string {
	all := map[string][]string{}
	for i := range groups {
		for _, a := range groups[i].Apart {
			if name := groups[i].Name; a.Weight == 0 && !slices.Contains(all[name], a.Group) {
				all[name], all[a.Group] = append(all[name], a.Group), append(all[a.Group], name)
			}
		}
	}
	return all
}

// apartFrom returns the names of the groups that must not share a node with this one.
func (s *state) apartFrom(name string) []string { return s.listed().hardApart[name] }

// inTheWay returns a group that must be apart from this one and is not known to have stopped on a node, or "".
// Its hooks count, because they may stop services.
func (c *coordinator) inTheWay(name, node string) string {
	for _, other := range c.log.state.apartFrom(name) {
		if o := c.log.state.Groups[other]; o != nil && slices.Contains(c.mightRun(other, o), node) {
			if stopped, sure := c.notElsewhere(other, o, node, config.RequiresFencing); !stopped || !sure || c.runsHooksFor(o) == node {
				return other
			}
		}
	}
	return ""
}

// ownsApart reports whether a node owns a group that must be apart from this one.
func (s *state) ownsApart(name, node string) bool {
	return slices.ContainsFunc(s.apartFrom(name), func(other string) bool { return s.Groups[other] != nil && s.Groups[other].Owner == node })
}

// besideApart reports whether this node may have anything of a group that must be apart from this one. That includes
// what its hooks have started: after a failure or a heal no grant waits for them.
func (ln *localNode) besideApart(lg *localGroup) bool {
	return slices.ContainsFunc(ln.replica.log.state.apartFrom(lg.name), func(name string) bool {
		other := ln.groups[name]
		return other != nil && (other.op != 0 || !other.allStopped() || other.hooks.stopping())
	})
}

// plan is the decisions for a set of groups that apart connects.
type plan struct {
	groups    []string
	decisions []placement.Decision
	change    uint64  // changes.newest when it was made
	at        Instant // and the time
}

func (p *plan) of(name string) placement.Decision { return p.decisions[slices.Index(p.groups, name)] }

// planWith plans a set of groups together. g is one of them, and may be a changed copy. The other
// groups of the set are asked about next, so the newest plan is kept, unless it has a timer running.
func (pl *placer) planWith(g *groupState, set []string) *plan {
	c := pl.coordinator
	actual := g == c.log.state.Groups[g.Group.Name] && !c.changes.none
	if p := pl.planned; actual && p != nil && p.groups[0] == set[0] && p.change == c.changes.newest && p.at == c.now {
		return p
	}
	open, groups := c.open, make([]placement.Group, len(set))
	for i, name := range set {
		if name == g.Group.Name {
			pl.describe(g, &groups[i], true)
		} else {
			pl.describe(c.log.state.Groups[name], &groups[i], true)
		}
	}
	p := &plan{groups: set, decisions: placement.Plan(groups), change: c.changes.newest, at: c.now}
	if actual && c.open == open {
		pl.planned = p
	}
	return p
}

// describeApart adds what placement needs to know of a group that is planned with others.
func (pl *placer) describeApart(g *groupState, out *placement.Group) {
	c, name := pl.coordinator, g.Group.Name
	def, _ := c.log.state.configured(name)
	out.Apart, out.WithOthers = def.Apart, true
	out.Follows = c.replica.conf().ReadBy(&def) // a lagging replica sends the readers to the primary, which must stay
	out.Fixed = c.log.state.frozen(g) || len(g.Blocks) > 0
	out.Running = pl.mayBeRunning(g, g.Owner)
	if i := slices.IndexFunc(g.Adoption.Found, func(n string) bool { return c.leavesAlone(n, g) }); i >= 0 && g.Owner == "" {
		out.Owner = g.Adoption.Found[i] // it is about to be adopted there
	}
	for _, node := range c.mightRun(name, g) {
		r, reported := GroupReport{}, false
		if p := c.peers[node]; p != nil {
			r, reported = p.report[name]
		}
		if out.Fixed && (node == g.Owner || reported && r.State != GroupStopped) {
			out.Occupies = append(out.Occupies, node)
		}
	}
	prerequisites := config.Reachable(c.log.state.prerequisites, g)
	out.Fixed = out.Fixed || out.Owner == "" && slices.ContainsFunc(prerequisites, pl.staysDown)
	if c.actual == nil && out.Down.Code == "" { // a prediction looks past this wait
		// Not whether its prerequisites run: they stop when one of them makes room for it.
		out.Held = c.mayRunOnSilentNode(g) || slices.ContainsFunc(prerequisites, func(first *groupState) bool {
			return c.knownDown(first) != "" && c.mayRunOnSilentNode(first)
		})
	}
}

// mayRunOnSilentNode reports whether a grant of the group would have to wait for a silent node.
func (c *coordinator) mayRunOnSilentNode(g *groupState) bool {
	return slices.ContainsFunc(c.mightRun(g.Group.Name, g), func(node string) bool {
		stopped, _ := c.notElsewhere(g.Group.Name, g, node, c.required(g))
		return !stopped && c.isSilent(node)
	})
}

// staysDown reports whether a group is down, and would get no node even if no other group were in its way.
func (pl *placer) staysDown(g *groupState) bool {
	if pl.coordinator.knownDown(g) == "" {
		return false
	}
	d := pl.placeAlone(g)
	return d.Node == "" && d.Wait == "" || len(g.Blocks) > 0 || pl.coordinator.log.state.frozen(g)
}

// harmOfMove returns what a move would do to another group that the operator may not expect, or "": it would
// stop, or it would move although it is listed first. try is the group after the order.
func (c *coordinator) harmOfMove(try *groupState, o *Order) string {
	set := c.log.state.listed().planned[o.Group]
	if set == nil || o.Force {
		return ""
	}
	w := c.without("")
	before, after := w.placer.planWith(c.log.state.Groups[o.Group], set), w.placer.planWith(try, set)
	for i, name := range set {
		owner, d := c.log.state.Groups[name].Owner, after.decisions[i]
		switch {
		case d.YieldsTo == "" || before.decisions[i].Node != owner:
		case d.Node == "":
			return fmt.Sprintf("%s would stop on %s, because it must be apart from %s and has no other node", name, owner, d.YieldsTo)
		case i < slices.Index(set, o.Group) && o.Ends == 0: // the end of a timed move puts both back
			return fmt.Sprintf("%s, which is listed first, would go from %s to %s, because it must be apart from %s", name, owner, d.Node, d.YieldsTo)
		}
	}
	return ""
}
