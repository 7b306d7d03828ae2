package local

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/protocol"
)

// Some agents can neither probe nor stop a resource while an earlier resource of the group is stopped. For example, the
// agent of a container needs the container daemon. On a standby the earlier resources are normally stopped, so such an
// inconclusive probe must block nothing:
//
//   - A resource that Haven has not started on this node counts as stopped (presumedStopped).
//   - Any other resource may run, and has to be stopped. An owner starts the earlier resources first (startStage).

// stoppedBefore returns the stopped resources that come before lr in its group.
func (lg *localGroup) stoppedBefore(lr *localResource) (stopped []*localResource) {
	for _, earlier := range lg.resources[:max(slices.Index(lg.resources, lr), 0)] {
		if earlier.phase == resourceStopped {
			stopped = append(stopped, earlier)
		}
	}
	return stopped
}

// isOnlyInDoubt returns GroupReport.OnlyInDoubt.
func (ln *Node) isOnlyInDoubt(lg *localGroup) bool {
	mayRun := func(lr *localResource) bool { return lr.phase != resourceStopped && lr.phase != resourceUnknown }
	wasActive := func(lr *localResource) bool { return lr.wasActive }
	if slices.ContainsFunc(lg.resources, wasActive) || !slices.ContainsFunc(lg.resources, mayRun) {
		return false
	}
	g := ln.loggedGroup(lg)
	return g != nil && !g.MayRunOn(ln.Self) // only the log knows what an earlier daemon may have started
}

// presumedStopped reports whether a resource counts as stopped although the probe or stop in ev has failed. Storage and
// databases are never presumed to be stopped, because they must not run twice, even if Haven has not started them.
func (ln *Node) presumedStopped(lg *localGroup, lr *localResource, ev protocol.Result) bool {
	if ev.Outcome != api.Failed || mustNeverRunTwice(lr.def) {
		return false
	}

	// Few agents need a virtual IP, so a stopped address does not explain a failed probe, and the service may be
	// running in part. If only addresses are stopped, the node therefore tries a stop.
	isService := func(earlier *localResource) bool { return !earlier.def.Address }
	inconclusiveProbe := ev.Action == api.Probe && slices.ContainsFunc(lg.stoppedBefore(lr), isService)
	inconclusiveStop := ev.Action == api.Stop && lr.probe.isInconclusive()
	if !inconclusiveProbe && !inconclusiveStop {
		return false
	}
	if lr.probe == probeAfterCleanup {
		return true // by the cleanup, an operator has confirmed that the resource is stopped
	}

	couldStart := lg.ranAsOwner() || ln.inheritedLease() // an owner keeps its grant over a reboot
	if couldStart && (ln.startRecorded(lg, lr) || ln.mayHaveStarted(lg, lr)) {
		return false
	}
	g := ln.loggedGroup(lg)
	failedToStop := func(b api.BlockingFailure) bool { return b.Node == ln.Self && b.Boot == ln.Options.Boot }
	return g != nil && !slices.ContainsFunc(g.Blocks, failedToStop)
}
