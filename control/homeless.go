package control

import (
	"cmp"
	"fmt"
	"slices"

	"haven/cluster"
)

// Homeless are the groups that one of some orders, given together, stops
// because no other node can have them as things are: a ban from the last node,
// the standby of the last node. It knows only what the status says.
func Homeless(s cluster.Status, orders []cluster.Order, which int) []string {
	// Where a check fails is better than nowhere.
	return nodeless(s, orders, which, func(w cluster.Reason) bool { return w.Code == cluster.ReasonNeeds || !w.Excludes() })
}

// Unwell are the groups that one of some orders leaves only nodes where a check
// that they need fails.
func Unwell(s cluster.Status, orders []cluster.Order, which int) []string {
	homeless := Homeless(s, orders, which)
	return slices.DeleteFunc(nodeless(s, orders, which, func(w cluster.Reason) bool { return !w.Excludes() }),
		func(group string) bool { return slices.Contains(homeless, group) })
}

// nodeless are the groups that one of some orders takes from their node while there
// is no other that will do.
func nodeless(s cluster.Status, orders []cluster.Order, which int, will func(cluster.Reason) bool) []string {
	o := orders[which]
	var names []string
	for _, g := range s.Groups {
		node := cmp.Or(o.Node, g.Owner)
		concerns := o.Verb == cluster.OrderStandby || o.Verb == cluster.OrderBan && o.Group == g.Name
		if !concerns || !g.Wanted || g.Owner == "" || g.Owner != node || g.Maintenance || g.Unmanaged || g.State == cluster.GroupBlocked {
			continue
		}
		known := false
		elsewhere := slices.ContainsFunc(g.Why, func(w cluster.Reason) bool {
			known = known || w.Node != ""
			also := slices.ContainsFunc(orders, func(x cluster.Order) bool {
				return x.Verb == o.Verb && x.Node == w.Node && (x.Verb == cluster.OrderStandby || x.Group == g.Name)
			})
			return w.Node != "" && w.Node != node && !also && will(w)
		})
		if known && !elsewhere {
			names = append(names, g.Name)
		}
	}
	return names
}

// Undo is the command that undoes an order; empty where nothing does.
func Undo(o cluster.Order, r cluster.OrderResult) string {
	node := cmp.Or(r.Node, o.Node)
	switch o.Verb {
	case cluster.OrderStandby:
		return "haven node online " + node
	case cluster.OrderBan:
		return fmt.Sprintf("haven resource clear %s %s", o.Group, node)
	case cluster.OrderMove:
		return "haven resource clear " + o.Group
	case cluster.OrderStop:
		return "haven resource start " + o.Group
	case cluster.OrderDrain, cluster.OrderDisable:
		if o.Director != "" {
			return fmt.Sprintf("haven ipvs enable %s --director %s", o.Server, o.Director)
		}
		return "haven ipvs enable " + o.Server
	case cluster.OrderUnmanage:
		return "haven resource manage " + o.Group
	case cluster.OrderMaintenance:
		switch {
		case o.Group != "":
			return "haven resource maintenance " + o.Group + " off"
		case o.Node != "":
			return "haven node ready " + o.Node
		}
		return "haven node ready --all"
	}
	return ""
}
