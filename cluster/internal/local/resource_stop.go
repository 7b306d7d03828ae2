package local

import (
	"slices"

	"haven/cluster/internal/lifecycle"
	"haven/cluster/internal/state"
	"haven/config"
)

// targetPhase says whether the operators want a resource to run on this node, the owner of its group. Package state has
// the rules for the stop of single resources.
type targetPhase int

const (
	targetWanted   targetPhase = iota // The resource runs whenever its group does.
	targetUnwanted                    // The resource is not started. If it runs, it keeps running until the group's dependents have stopped.
	targetWithheld                    // The resource is stopped, also if somebody else starts it.
	targetResuming                    // The resource is wanted again, and its start is planned work instead of a recovery.
)

// targetEvent is something that changes a targetPhase.
type targetEvent int

const (
	listedAsUnwanted targetEvent = iota // An operator has stopped or restarted the resource, or an earlier one.
	listedAsWithheld                    // The log tells this node to stop the resource.
	listedAsWanted                      // The log has no stop of the resource.
	resumeEnded                         // The resource runs or has failed, or this node no longer owns the group.
)

// targetTransitions follows an operator's stop and start of one resource. The group counts as running without the
// resources that are unwanted or withheld.
var targetTransitions = lifecycle.Table[targetPhase, targetEvent]{
	{From: []targetPhase{targetWanted, targetWithheld, targetResuming}, On: listedAsUnwanted, To: targetUnwanted},
	{From: []targetPhase{targetWanted, targetUnwanted, targetResuming}, On: listedAsWithheld, To: targetWithheld},
	{From: []targetPhase{targetUnwanted}, On: listedAsWanted, To: targetWanted},
	{From: []targetPhase{targetWithheld}, On: listedAsWanted, To: targetResuming},
	{From: []targetPhase{targetResuming}, On: resumeEnded, To: targetWanted},

	// These events are repeated for as long as their condition holds.
	{From: []targetPhase{targetUnwanted}, On: listedAsUnwanted, Ignore: true},
	{From: []targetPhase{targetWithheld}, On: listedAsWithheld, Ignore: true},
	{From: []targetPhase{targetWanted, targetResuming}, On: listedAsWanted, Ignore: true},
	{From: []targetPhase{targetWanted, targetUnwanted, targetWithheld}, On: resumeEnded, Ignore: true},
}

func (lr *localResource) onTarget(event targetEvent) {
	lr.target = targetTransitions.Next(lr.target, event, lr.onDefect)
}

// markTargets notes which resources the operators have stopped on this node.
func (lg *localGroup) markTargets(g *state.Group, node string) {
	owns := g.Owner == node
	unwanted := g.UnwantedResources()
	for _, lr := range lg.resources {
		switch {
		case owns && slices.Contains(g.Withheld, lr.def.Name):
			lr.onTarget(listedAsWithheld)
		case owns && slices.Contains(unwanted, lr.def.Name):
			lr.onTarget(listedAsUnwanted)
		default:
			lr.onTarget(listedAsWanted)
		}
		if !owns || lr.phase == resourceRunning {
			lr.onTarget(resumeEnded)
		}
	}
}

// isDisabled reports whether an operator's request keeps the owner from starting the resource.
func (lr *localResource) isDisabled() bool {
	return lr.target == targetUnwanted || lr.target == targetWithheld
}

// mustStopOnOwner reports whether the owner has to stop the resource, while the rest of the group keeps running. A daemon
// that has not joined may still be applying the entries of a stop that has ended long ago.
func (ln *Node) mustStopOnOwner(lr *localResource) bool {
	return lr.phase != resourceStopped && (lr.trimmed || lr.target == targetWithheld && ln.hasJoined())
}

// runsAllWanted reports whether all resources run, except those that an operator has stopped.
func (lg *localGroup) runsAllWanted() bool {
	return !slices.ContainsFunc(lg.resources, func(lr *localResource) bool { return lr.phase != resourceRunning && !lr.isDisabled() })
}

// withheldEntry returns GroupReport.Withheld.
func (lg *localGroup) withheldEntry(g *state.Group, node string) uint64 {
	if g.Withholding == 0 || g.Owner != node || !state.SameResources(lg.def.Resources, g.Granted) {
		return 0
	}
	mayRun := func(lr *localResource) bool {
		return lr.phase != resourceStopped && slices.Contains(g.Withheld, lr.def.Name)
	}
	if slices.ContainsFunc(lg.resources, mayRun) {
		return 0
	}
	return g.Withholding
}

// failureIsMoot reports whether a failed start or monitor must not count, because an operator has already asked for the
// stop of the resource. The failure would move the rest of the group for nothing.
func (lr *localResource) failureIsMoot() bool {
	return lr.isDisabled() && lr.def.OnFailure != config.FailBlock && lr.def.OnFailure != config.FailFence
}

// staysStopped reports whether an operator has stopped a resource of the group until further notice.
func (ln *Node) staysStopped(lg *localGroup, lr *localResource) bool {
	g := ln.loggedGroup(lg)
	return g != nil && len(g.ResourceStops) > 0 && slices.Contains(g.StoppedResources(), lr.def.Name)
}
