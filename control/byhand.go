package control

import "haven/cluster"

// Ordered is something that an operator has ordered, that still holds, and that somebody may
// have forgotten.
type Ordered struct {
	Text string // what was ordered
	Then string // what becomes of it by itself, after who ordered it; often empty
	By   string // empty: not known any more
	Wall int64  // when, in Unix milliseconds
	Undo string // the command that undoes it; empty: nothing does
}

// ByHand are the orders that hold.
func ByHand(s cluster.Status) []Ordered {
	var all []Ordered
	add := func(h cluster.Hand, undo, text string) {
		all = append(all, Ordered{Text: text, By: h.By, Wall: h.Wall, Undo: undo})
	}
	hand := func(v cluster.Verb, group, node string) cluster.Hand { return s.Hands[cluster.HandKey(v, group, node)] }
	for _, n := range s.Nodes {
		if n.State == cluster.NodeStandby || n.Standby {
			add(hand(cluster.OrderStandby, "", n.Name), "haven node online "+n.Name, "node "+n.Name+" was put in standby")
		}
	}
	if s.Maintenance {
		add(hand(cluster.OrderMaintenance, "", ""), "haven node ready --all", "the whole cluster was put in maintenance")
	}
	for _, n := range s.Nodes {
		if n.Maintenance {
			add(hand(cluster.OrderMaintenance, "", n.Name), "haven node ready "+n.Name, "node "+n.Name+" was put in maintenance")
		}
	}
	for _, g := range s.Groups {
		if g.Maintenance {
			add(hand(cluster.OrderMaintenance, g.Name, ""), "haven resource maintenance "+g.Name+" off", "group "+g.Name+" was put in maintenance")
		}
		if g.Unmanaged {
			add(hand(cluster.OrderUnmanage, g.Name, ""), "haven resource manage "+g.Name, "group "+g.Name+" was made unmanaged")
		}
		if !g.Wanted {
			add(hand(cluster.OrderStop, g.Name, ""), "haven resource start "+g.Name, "group "+g.Name+" was stopped")
		}
		if g.Moved != "" {
			add(hand(cluster.OrderMove, g.Name, ""), "haven resource clear "+g.Name, "group "+g.Name+" was moved to "+g.Moved)
			all[len(all)-1].Then = back(g)
		}
		for _, b := range g.Bans {
			add(cluster.Hand{By: b.By, Wall: b.Wall}, "haven resource clear "+g.Name+" "+b.Node, "group "+g.Name+" is banned from "+b.Node)
		}
	}
	for _, o := range s.Servers {
		what := "server " + o.Server
		if o.Director != "" {
			what += " of " + o.Director
		}
		h := cluster.Hand{By: o.By, Wall: o.Wall}
		switch o.Want {
		case cluster.OrderEnable: // an exception from one above it
			add(h, "", what+" was enabled all the same")
		default:
			add(h, Undo(cluster.Order{Verb: o.Want, Server: o.Server, Director: o.Director}, cluster.OrderResult{}), what+" was "+Done(o.Want))
		}
	}
	return all
}

// back says where a move that has an end leads in the end.
func back(g cluster.GroupStatus) string {
	switch g.Home {
	case "":
		return ""
	case g.Moved:
		return ": it goes back there, and that ends by itself"
	}
	return "; it goes back to " + g.Home + " by itself"
}

// Done is an order about a server as what has been done with it.
func Done(v cluster.Verb) string {
	switch v {
	case cluster.OrderDrain:
		return "drained"
	case cluster.OrderDisable:
		return "disabled"
	}
	return string(v) + "d"
}
