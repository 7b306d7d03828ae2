package local

import (
	"slices"

	"haven/cluster/internal/lifecycle"
	"haven/cluster/internal/state"
	"haven/config"
)

// The resource list of a running group can change. The log first marks the resources that have to stop as trimmed, and
// the owner stops the trimmed resources. The log then amends the grant, and the owner starts the added resources.

// firstRunPhase says whether a resource has run under this daemon, and if not, whether the resource is new in a running
// group.
type firstRunPhase int

const (
	firstRunPending firstRunPhase = iota // This daemon has neither started the resource nor found it running.
	firstRunAdded                        // The resource is new in a running group, and starts while the later resources keep running.
	firstRunDone                         // The resource has run, so the later resources may depend on it.
)

// firstRunEvent is a step towards the first run of a resource.
type firstRunEvent int

const (
	listedAsAdded    firstRunEvent = iota // The log has added the resource to the group that this node runs.
	notListedAsAdded                      // The log no longer lists the resource as added on this node.
	seenRunning                           // The resource has been started, or found running.
)

// firstRunTransitions lets a new configuration add an address to a running group without a restart of the later
// resources. That exception ends with the first run: from then on, the later resources restart with the address.
var firstRunTransitions = lifecycle.Table[firstRunPhase, firstRunEvent]{
	{From: []firstRunPhase{firstRunPending}, On: listedAsAdded, To: firstRunAdded},
	{From: []firstRunPhase{firstRunAdded}, On: notListedAsAdded, To: firstRunPending},
	{From: []firstRunPhase{firstRunPending, firstRunAdded}, On: seenRunning, To: firstRunDone},

	// These events are repeated for as long as their condition holds.
	{From: []firstRunPhase{firstRunAdded, firstRunDone}, On: listedAsAdded, Ignore: true},
	{From: []firstRunPhase{firstRunPending, firstRunDone}, On: notListedAsAdded, Ignore: true},
	{From: []firstRunPhase{firstRunDone}, On: seenRunning, Ignore: true},
}

func (lr *localResource) onFirstRun(event firstRunEvent) {
	lr.firstRun = firstRunTransitions.Next(lr.firstRun, event, lr.onDefect)
}

// markChanges notes which resources the log has trimmed or added on this node.
func (lg *localGroup) markChanges(g *state.Group, node string) {
	granted := g.Owner == node && len(g.Trimmed)+len(g.Added) > 0 && state.SameResources(lg.def.Resources, g.Granted)
	for _, lr := range lg.resources {
		lr.trimmed = granted && slices.Contains(g.Trimmed, lr.def.Name)
		if granted && slices.Contains(g.Added, lr.def.Name) {
			lr.onFirstRun(listedAsAdded)
		} else {
			lr.onFirstRun(notListedAsAdded)
		}
	}
}

// startsLate reports whether the resource has yet to start in a group that already runs. Such a resource is an added
// address, an expired address, or a script that was adopted without a usable probe. The later resources keep running
// during the start.
func (lr *localResource) startsLate() bool {
	return lr.firstRun == firstRunAdded || lr.expired || lr.probe == probeAdopted
}

// fullyStopped reports whether the resource is stopped, and none of its monitors is in progress.
func (lr *localResource) fullyStopped() bool {
	return lr.phase == resourceStopped && lr.monitor == 0
}

// trimDone reports whether all resources that the log has trimmed for a new definition are stopped.
func (lg *localGroup) trimDone(g *state.Group, node string) bool {
	if g.Owner != node || g.Line != state.LineTrimming || !state.SameResources(lg.def.Resources, g.Granted) {
		return false
	}
	return !slices.ContainsFunc(lg.resources, func(lr *localResource) bool { return lr.trimmed && !lr.fullyStopped() })
}

// replaceResources gives the group a new definition. Nothing changes while a resource that the new definition removes
// or restarts has an operation in progress, or may still run in a held group. Resources that are new to this node are
// probed next.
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
		lr := before[r.Name]
		switch {
		case lr == nil || !state.SameResource(lr.def, r):
			lr = lg.newResource(r, resourceUnknown)
		case !keep[r.Name] && lr.phase == resourceStopped:
			// Only a stopped resource may forget its history. The other phases need their data, such as a pending retry.
			lr = lg.newResource(r, resourceStopped)
		}
		lr.setDefinition(r)
		lg.resources = append(lg.resources, lr)
	}
}
