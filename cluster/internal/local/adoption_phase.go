package local

import "haven/cluster/internal/lifecycle"

// adoptionPhase says how this node treats a group that another cluster manager or an administrator may have started.
type adoptionPhase int

const (
	// Haven controls the group on this node. Resources that run without a grant are stopped.
	adoptionClosed adoptionPhase = iota
	// Nothing of the group has been found running. Whatever is found will be left alone.
	adoptionOpen
	// The group was found running. The node monitors the resources, but neither starts nor stops them.
	adoptionForeign
	// Haven controls the group, but the addresses may not expire with the lease yet. The node still reports the group as foreign.
	adoptionTakingOver
	// Adoption has become possible again during the takeover. The node still reports the group as foreign.
	adoptionReopened
)

// adoptionEvent is something that changes an adoptionPhase.
type adoptionEvent int

const (
	// The log allows an adoption on this node, and the node is sure that it has not run the group as the owner.
	adoptionAllowed adoptionEvent = iota
	// A probe or a monitor has found a resource running or failed, or the log records such a finding on this node.
	adoptionFound
	// The log has decided where the group runs, or the node can no longer adopt the group, for example after being fenced.
	adoptionRuledOut
	// The kernel has the lifetime that Haven wants for the group's addresses.
	adoptionLifetimeSet
)

// adoptionTransitions is the adoption of a group, as one node sees it. Adoption lets Haven take over a running service
// without a restart. A node that finds a new group running treats the group as unmanaged, and reports the finding. The
// coordinator then decides through the log which node keeps the group.
var adoptionTransitions = lifecycle.Table[adoptionPhase, adoptionEvent]{
	{From: []adoptionPhase{adoptionClosed}, On: adoptionAllowed, To: adoptionOpen},
	{From: []adoptionPhase{adoptionOpen}, On: adoptionRuledOut, To: adoptionClosed},
	{From: []adoptionPhase{adoptionOpen, adoptionReopened}, On: adoptionFound, To: adoptionForeign},
	// The owner keeps the resources running. Any other node stops them.
	{From: []adoptionPhase{adoptionForeign, adoptionReopened}, On: adoptionRuledOut, To: adoptionTakingOver},
	{From: []adoptionPhase{adoptionTakingOver}, On: adoptionLifetimeSet, To: adoptionClosed},
	// After a partition, the node may receive a log that has not decided yet.
	{From: []adoptionPhase{adoptionTakingOver}, On: adoptionAllowed, To: adoptionReopened},
	{From: []adoptionPhase{adoptionReopened}, On: adoptionLifetimeSet, To: adoptionOpen},

	// These events are repeated for as long as their condition holds.
	{From: []adoptionPhase{adoptionOpen, adoptionForeign, adoptionReopened}, On: adoptionAllowed, Ignore: true},
	{From: []adoptionPhase{adoptionForeign}, On: adoptionFound, Ignore: true},
	{From: []adoptionPhase{adoptionClosed, adoptionTakingOver}, On: adoptionRuledOut, Ignore: true},
	{From: []adoptionPhase{adoptionClosed, adoptionOpen, adoptionForeign}, On: adoptionLifetimeSet, Ignore: true},
}

// onAdoption moves the adoption to the phase that follows an event.
func (lg *localGroup) onAdoption(event adoptionEvent) {
	lg.adoption = adoptionTransitions.Next(lg.adoption, event, lg.onDefect)
}

// foreign reports whether the group was found running, and is left alone until the log decides on its adoption.
func (lg *localGroup) foreign() bool { return lg.adoption == adoptionForeign }

// wasAdoptable reports whether the group could be adopted when updateAdoption last ran.
func (lg *localGroup) wasAdoptable() bool {
	return lg.adoption != adoptionClosed && lg.adoption != adoptionTakingOver
}

// reportedAsForeign reports whether the group was found running, and its addresses may still have no kernel lifetime.
func (lg *localGroup) reportedAsForeign() bool {
	return lg.adoption != adoptionClosed && lg.adoption != adoptionOpen
}
