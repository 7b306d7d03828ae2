package local

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/config"
)

// The resources of a running group can change. The log first trims those that have to go, and the owner stops them.
// The log then amends the grant, and the owner starts those that were added.

// markChanges notes which resources the log has trimmed or added on this node.
func (lg *localGroup) markChanges(g *state.Group, node string) {
	granted := g.Owner == node && len(g.Trimmed)+len(g.Added) > 0 && state.SameResources(lg.def.Resources, g.Granted)
	for _, lr := range lg.resources {
		lr.trimmed = granted && slices.Contains(g.Trimmed, lr.def.Name)
		lr.added = granted && slices.Contains(g.Added, lr.def.Name)
	}
}

// startsLate reports whether the resource has yet to start in a group that already runs: it is an address that a new
// definition has added or that has expired, or a script that an adoption could not probe. The later resources keep
// running while it starts.
func (lr *localResource) startsLate() bool { return lr.added && !lr.ran || lr.expired || lr.adopted }

// fullyStopped reports whether the resource is stopped, and none of its monitors is in progress.
func (lr *localResource) fullyStopped() bool {
	return lr.state == api.ResourceStopped && lr.monitor == 0
}

// trimDone reports whether all resources that the log has trimmed for a new definition are stopped.
func (lg *localGroup) trimDone(g *state.Group, node string) bool {
	if g.Owner != node || g.Line != state.LineTrimming || !state.SameResources(lg.def.Resources, g.Granted) {
		return false
	}
	return !slices.ContainsFunc(lg.resources, func(lr *localResource) bool { return lr.trimmed && !lr.fullyStopped() })
}

// replaceResources replaces the definition, unless a resource that the new one does not keep is being operated on, or
// may still run. Resources that are new to this node are probed next.
func (lg *localGroup) replaceResources(def config.Group) {
	keep := state.UnchangedResources(lg.def.Resources, def.Resources)
	before := map[string]*localResource{}
	for _, lr := range lg.resources {
		gone := lr.fullyStopped() || !lg.held() && lg.idle()
		if !keep[lr.def.Name] && !gone {
			return
		}
		before[lr.def.Name] = lr
	}

	lg.def = def
	lg.resources = nil
	for _, r := range def.Resources {
		lr := &localResource{def: r, state: api.ResourceUnknown}
		if old := before[r.Name]; keep[r.Name] {
			lr = old
		} else if old != nil && state.SameResource(old.def, r) {
			lr.state = old.state
		}
		lr.define(r)
		lg.resources = append(lg.resources, lr)
	}
}
