package local

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/config"
)

// markLine notes which resources the log has trimmed or added on this node.
func (lg *localGroup) markLine(g *state.Group, node string) {
	granted := g.Owner == node && len(g.Trimmed)+len(g.Added) > 0 && state.SameResources(lg.def.Resources, g.Granted)
	for _, lr := range lg.resources {
		lr.trimmed = granted && slices.Contains(g.Trimmed, lr.def.Name)
		lr.added = granted && slices.Contains(g.Added, lr.def.Name)
	}
}

// arriving reports whether the resource is an address that a new line has added, and that has not run yet.
// The later resources were started without it, so they go on while it starts. So they do after an adoption.
func (lr *localResource) arriving() bool { return lr.added && !lr.ran || lr.adopted }

// gone reports whether the resource is stopped, and none of its monitors is under way.
func (lr *localResource) gone() bool { return lr.state == api.ResourceStopped && lr.monitor == 0 }

// trimDone is GroupReport.Trimmed.
func (lg *localGroup) trimDone(g *state.Group, node string) bool {
	return g.Owner == node && g.TrimmedForLine && state.SameResources(lg.def.Resources, g.Granted) &&
		!slices.ContainsFunc(lg.resources, func(lr *localResource) bool { return lr.trimmed && !lr.gone() })
}

// takeLine replaces the definition, and reports whether it could: all that the new line does not keep
// must have stopped. Resources that are new to this node are probed next.
func (lg *localGroup) takeLine(def config.Group) bool {
	keep, before := state.UnchangedResources(lg.def.Resources, def.Resources), map[string]*localResource{}
	for _, lr := range slices.Backward(lg.resources) {
		if (!keep[lr.def.Name] || lr.ambiguous) && !lr.gone() {
			return false
		}
		before[lr.def.Name] = lr
	}
	lg.def, lg.resources = def, nil
	for _, r := range def.Resources {
		lr := &localResource{def: r, state: api.ResourceUnknown}
		if old := before[r.Name]; keep[r.Name] {
			lr = old
			lr.ambiguous = false
		} else if old != nil && state.SameResource(old.def, r) {
			lr.state = api.ResourceStopped
		}
		lr.define(r)
		lg.resources = append(lg.resources, lr)
	}
	return true
}
