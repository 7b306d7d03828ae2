package local

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/protocol"
)

// Some agents can neither probe nor stop their resource while an earlier one of the line is down, as a container's
// without its daemon. That is the normal state of a standby, so such an inconclusive probe must block nothing:
//
//   - If Haven has not started the resource here, it counts as stopped (presumedStopped).
//   - Otherwise it may run, and has to be stopped. An owner starts the earlier resources first (startStage).

// stoppedBefore returns the stopped resources that come before lr in its group.
func (lg *localGroup) stoppedBefore(lr *localResource) (stopped []*localResource) {
	for _, earlier := range lg.resources[:max(slices.Index(lg.resources, lr), 0)] {
		if earlier.phase == resourceStopped {
			stopped = append(stopped, earlier)
		}
	}
	return stopped
}

// presumedStopped reports whether a resource counts as stopped although this probe or stop of it has failed. Storage
// never does: it must not be active twice, whoever has started it.
func (ln *Node) presumedStopped(lg *localGroup, lr *localResource, ev protocol.Result) bool {
	if ev.Outcome != api.Failed || mustNeverRunTwice(lr.def) {
		return false
	}

	// Few agents need a virtual IP, and a service may be half dead. So if only addresses are down, a stop is tried.
	isService := func(earlier *localResource) bool { return !earlier.def.Address }
	inconclusiveProbe := ev.Action == api.Probe && slices.ContainsFunc(lg.stoppedBefore(lr), isService)
	inconclusiveStop := ev.Action == api.Stop && lr.probe.isInconclusive()
	if !inconclusiveProbe && !inconclusiveStop {
		return false
	}
	if lr.probe == probeAfterCleanup {
		return true // an operator has verified it
	}

	couldStart := lg.ranAsOwner() || ln.inheritedLease() // an owner keeps its grant over a reboot
	if couldStart && (ln.startRecorded(lg, lr) || ln.mayHaveStarted(lg, lr)) {
		return false
	}
	g := ln.loggedGroup(lg)
	failedToStop := func(b api.BlockingFailure) bool { return b.Node == ln.Self && b.Boot == ln.Options.Boot }
	return g != nil && !slices.ContainsFunc(g.Blocks, failedToStop)
}
