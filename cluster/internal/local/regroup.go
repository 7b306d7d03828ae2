package local

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
)

// When groups are renamed, merged or split, the log hands the running resources to the new groups. This node then
// forgets the old groups without stopping anything, and probes the resources of the new groups, as after a restart of
// the daemon. The resources are recognized by identity, so the outcome is the same whether the node learns of the
// change from an entry or a snapshot, or has restarted in between.

// followRegrouping moves the resources of each held group to the groups in which the log now lists those resources.
func (ln *Node) followRegrouping(s *state.State) {
	var sources []*localGroup
	var targets []*state.Group
	origins := map[*state.Group][]localGroup{} // these are copies, because a source may be a target too
	for _, lg := range ln.sortedGroups() {
		successors := ln.successorsOf(s, lg)
		if len(successors) > 0 {
			sources = append(sources, lg)
			ln.abandonOperations(lg)
		}
		for _, g := range successors {
			if origins[g] == nil {
				targets = append(targets, g)
			}
			origins[g] = append(origins[g], *lg)
		}
	}
	assigned := map[*localResource]bool{}
	for _, g := range targets {
		lg := ln.groups[g.Spec.Name]
		if lg == nil {
			lg = ln.addGroup(g.Spec)
			lg.leaseExpired = false
			lg.ranWithoutHooks = true // this node's role for the resources is unchanged, so no hook is due
		}
		ln.abandonOperations(lg)
		def := ln.inheritedDefinition(g, append([]localGroup{*lg}, origins[g]...), assigned)
		lg.inheritFrom(origins[g])
		ln.resetResources(lg, def)
	}
	// The old groups come last, so that the next daemon finds each resource in at least one holding.
	for _, lg := range sources {
		g := s.Groups[lg.name]
		if origins[g] != nil {
			continue
		}
		lg.on(groupRegrouped)
		if g != nil {
			ln.resetResources(lg, g.Definition(ln.Self))
			continue
		}
		lg.retire()
		ln.recordHolding(lg)
		if lg.hooks != nil {
			ln.Emit(protocol.KeepRole{Role: protocol.HookRole{Group: lg.name}})
		}
		ln.forgetGroup(lg)
	}
}

// successorsOf returns the groups to which the log has handed the resources of a held group. The result is empty unless
// one of those resources has a new group or name.
func (ln *Node) successorsOf(s *state.State, lg *localGroup) (successors []*state.Group) {
	if !lg.held() {
		return nil
	}
	regrouped := false
	for _, lr := range lg.resources {
		g, now := ln.locate(s, lg, lr)
		if g == nil || !g.MayRunOn(ln.Self) || lr.phase == resourceStopped {
			continue
		}
		regrouped = regrouped || g.Spec.Name != lg.name || now.Name != lr.def.Name
		if !slices.Contains(successors, g) {
			successors = append(successors, g)
		}
	}
	if !regrouped {
		return nil
	}
	return successors
}

// locate returns the group in which the log lists a resource of lg for this node, and the resource's definition in that
// group. The group is nil if the resource has been removed or changed.
func (ln *Node) locate(s *state.State, lg *localGroup, lr *localResource) (*state.Group, config.Resource) {
	if g := s.GroupOf(lr.def.IDIn(lg.name)); g != nil {
		if now, found := state.FindResource(g.Definition(ln.Self), lg.name, lr.def); found {
			return g, now
		}
	}
	return nil, config.Resource{}
}

// inheritedDefinition returns the definition under which g takes over resources from origins. That is normally the
// definition in the log. But a former owner may have missed a later change too, and may still run resources that no
// group lists any more. The group then gets the old resources in their old order, so that all of them are stopped.
// assigned has the resources that earlier calls have dealt with, and is updated.
func (ln *Node) inheritedDefinition(g *state.Group, origins []localGroup, assigned map[*localResource]bool) config.Group {
	def := g.Definition(ln.Self)
	leaseExpired := slices.ContainsFunc(origins, func(origin localGroup) bool { return origin.leaseExpired })
	if g.Owner == ln.Self && !leaseExpired {
		// A resource leaves an owner's definition only after the owner has reported the stop. But once the lease has
		// expired, another part of a split group may have failed over, and have been changed on the new owner.
		return def
	}

	var old []config.Resource
	anyRemoved := false
	for _, origin := range origins {
		for _, lr := range origin.resources {
			if !origin.held() || lr.phase == resourceStopped || assigned[lr] {
				continue
			}
			successor, r := ln.locate(ln.consensus.Log.State, &origin, lr)
			if successor == nil {
				anyRemoved = true
				r = lr.def
				r.ID = r.IDIn(origin.name)
			} else if successor != g {
				continue
			}
			assigned[lr] = true
			old = append(old, r)
		}
	}
	if anyRemoved {
		def.Resources = old
	}
	return def
}

// abandonOperations discards the results of a group's running operations. Starts and stops are left to finish, because
// an interruption could harm the resource.
func (ln *Node) abandonOperations(lg *localGroup) {
	operations := []uint64{lg.op}
	for _, lr := range lg.resources {
		ln.cancelMonitor(lr)
		operations = append(operations, lr.monitor)
	}
	for _, id := range operations {
		if b := ln.batches[id]; b != nil && !b.abandoned {
			b.abandoned = true
			lg.awaitedBatches = append(lg.awaitedBatches, id)
		}
	}
	lg.op = 0
	lg.addressMonitor = 0
}

// inheritFrom marks a group as held because its resources come from the groups in origins. The group inherits the
// unfinished operations of those groups, the history on this node, and an expired lease.
func (lg *localGroup) inheritFrom(origins []localGroup) {
	lg.on(groupInherited)
	for _, origin := range origins {
		lg.awaitedBatches = slices.Concat(lg.awaitedBatches, origin.awaitedBatches)
		lg.leaseExpired = lg.leaseExpired || origin.leaseExpired
		if origin.ranAsOwner() {
			lg.ownerHistory = thisDaemonRanAsOwner
		}
		if lg.displacement.phase == displacementNone {
			lg.displacement = origin.displacement
		}
		lg.operated = lg.operated || origin.operated
		lg.policy.SurvivesLeaseExpiry = lg.policy.SurvivesLeaseExpiry || origin.policy.SurvivesLeaseExpiry
		if lg.runningSince == 0 {
			lg.runningSince = origin.runningSince
		}
	}
}

// resetResources gives a group a new definition. The resources are probed once the abandoned operations have ended.
func (ln *Node) resetResources(lg *localGroup, def config.Group) {
	lg.def = def
	lg.resources = nil
	for _, r := range lg.def.Resources {
		lg.resources = append(lg.resources, lg.newResource(r, resourceUnknown))
	}
	lg.failures = nil // the failures name the old resources, and a lasting fault will be found again
	lg.dropPermit()
	ln.recordHolding(lg)
	ln.reindex(lg)
	ln.enqueue(lg)
}

// superviseAbandoned forgets the operations from before a regrouping that have ended. An abandoned start is canceled when
// this node has to give the group up.
func (ln *Node) superviseAbandoned(lg *localGroup) {
	lg.awaitedBatches = slices.DeleteFunc(lg.awaitedBatches, func(id uint64) bool { return ln.batches[id] == nil })
	for _, id := range lg.awaitedBatches {
		if ln.batches[id].action == api.Start && ln.mustGiveUp(lg) {
			ln.cancelBatch(id)
		}
	}
}
