package prediction

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/config"
	"haven/internal/phrase"
)

// predictResourceStops returns the stop or restart of single resources that is due for a group which stays on its owner, or
// the zero Transition.
func predictResourceStops(g *state.Group) api.Transition {
	stopped := g.StoppedResources()
	var stops, restarts []string
	for _, name := range g.DueStops() {
		if slices.Contains(stopped, name) {
			stops = append(stops, name)
		} else {
			restarts = append(restarts, name)
		}
	}
	var steps []string
	if len(restarts) > 0 {
		steps = append(steps, "restart "+phrase.And(restarts))
	}
	if len(stops) > 0 {
		steps = append(steps, "stop "+phrase.And(stops))
	}
	if len(steps) == 0 {
		return api.Transition{}
	}
	return transition(api.TransitionChange, g.Owner, "%s will %s on %s", g.Spec.Name, phrase.And(steps), g.Owner)
}

// predictResourceStarts returns the start of the resources that are stopped in old and wanted in g, or the zero
// Transition. old may be nil.
func (o outlook) predictResourceStarts(old, g *state.Group) api.Transition {
	if old == nil || g.Owner == "" {
		return api.Transition{}
	}
	stopped := g.StoppedResources()
	starts := slices.DeleteFunc(old.StoppedResources(), func(name string) bool {
		return slices.Contains(stopped, name) || !slices.Contains(old.Withheld, name)
	})
	if len(starts) == 0 {
		return api.Transition{}
	}
	x := transition(api.TransitionChange, g.Owner, "%s will start %s on %s", g.Spec.Name, phrase.And(starts), g.Owner)
	x.Deferred = o.State.Frozen(g)
	if obstacle := o.obstacleInPlace(g, starts); obstacle != "" && !x.Deferred {
		x.Text += ", but not yet: " + obstacle
	}
	return x
}

// withResourceRestartability is withRestartability for x, a change that leaves a group on its owner.
func (o outlook) withResourceRestartability(g *state.Group, x api.Transition) api.Transition {
	stops := g.DueStops()
	if len(stops) == 0 || slices.Contains(g.StoppedResources(), stops[0]) || x.Deferred {
		return x
	}
	if obstacle := o.obstacleInPlace(g, stops); obstacle != "" {
		x.KeptDown = true
		x.Text = g.Spec.Name + " will stop " + phrase.And(stops) + " on " + g.Owner + ", and cannot start that again: " + obstacle
	}
	return x
}

// obstacleInPlace returns why the owner's start of some resources would wait for an operator, or "". It also records the
// nodes that would have to be fenced first. An owner that keeps the group's data waits for no other node.
func (o outlook) obstacleInPlace(g *state.Group, starts []string) string {
	lacksData := func(r config.Resource) bool {
		return r.HasData() && (slices.Contains(starts, r.Name) || slices.Contains(g.Withheld, r.Name))
	}
	keepsData := g.HasData() && !slices.ContainsFunc(g.Spec.Resources, lacksData)
	if keepsData || !o.State.IsGated(g) || o.IsOut(g.Owner) || o.IsSilent(g.Owner) {
		return ""
	}
	r := o.Restartability(g, g.Owner)
	o.fences[g.Spec.Name] = r.Fences
	return r.Obstacle
}

// itemizeResourceStops corrects the resources that x lists by the stops of single resources. g is the group after the
// change, and origins are the groups that have its resources now. Any of these may be nil.
func itemizeResourceStops(x *api.Transition, g *state.Group, origins ...*state.Group) {
	var before, after, due []string
	for _, old := range origins {
		if old != nil {
			before = append(before, old.Withheld...)
		}
	}
	if g != nil {
		after = g.StoppedResources()
		due = g.DueStops()
	}
	if len(before)+len(after)+len(due) == 0 {
		return
	}

	var keeps, stops []string
	for _, name := range x.Keeps {
		if slices.Contains(before, name) || slices.Contains(after, name) || slices.Contains(due, name) {
			stops = slices.Insert(stops, 0, name)
			x.Starts = append(x.Starts, name)
		} else {
			keeps = append(keeps, name)
		}
	}
	x.Keeps = keeps
	x.Stops = slices.DeleteFunc(append(x.Stops, stops...), func(name string) bool { return slices.Contains(before, name) })
	x.Starts = slices.DeleteFunc(x.Starts, func(name string) bool { return slices.Contains(after, name) })
}
