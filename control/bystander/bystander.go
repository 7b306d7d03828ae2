// Package bystander finds the running resources that a command would stop or move without naming them. Every command
// that changes the cluster has such a stop confirmed first. The package decides from the coordinator's prediction
// alone, and does no I/O.
package bystander

import (
	"slices"
	"strings"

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
	before, after := definitionsOf(old), definitionsOf(next)
	// A resource of the same definition that another group had already is a different one.
	gained := map[definition]bool{}
	for x := range after {
		if !before[x] {
			gained[x.definition] = true
		}
	}
	for _, g := range old.Groups {
		for i := range g.Resources {
			x := membership{g.Name, definitionOf(&g.Resources[i])}
			if !after[x] && !gained[x.definition] {
				ids = append(ids, ID(g.Name, x.name))
			}
		}
	}
	return ids
}

// definition is what a resource must keep in order to count as unchanged.
type definition struct{ name, service string }

func definitionOf(r *config.Resource) definition { return definition{r.Name, r.ServiceKey()} }

// membership is a definition in a group.
type membership struct {
	group string
	definition
}

func definitionsOf(c *config.Cluster) map[membership]bool {
	all := map[membership]bool{}
	for _, g := range c.Groups {
		for i := range g.Resources {
			all[membership{g.Name, definitionOf(&g.Resources[i])}] = true
		}
	}
	return all
}

// Stop is a predicted stop of running resources that a command does not name.
type Stop struct {
	Resources []string // in the order in which they stop; the job of a timer counts as one
	Cause     string   // the prediction for their group, as a sentence
}

// String returns the resources and the cause in one line.
func (s Stop) String() string { return phrase.And(s.Resources) + " (" + s.Cause + ")" }

// Find returns the stops among the predicted changes that need confirmation. before is the status without the command.
// A stop that is deferred counts too, because nobody can be asked when it happens.
func Find(before api.Status, changes []api.Transition, named Named) (stops []Stop) {
	holders := NewHolders(&before)
	groups, resources := setOf(named.Groups), setOf(named.Resources)
	for _, x := range changes {
		stop := Stop{Cause: x.Text}
		for _, resource := range x.Stops {
			g := holders.Of(x, resource)
			isGroupNamed := groups[g.Name] || slices.Contains(named.Nodes, g.Owner) || slices.Contains(named.Nodes, x.To)
			if isGroupNamed || !mayBeServing(before, g, resource) {
				continue
			}
			if !resources[ID(g.Name, resource)] {
				stop.Resources = append(stop.Resources, resource)
			}
			if hasRunningJob(before, g, resource) { // systemctl stop would leave the job of a timer running
				stop.Resources = append(stop.Resources, "the running job of "+resource)
			}
		}
		if len(stop.Resources) > 0 {
			stops = append(stops, stop)
		}
	}
	return stops
}

func setOf(names []string) map[string]bool {
	set := map[string]bool{}
	for _, name := range names {
		set[name] = true
	}
	return set
}

// Holders knows which group has each resource before a command.
type Holders struct {
	status api.IndexedStatus
	first  map[string]string // for the name of a resource, the first group that has such a resource and an owner
}

// NewHolders returns the holders in the status before a command.
func NewHolders(before *api.Status) Holders {
	h := Holders{status: before.Indexed(), first: map[string]string{}}
	for _, g := range slices.Backward(before.Groups) {
		if g.Owner == "" {
			continue
		}
		for _, r := range g.Resources {
			h.first[r.Name] = g.Name
		}
	}
	return h
}

// Of returns the group that has a resource before the transition x, which stops the resource. The result differs from
// the group of x if the resource changes groups.
func (h Holders) Of(x api.Transition, resource string) api.GroupStatus {
	for _, name := range []string{x.Group, h.first[resource]} {
		g, _ := h.status.FindGroup(name)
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

func hasRunningJob(s api.Status, g api.GroupStatus, resource string) bool {
	r, _ := findResource(g, resource)
	run, _ := s.LastRun(g.Name, r.Timer())
	return run.Running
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
	lines := []string{"This would stop running resources that the command does not name:"}
	for _, stop := range stops {
		lines = append(lines, stop.String())
	}
	return strings.Join(lines, "\n  ")
}
