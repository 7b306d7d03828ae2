package local

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/config"
)

// SyncGroups keeps a localGroup for each group that this node may run or still runs, and
// updates it from the log.
func (ln *Node) SyncGroups() {
	if !ln.consensus.Log.HasState() {
		return
	}
	ln.hadLog = true
	s := ln.consensus.Log.State
	if ln.groupsAddedAt != ln.Changes.Common { // only such a change can add a group
		ln.groupsAddedAt = ln.Changes.Common
		ln.addGroups(s)
	}

	known := len(ln.groups)
	ln.forEachChanged(&ln.index.synced, func(lg *localGroup) { ln.syncGroup(lg, s.Groups[lg.name]) })
	if len(ln.groups) < known {
		ln.advanced = slices.DeleteFunc(ln.advanced, ln.isForgotten)
	}
}

// addGroups creates a localGroup for each group that has none.
func (ln *Node) addGroups(s *state.State) {
	for name, g := range s.Groups {
		if ln.groups[name] != nil || !slices.Contains(g.Spec.Nodes, ln.Self) && !g.MayRunOn(ln.Self) {
			continue
		}
		def := g.Definition(ln.Self)
		if !g.GrantedTo(ln.Self) {
			def.Resources = withOldResources(def.Resources, g.Old)
		}

		lg := newLocalGroup(def, ln.leaseExpired)
		ln.groups[name] = lg
		ln.sortedCache = nil
		ln.enqueue(lg)
	}
}

// withOldResources returns current plus the resources of earlier definitions that it does not have. They may still
// run, so they must be probed and stopped too.
func withOldResources(current, old []config.Resource) []config.Resource {
	all := slices.Clone(current)
	for _, res := range old {
		if !containsResource(current, res) {
			all = append(all, res)
		}
	}
	return all
}

func containsResource(list []config.Resource, res config.Resource) bool {
	return slices.ContainsFunc(list, func(r config.Resource) bool { return state.SameResource(r, res) })
}

// syncGroup updates one group from the log. g is nil if the log no longer has it.
func (ln *Node) syncGroup(lg *localGroup, g *state.Group) {
	if g == nil {
		if lg.allStopped() && lg.idle() && !lg.hooks.unfinished() {
			ln.forget(lg)
		}
		return
	}

	replaced := lg.updateDefinition(g, ln.Self)
	lg.markChanges(g, ln.Self)
	lg.applyCleanup(g)
	if replaced {
		ln.enqueue(lg)
		ln.Stale = true
	}

	// Drop the failures that the log has, including those from a snapshot.
	if len(lg.failures) > 0 {
		stored := g.Reported[ln.Self+" "+ln.Options.Start]
		lg.failures = slices.DeleteFunc(lg.failures, func(f api.FailureReport) bool { return f.Number <= stored })
	}
	ln.renewBlocks(lg, g)
	ln.reindex(lg)
}

// updateDefinition applies the log's definition of the group. Changed resources take effect only after the old ones
// have stopped. It reports whether it has replaced them.
func (lg *localGroup) updateDefinition(g *state.Group, node string) (replaced bool) {
	def := g.Definition(node)
	if state.SameResources(lg.def.Resources, def.Resources) {
		lg.def = def
		for i, lr := range lg.resources {
			lr.define(def.Resources[i])
		}
		return false
	}

	granted := g.GrantedTo(node)
	if granted || lg.allStopped() && lg.idle() {
		replaced = lg.replaceResources(def)
	}
	if replaced {
		return true
	}

	if !lg.operated && lg.idle() && granted {
		// This daemon has not acted on the group yet, and knew an old definition from a
		// snapshot. The running resources were granted under the current one.
		lg.def = def
		lg.resources = newLocalGroup(def, lg.leaseExpired).resources
		return true
	}
	return false
}

// applyCleanup carries out an operator's cleanup: the failed resources are probed again.
func (lg *localGroup) applyCleanup(g *state.Group) {
	if g.Cleaned <= lg.cleaned {
		return
	}
	lg.cleaned = g.Cleaned
	for _, lr := range lg.resources {
		if lr.state == api.ResourceStopFailed || lr.state == api.ResourceBlocked || lr.state == api.ResourceFailed {
			lr.reprobe()
			lr.cleaned = true
		}
	}
}
