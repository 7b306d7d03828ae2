package main

import (
	"slices"

	"haven/cluster/api"
	"haven/config"
	"haven/test/core/simulation"
)

// keptStops are the stops of single resources that the administrator never undoes. They count towards promise 4: each
// group then runs once without those resources, and no fault, move or edit starts one of them.
type keptStops struct {
	inForce bool
	stopped []config.Resource // a status has shown these as stopped, at a request that names them
	// first has the resources that an edit has made the first of a group. Their stop becomes that of the group, which the
	// administrator does undo.
	first []config.Resource
}

// noteStops reads from each status which resources have stopped as requested.
func (o *oracle) noteStops() {
	if !o.kept.inForce {
		return
	}
	for _, g := range o.world.File().Groups {
		o.kept.first = append(o.kept.first, g.Resources[0])
	}
	for _, node := range o.consoles() {
		for _, shown := range o.world.Status(node).Groups {
			g, _ := o.world.Configuration(node).Group(shown.Name)
			for _, r := range g.Resources {
				hasStopped := func(x api.ResourceStatus) bool {
					return x.Name == r.Name && x.Disabled && x.State == api.ResourceStopped
				}
				if shown.HasStopOf(r.Name) && slices.ContainsFunc(shown.Resources, hasStopped) && !contains(o.kept.stopped, r) {
					o.kept.stopped = append(o.kept.stopped, r)
					o.judge(recovers, true, "")
				}
			}
		}
	}
}

// judgeStartOfStopped judges the start of a resource by the stops that are kept.
func (o *oracle) judgeStartOfStopped(node string, r config.Resource) {
	if o.kept.inForce && contains(o.kept.stopped, r) && !contains(o.kept.first, r) {
		o.judge(recovers, false, "%s starts %s, which the administrator has stopped", node, r.Name)
	}
}

// wantedPart returns a group without the resources whose stop the status shows, if the administrator keeps those stops.
func (o *oracle) wantedPart(g config.Group) config.Group {
	nodes := o.consoles()
	if !o.kept.inForce || len(nodes) == 0 {
		return g
	}
	shown, _ := o.world.Status(nodes[0]).FindGroup(g.Name)
	if i := slices.IndexFunc(g.Resources, func(r config.Resource) bool { return shown.HasStopOf(r.Name) }); i >= 0 {
		g.Resources = g.Resources[:i]
	}
	return g
}

// resourceOverrides returns the requests that undo the stops of single resources. A stop that keeps a dependent group down
// is never kept, because promise 4 is about all groups.
func (p *player) resourceOverrides(s *api.Status) (requests []string) {
	if slices.ContainsFunc(s.Groups, func(g api.GroupStatus) bool { return len(g.After) > 0 }) {
		p.kept.inForce = false
	}
	for _, g := range s.Groups {
		for _, stop := range g.ResourceStops {
			if !stop.Restart && !p.kept.inForce {
				requests = append(requests, "start-resource "+g.Name+" "+stop.Resource)
			}
		}
	}
	return requests
}

func contains(resources []config.Resource, r config.Resource) bool {
	return slices.ContainsFunc(resources, simulation.Instance{Resource: r}.Is)
}
