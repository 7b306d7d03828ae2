package prediction

import (
	"fmt"
	"maps"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/internal/phrase"
)

// withRestartability turns x, the move or restart of a group, into a stop if the group could not start again. It also
// records the nodes that would have to be fenced in between.
func (o outlook) withRestartability(g *state.Group, x api.Transition) api.Transition {
	ownerStopsIt := x.From != "" && !o.IsOut(x.From) && !o.IsSilent(x.From)
	if !x.StopsAndStarts() || x.Deferred || !ownerStopsIt {
		return x
	}
	r := o.Restartability(g, x.To)
	if r.Obstacle == "" {
		o.fences[g.Spec.Name] = r.Fences
		return x
	}
	return api.Transition{
		Group: g.Spec.Name, What: api.TransitionStop, From: x.From, Stops: x.Stops, KeptDown: true,
		Text: fmt.Sprintf("%s will stop on %s, and cannot start again: %s", g.Spec.Name, x.From, r.Obstacle),
	}
}

// fencingsFor returns the silent nodes that have to be fenced before the groups of these changes can start again. Nobody
// knows beforehand whether a fence device will work, so the operator has to agree.
func (o outlook) fencingsFor(changes []api.Transition) (fencings []api.Transition) {
	groups := map[string][]string{} // by node
	for _, x := range changes {
		for _, node := range o.fences[x.Group] {
			groups[node] = append(groups[node], x.Group)
		}
	}
	for _, node := range slices.Sorted(maps.Keys(groups)) {
		text := fmt.Sprintf("%s is not responding, and will be fenced: %s will be DOWN until that has succeeded", node, phrase.And(groups[node]))
		fencings = append(fencings, api.Transition{What: api.TransitionFence, From: node, Text: text})
	}
	return fencings
}
