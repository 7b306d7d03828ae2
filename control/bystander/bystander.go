// Package bystander finds the running resources that a command would stop or move without naming them. Every command
// that changes the cluster has such a stop confirmed first. The package decides from the coordinator's prediction
// alone, and does no I/O.
package bystander

import (
	"maps"
	"slices"

	"haven/cluster/api"
	"haven/config"
	"haven/internal/phrase"
)

// Named is what a command names. The operator expects that to be stopped or moved. The zero value names nothing.
type Named struct {
	Groups    []string // with all their resources
	Resources []string // each as returned by ID
	Nodes     []string // with the groups that run on these nodes, or would move to them
}

// ID identifies a resource by the group that it has before the command. A name is unique only within a group.
func ID(group, resource string) string { return group + "/" + resource }

// NodesOf returns what requests about nodes name.
func NodesOf(requests []api.Request) (named Named) {
	for _, req := range requests {
		named.Nodes = append(named.Nodes, req.Node)
	}
	return named
}

// Redefined returns the IDs of the resources that a new configuration removes, or gives another agent, other arguments
// or other parameters. These resources count as named, because the author of the configuration knows that they will
// stop.
func Redefined(old, next *config.Cluster) (ids []string) {
	for _, g := range old.Groups {
		for _, r := range g.Resources {
			if !slices.ContainsFunc(next.Groups, func(heir config.Group) bool { return takesOver(heir, g, old, r) }) {
				ids = append(ids, ID(g.Name, r.Name))
			}
		}
	}
	return ids
}

// takesOver reports whether heir has the resource r of the group from, unchanged. A resource of the same definition that
// another group had already is a different one.
func takesOver(heir, from config.Group, old *config.Cluster, r config.Resource) bool {
	isSame := func(x config.Resource) bool {
		return x.Agent == r.Agent && slices.Equal(x.Args, r.Args) && maps.Equal(x.Params, r.Params) && x.Name == r.Name
	}
	was, _ := old.Group(heir.Name)
	hadItsOwn := heir.Name != from.Name && slices.ContainsFunc(was.Resources, isSame)
	return slices.ContainsFunc(heir.Resources, isSame) && !hadItsOwn
}

// Stop is a predicted stop of running resources that a command does not name.
type Stop struct {
	Resources []string // in the order in which they stop
	Cause     string   // the prediction for their group, as a sentence
}

// String returns the resources and the cause in one line.
func (s Stop) String() string { return phrase.And(s.Resources) + " (" + s.Cause + ")" }

// Find returns the stops among the predicted changes that need confirmation. before is the status without the command.
// A stop that is deferred counts too, because nobody can be asked when it happens.
func Find(before api.Status, changes []api.Transition, named Named) (stops []Stop) {
	for _, x := range changes {
		stop := Stop{Cause: x.Text}
		for _, resource := range x.Stops {
			g := Holder(before, x, resource)
			if mayBeServing(before, g, resource) && !named.covers(g, resource, x.To) {
				stop.Resources = append(stop.Resources, resource)
			}
		}
		if len(stop.Resources) > 0 {
			stops = append(stops, stop)
		}
	}
	return stops
}

// covers reports whether the command names a resource of a group that would go to the node to, which may be empty.
func (n Named) covers(g api.GroupStatus, resource, to string) bool {
	return slices.Contains(n.Groups, g.Name) || slices.Contains(n.Resources, ID(g.Name, resource)) ||
		slices.Contains(n.Nodes, g.Owner) || slices.Contains(n.Nodes, to)
}

// Holder returns the group that has a resource before the transition x, which stops the resource. The result differs
// from the group of x if the resource changes groups.
func Holder(before api.Status, x api.Transition, resource string) api.GroupStatus {
	own, _ := before.FindGroup(x.Group)
	for _, g := range slices.Concat([]api.GroupStatus{own}, before.Groups) {
		if _, has := findResource(g, resource); has && g.Owner != "" {
			return g
		}
	}
	return api.GroupStatus{Name: x.Group, Owner: x.From}
}

// mayBeServing reports whether clients could notice the stop of a resource. Without evidence to the contrary the answer
// is yes. What runs on a lost node fails over regardless of the command.
func mayBeServing(s api.Status, g api.GroupStatus, resource string) bool {
	if owner, known := s.FindNode(g.Owner); known && !owner.IsPresent() {
		return false
	}
	r, _ := findResource(g, resource)
	switch r.State {
	case api.ResourceStopped, api.ResourceStopping, api.ResourceFailed, api.ResourceBlocked, api.ResourceStopFailed:
		return false
	}
	return true
}

func findResource(g api.GroupStatus, name string) (api.ResourceStatus, bool) {
	i := slices.IndexFunc(g.Resources, func(r api.ResourceStatus) bool { return r.Name == name })
	if i < 0 {
		return api.ResourceStatus{}, false
	}
	return g.Resources[i], true
}

// Warning describes the stops for a confirmation, one on each line. It returns "" if there are none.
func Warning(stops []Stop) string {
	if len(stops) == 0 {
		return ""
	}
	text := "This would stop running resources that the command does not name:"
	for _, stop := range stops {
		text += "\n  " + stop.String()
	}
	return text
}
