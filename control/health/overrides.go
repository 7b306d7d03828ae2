package health

import (
	"haven/cluster/api"
	"haven/problem"
)

// ActiveOverride is an operator's request that is still in force.
type ActiveOverride struct {
	Verb    api.Verb        // empty for an override about a server
	Subject problem.Subject // the group or its resource, the node, or both, if Verb is set

	Text      string // what was requested
	Expiry    string // how the override expires, printed after By; often empty
	By        string // empty: not known any more
	Timestamp int64  // when, in Unix milliseconds
	Automatic bool   // a script has made the request because of a failure
	Undo      string // the command that undoes the override; empty: nothing does
}

// wasPutInStandby reports whether a node is in standby for another reason than a reboot, which implies standby.
func wasPutInStandby(n api.NodeStatus) bool {
	return n.Standby || n.State == api.NodeStandby && !n.Rebooting
}

// ActiveOverrides returns the operators' overrides that are still in force.
func ActiveOverrides(s api.Status) []ActiveOverride {
	var all []ActiveOverride
	add := func(h api.OverrideOrigin, undo, text string) {
		all = append(all, ActiveOverride{Text: text, By: h.By, Timestamp: h.Timestamp, Automatic: h.Automatic, Undo: undo})
	}
	addFrom := func(h api.OverrideOrigin, v api.Verb, group, node, text string) {
		add(h, api.Request{Verb: v, Group: group, Node: node}.Undo(), text)
		all[len(all)-1].Verb = v
		all[len(all)-1].Subject = problem.Subject{Group: group, Node: node}
	}
	addRequest := func(v api.Verb, group, node, text string) {
		addFrom(s.Overrides[api.OverrideKey(v, group, node)], v, group, node, text)
	}
	for _, n := range s.Nodes {
		if wasPutInStandby(n) {
			addRequest(api.RequestStandby, "", n.Name, "node "+n.Name+" was put in standby")
		}
		if n.Rebooting {
			addRequest(api.RequestReboot, "", n.Name, "node "+n.Name+" was told to reboot")
		}
	}
	if s.Stopped {
		addRequest(api.RequestStopAll, "", "", "the whole cluster was stopped")
	}
	if s.Maintenance {
		addRequest(api.RequestMaintenance, "", "", "the cluster was put in maintenance")
	}
	for _, n := range s.Nodes {
		if n.Maintenance {
			addRequest(api.RequestMaintenance, "", n.Name, "node "+n.Name+" was put in maintenance")
		}
	}
	for _, g := range s.Groups {
		if g.Maintenance {
			addRequest(api.RequestMaintenance, g.Name, "", "group "+g.Name+" was put in maintenance")
		}
		if g.Unmanaged {
			addRequest(api.RequestUnmanage, g.Name, "", "group "+g.Name+" was set to unmanaged")
		}
		if !g.Wanted && !g.Suspended && !g.Removed {
			addRequest(api.RequestStop, g.Name, "", "group "+g.Name+" was stopped")
		}
		all = append(all, resourceStopsOf(g)...)
		if g.Moved != "" {
			addRequest(api.RequestMove, g.Name, "", "group "+g.Name+" was moved to "+g.Moved)
			all[len(all)-1].Expiry = returnsTo(g)
		}
		for _, b := range g.Bans {
			origin := api.OverrideOrigin{By: b.By, Timestamp: b.Timestamp}
			addFrom(origin, api.RequestBan, g.Name, b.Node, "group "+g.Name+" was banned from "+b.Node)
		}
	}
	for _, o := range s.ServerOverrides {
		what := "server " + o.Server
		if o.Director != "" {
			what += " of " + o.Director
		}
		h := api.OverrideOrigin{By: o.By, Timestamp: o.Timestamp}
		switch o.Want {
		case api.RequestEnable: // an exception to a broader override
			add(h, "", what+" was enabled as an exception")
		default:
			add(h, api.Request{Verb: o.Want, Server: o.Server, Director: o.Director}.Undo(),
				what+" was "+PastParticiple(o.Want))
		}
	}
	return all
}

// resourceStopsOf returns the stops of single resources of a group.
func resourceStopsOf(g api.GroupStatus) (all []ActiveOverride) {
	for _, stop := range g.ResourceStops {
		if stop.Restart {
			continue
		}
		req := api.Request{Verb: api.RequestStopResource, Group: g.Name, Resource: stop.Resource}
		all = append(all, ActiveOverride{
			Verb: req.Verb, Subject: problem.Subject{Group: g.Name, Resource: stop.Resource},
			Text: "resource " + g.Name + "/" + stop.Resource + " was stopped",
			By:   stop.By, Timestamp: stop.Timestamp, Undo: req.Undo(),
		})
	}
	return all
}

// returnsTo describes where a group returns after a temporary move.
func returnsTo(g api.GroupStatus) string {
	switch g.Home {
	case "":
		return ""
	case g.Moved:
		return "; the move expires when the group is back there"
	}
	return "; it will fail back to " + g.Home + " automatically"
}

// PastParticiple returns the past participle of an override for a real server, such as "drained".
func PastParticiple(v api.Verb) string {
	switch v {
	case api.RequestDrain:
		return "drained"
	case api.RequestDisable:
		return "disabled"
	}
	return string(v) + "d"
}
