package local

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
)

// syncGroups keeps a localGroup for each group that this node may run or still holds, and updates those groups from the
// log.
func (ln *Node) syncGroups() {
	if !ln.consensus.Log.HasState() {
		return
	}
	s := ln.consensus.Log.State
	if !ln.hadLog {
		ln.hadLog = true
		ln.inheritHoldings(s)
	}

	ln.catchUp.update()
	if ln.Cache.AllInvalidatedSince(ln.groupsAddedAt) { // only a change that concerns all groups can add a group
		ln.groupsAddedAt = ln.Cache.Revision()
		ln.forgetUnusedCopies()
		ln.followRegrouping(s)
		for name, g := range s.Groups {
			concerned := slices.Contains(g.Spec.Nodes, ln.Self) || slices.Contains(g.RecordedHosts(), ln.Self)
			if ln.groups[name] == nil && concerned && ln.catchUp.trusts(g.Spec) {
				ln.addGroup(g.Spec)
			}
		}
	}

	ln.forEachChanged(&ln.index.synced, func(lg *localGroup) { ln.syncGroup(lg, s.Groups[lg.name]) })
}

// addGroup creates a localGroup whose resources have yet to be probed.
func (ln *Node) addGroup(def config.Group) *localGroup {
	// A resource that is found running after a boot was started without a lease, and so is stopped even before this
	// node joins.
	afterBoot := !ln.inheritedLease() && !ln.hasJoined() && !ln.consensus.Rejoining()
	lg := &localGroup{name: def.Name, onDefect: ln.Options.OnDefect, leaseExpired: ln.leaseExpired || afterBoot}
	if ln.inheritedLease() {
		lg.ownerHistory = earlierDaemonMayHaveRun
	}
	lg.replaceResources(def)
	ln.groups[def.Name] = lg
	ln.sortedCache = nil
	if ln.leftoverLifetimes[def.Name] {
		// The driver still has the lifetime of an earlier group of this name, which would let the addresses outlive the lease.
		delete(ln.leftoverLifetimes, def.Name)
		ln.Emit(protocol.SetLifetime{Group: def.Name, Kind: protocol.LifetimeNodeLease})
	}
	ln.enqueue(lg)
	ln.reindex(lg)
	return lg
}

// syncGroup updates one group from the log. g is nil if the log no longer has the group.
func (ln *Node) syncGroup(lg *localGroup, g *state.Group) {
	if g == nil || g.Removed() || g.Owner != ln.Self {
		// No permit will come, and the wait for a permit must not keep the group from being retired.
		lg.on(groupStartWithdrawn)
	}
	ln.recordHolding(lg)
	if g == nil {
		lg.retire()
		if lg.retired() && lg.idle() && !lg.hooks.unfinished() {
			ln.forgetGroup(lg)
		}
		return
	}

	// An owner must apply the granted definition at once. Otherwise mayKeep would find the wrong resources, and the
	// group would stop.
	granted := g.GrantedTo(ln.Self)
	if granted && ln.hasJoined() || ln.catchUp.trusts(g.Spec) {
		def := g.Spec
		if ln.consensus.Log.State.Node(ln.Self).Boot == ln.Options.Boot && !ln.SurvivedFencing() {
			def = g.Definition(ln.Self) // an earlier resource list matters only until the node reboots, or counts as fenced
		}
		outcome := lg.updateDefinition(def, granted)
		if g.Removed() || !slices.Contains(g.Spec.Nodes, ln.Self) {
			lg.retire()
		} else if lg.retired() {
			lg.on(groupConfiguredAgain)
			for _, lr := range lg.resources {
				lr.reprobe()
			}
		}
		lg.on(outcome) // this event comes last, because a group that was just reinstated may be superseded too
		ln.recordHolding(lg)
	}
	lg.markChanges(g, ln.Self)
	lg.markTargets(g, ln.Self)
	if ln.hasJoined() {
		ln.forgetAbandonedCleanups(lg, g)
	}
	lg.applyCleanup(g)

	// Drop the failures that the log has recorded, whether this node has learned of the record from an entry or a
	// snapshot.
	if len(lg.failures) > 0 {
		stored := g.Reported[ln.Self+" "+ln.Options.RunID]
		lg.failures = slices.DeleteFunc(lg.failures, func(f api.FailureReport) bool { return f.Number <= stored })
	}
	ln.renewBlocks(lg, g)
	ln.reindex(lg)
}

// updateDefinition applies the log's definition of the group. A new resource list takes effect only after the old
// resources have stopped. If the new list is granted to this node, the unchanged resources may keep running. The result
// says whether the definition was applied.
func (lg *localGroup) updateDefinition(def config.Group, granted bool) groupEvent {
	if state.SameResources(lg.def.Resources, def.Resources) {
		lg.def = def
		for i, lr := range lg.resources {
			lr.setDefinition(def.Resources[i])
		}
		return groupDefinitionApplied
	}
	if granted || !lg.held() {
		lg.replaceResources(def)
	}
	if !state.SameResources(lg.def.Resources, def.Resources) {
		return groupDefinitionDeferred
	}
	return groupDefinitionApplied
}

// forgetAbandonedCleanups lowers the indexes of cleanups that the log does not have. Such an index is from an abandoned
// lineage, and would hide new cleanups. This node must have joined.
func (ln *Node) forgetAbandonedCleanups(lg *localGroup, g *state.Group) {
	lg.cleaned = min(lg.cleaned, g.Cleaned)

	abandoned := func(f api.HookFailure) bool { return f.Cleaned > g.Cleaned }
	if lg.hooks == nil || !slices.ContainsFunc(lg.hooks.done.Failures, abandoned) {
		return
	}
	failures := slices.Clone(lg.hooks.done.Failures) // the newest report shares the slice
	for i := range failures {
		failures[i].Cleaned = min(failures[i].Cleaned, g.Cleaned)
	}
	lg.hooks.done.Failures = failures
	ln.Emit(protocol.KeepRole{Role: lg.hooks.done})
}

// applyCleanup carries out an operator's cleanup: the failed resources are probed again. A resource that is no longer
// configured gets one more attempt to stop, and is then given up. Storage and databases are never given up, because a
// renamed or changed group would then start a second instance.
func (lg *localGroup) applyCleanup(g *state.Group) {
	configured := func(lr *localResource) bool { return !g.Removed() && state.ContainsSame(g.Spec.Resources, lr.def) }
	for _, lr := range lg.resources {
		lr.lastAttempt = lr.lastAttempt && !configured(lr)
	}
	if g.Cleaned <= lg.cleaned {
		return
	}
	lg.cleaned = g.Cleaned
	for _, lr := range lg.resources {
		lr.check = checkHistory{}
		lr.suspect = lr.suspect || lr.isFailing() // a resource that runs with a failing check gets another restart
		if lr.phase == resourceStopFailed || lr.phase == resourceBlocked || lr.phase == resourceFailed {
			lr.reprobe()
			lr.onProbe(operatorCleanedUp)
			lr.lastAttempt = !configured(lr) && !mustNeverRunTwice(lr.def)
		}
	}
}
