package health

import (
	"cmp"
	"slices"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
)

// WouldStop returns the groups that orders[which] would stop because no other node can run them,
// such as by a ban, standby or fencing of the last node. It assumes that all the orders are given together,
// and uses only the status.
func WouldStop(s api.Status, orders []api.Order, which int) []string {
	// A node with a failing check is still used as a last resort.
	return unplaceable(s, orders, which, func(w api.Reason) bool {
		return w.Code == placement.ReasonNeeds || !w.Excludes()
	})
}

// WouldFailCheck returns the groups for which orders[which] leaves only nodes where a needed check fails.
func WouldFailCheck(s api.Status, orders []api.Order, which int) []string {
	stopping := WouldStop(s, orders, which)
	return slices.DeleteFunc(unplaceable(s, orders, which, func(w api.Reason) bool { return !w.Excludes() }),
		func(group string) bool { return slices.Contains(stopping, group) })
}

// evacuatingVerbs lists the orders that take all groups from a node.
var evacuatingVerbs = []api.Verb{api.OrderStandby, api.OrderFence, api.OrderConfirm, api.OrderForget}

// unplaceable returns the groups that have a node before orders[which], and none after it. It plans them as
// the cluster would, so it also finds a group that has to make room for another one.
func unplaceable(s api.Status, orders []api.Order, which int, usable func(api.Reason) bool) []string {
	o := orders[which]
	hits := func(o api.Order, g api.GroupStatus, node string) bool {
		applies := slices.Contains(evacuatingVerbs, o.Verb) || o.Verb == api.OrderBan && o.Group == g.Name
		return applies && cmp.Or(o.Node, g.Owner) == node
	}

	groups := make([]placement.Group, len(s.Groups))
	concerned := map[string]bool{}
	for i, g := range s.Groups {
		groups[i] = toPlacementGroup(g, func(w api.Reason) bool {
			eligible := w.Node == g.Owner || w.Code == placement.ReasonApart || usable(w)
			return eligible && !slices.ContainsFunc(orders, func(x api.Order) bool { return hits(x, g, w.Node) })
		})
		concerned[g.Name] = hits(o, g, g.Owner)
	}

	var names []string
	for i, d := range placement.Plan(groups) {
		g := s.Groups[i]
		known := slices.ContainsFunc(g.Why, func(w api.Reason) bool { return w.Node != "" })
		managed := g.ShouldRun() && g.Owner != "" && !groups[i].Fixed
		if !managed || !known || d.Node != "" {
			continue
		}
		displaced := d.YieldsTo != "" && evicts(o)
		if concerned[g.Name] || displaced {
			names = append(names, g.Name)
		}
	}
	return names
}

func evicts(o api.Order) bool {
	return o.Verb == api.OrderBan || slices.Contains(evacuatingVerbs, o.Verb)
}

// toPlacementGroup describes a group for placement, with the usable nodes of its status as its candidates.
func toPlacementGroup(g api.GroupStatus, usable func(api.Reason) bool) placement.Group {
	out := placement.Group{Name: g.Name, Owner: g.Owner, Moved: g.Moved, Running: true,
		Fixed: g.Maintenance || g.Unmanaged || g.State == api.GroupBlocked, Occupies: []string{g.Owner}}
	for _, other := range g.Apart {
		out.Apart = append(out.Apart, config.Apart{Group: other})
	}
	for _, w := range g.Why {
		listed := slices.ContainsFunc(out.Candidates, func(c placement.Candidate) bool { return c.Node == w.Node })
		if w.Node != "" && !listed && usable(w) {
			out.Candidates = append(out.Candidates, placement.Candidate{Node: w.Node})
		}
	}
	return out
}

// Undo returns the command that takes back an order with that result, or "" if there is none.
func Undo(o api.Order, r api.OrderResult) string {
	o.Node = cmp.Or(r.Node, o.Node)
	return o.Undo()
}

// CausesOutage reports whether a running group would stop, or wait for an operator.
func CausesOutage(x api.Transition) bool {
	return x.From != "" && (x.What == api.TransitionStop || x.What == api.TransitionWait)
}
