package local

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/consensus"
	"haven/cluster/internal/state"
	"haven/cluster/internal/step"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// mayKeep reports whether the group may keep running on this node.
func (ln *Node) mayKeep(lg *localGroup) bool {
	if lg.leaseExpired || ln.Leaving && !ln.keepsWhileLeaving(lg) {
		return false
	}
	if ln.SurvivedFencing() || ln.consensus.NameTaken() {
		return false
	}

	// Until this daemon has joined, the lease decides.
	if !ln.consensus.Log.HasState() {
		return !ln.leaseExpired || ln.survivesLeaseExpiry(lg)
	}
	if !ln.hasJoined() {
		ranBefore := ln.consensus.Rejoining() || ln.inheritedLease()
		return !ln.leaseExpired || ranBefore && ln.survivesLeaseExpiry(lg)
	}

	g := ln.consensus.Log.State.Groups[lg.name]
	if g == nil || g.Owner != ln.Self {
		return false
	}
	return state.SameResources(g.Spec.Resources, lg.def.Resources) ||
		state.SameResources(g.Definition(ln.Self).Resources, lg.def.Resources)
}

// mustGiveUp reports whether this node has to give the group up, whatever state the resources are in.
func (ln *Node) mustGiveUp(lg *localGroup) bool {
	return lg.leaseExpired || ln.Leaving || ln.ownedElsewhere(lg)
}

// expectedRestarts returns the names of the resources that are expected to start on this node again after the current
// stop.
func (ln *Node) expectedRestarts(lg *localGroup) map[string]bool {
	g := ln.loggedGroup(lg)
	if g == nil || ln.startForbidden(lg) || ln.mustGiveUp(lg) {
		return nil
	}
	again := lg.def.Resources
	if !ln.mayKeep(lg) || len(g.Trimmed) > 0 {
		if !g.Restart && !g.LineChanged() {
			return nil
		}
		again = g.Spec.Resources
	}

	names := map[string]bool{}
	for _, r := range again {
		names[r.Name] = true
	}
	return names
}

// shouldRunSomewhere reports whether a resource is still configured, and its group is not meant to stay down.
func (ln *Node) shouldRunSomewhere(lg *localGroup, lr *localResource) bool {
	g := ln.loggedGroup(lg)
	return g != nil && g.DownReason().Code == "" && state.ContainsSame(g.Spec.Resources, lr.def)
}

// ownedElsewhere reports whether the log has given the group to another node.
func (ln *Node) ownedElsewhere(lg *localGroup) bool {
	g := ln.loggedGroup(lg)
	return g != nil && g.Owner != "" && g.Owner != ln.Self
}

// operate starts the next operations of the groups that have changed or whose timer has fired, and then requests all
// needed start permits at once.
func (ln *Node) operate() {
	ln.syncGroups()
	ln.advanced = ln.takeDue(ln.advanced[:0])
	for _, lg := range ln.advanced {
		ln.advanceAndSchedule(lg)
	}
	ln.dismissDroppedDatabases()
	if len(ln.index.timers) > 0 {
		ln.WakeIn(ln.index.timers[0].due - ln.Now.Boot)
	}

	if ln.newPermitRequest {
		ln.newPermitRequest = false
		ln.consensus.ContactNow(true)
	}
	if !ln.index.awaitingPermit.empty() && !ln.leaseExpired && ln.hasJoined() {
		ln.consensus.ContactNow(false)
	}
}

// advanceAndSchedule advances a group and its hooks. The earliest requested wake-up becomes the group's own timer, so
// that no other group is visited when the timer fires.
func (ln *Node) advanceAndSchedule(lg *localGroup) {
	deadline := ln.NextDeadline(func() {
		effects := len(ln.Effects)
		ln.advance(lg)
		ln.recordHolding(lg)
		if len(ln.Effects) > effects {
			ln.enqueue(lg) // the new effects may allow further progress, so visit the group again
		}
		ln.advanceHooks(lg)
	})
	ln.reindex(lg)

	var due time.Duration
	if deadline != step.Never {
		due = ln.Now.Boot + deadline
	}
	ln.index.timers.set(lg, due)
}

// mayBeOutdated reports whether a group is stopped here, and this node cannot rely on its definition. A group that
// outlives the lease is restarted as it was defined.
func (ln *Node) mayBeOutdated(lg *localGroup) bool {
	return lg.allStopped() && !ln.catchUp.trusts(lg.def) && !(ln.hasJoined() && ln.restartsWithoutLease(lg))
}

// advance starts the next operation of one group: a probe, a start, a stop or monitors.
func (ln *Node) advance(lg *localGroup) {
	ln.updateAdoption(lg)
	ln.expireInterference(lg)
	ln.updateKeepPolicy(lg)
	ln.updateDatabase(lg)
	ln.updateConnections(lg)
	ln.updateLink(lg)
	ln.updateDisk(lg)
	ln.updateSelfFencing(lg)
	ln.updateDisplacement(lg)
	ln.killIfOverdue(lg)
	ln.updateStrayStorage(lg)
	ln.updatePredecessor(lg)
	ln.updateProbeRequest(lg)
	ln.cancelStrayMonitors(lg)
	ln.superviseAbandoned(lg)
	if len(lg.awaitedBatches) > 0 {
		return
	}
	if lg.op != 0 {
		ln.superviseOperation(lg)
		return
	}

	if ln.mayBeOutdated(lg) || lg.retired() || lg.phase == groupSuperseded {
		lg.leaseExpired = false
		lg.on(groupStartWithdrawn)
		return
	}

	frozen, inMaintenance := ln.freezeState(lg)
	ln.reprobeAfterMaintenance(lg, inMaintenance)
	ln.reprobeAfterHang(lg)
	probing := ln.probe(lg)
	if probing {
		return
	}
	if lg.allStopped() {
		lg.leaseExpired = false
	}

	if frozen {
		lg.on(groupStartWithdrawn)
		monitored := !inMaintenance || lg.isAskedToProbe()
		if monitored && !ln.leave.requested { // the daemon exits only when no monitor is in progress
			ln.monitor(lg)
			return
		}
		for _, lr := range lg.resources {
			ln.cancelMonitor(lr)
			lr.probedFor = "" // the answer would no longer be renewed
		}
		return
	}

	probing = ln.retryProbes(lg)
	if probing {
		return
	}
	keeps := ln.mayKeep(lg)
	lg.clearExpired(keeps)
	if keeps {
		rechecking := ln.recheckFailed(lg)
		if !rechecking {
			ln.advanceAsOwner(lg)
		}
	} else {
		lg.on(groupStartWithdrawn)
		lg.retryAt = clock.Instant{}
		for _, lr := range lg.resources {
			lr.inUseSince = clock.Instant{}
		}
		stopped := ln.stopWhere(lg, 0, func(lr *localResource) bool { return lr.phase != resourceStopped })
		if stopped {
			lg.runningSince = 0 // the resources may have stopped for a restart that has not taken place
		}
	}
	ln.monitor(lg)
}

// cancelStrayMonitors cancels the monitors for stray instances that are no longer wanted. A slow monitor must not delay
// a start, a new definition or a shutdown.
func (ln *Node) cancelStrayMonitors(lg *localGroup) {
	for _, lr := range lg.resources {
		if lr.monitoring == monitorSeekingStray && !ln.monitorsForStray(lg, lr) {
			ln.cancelMonitor(lr)
		}
	}
}

// probe starts the group's next probes, and reports whether any resource still needs a probe. A restarted daemon begins
// with the addresses, because the lifetime of an address is renewed only once the address is found, and could end
// during the slow probe of another resource.
func (ln *Node) probe(lg *localGroup) bool {
	i := -1
	if ln.inheritedLease() {
		i = slices.IndexFunc(lg.resources, func(lr *localResource) bool {
			return lr.phase == resourceUnknown && lr.def.Address
		})
	}
	if i < 0 {
		i = slices.IndexFunc(lg.resources, func(lr *localResource) bool { return lr.phase == resourceUnknown })
	}
	if i < 0 {
		if !lg.probingSince.IsZero() {
			ln.markExpiredBetweenDaemons(lg)
			ln.keepIgnoringFailures(lg)
		}
		lg.probingSince = clock.Instant{}
		return false
	}

	if lg.probingSince.IsZero() {
		lg.probingSince = ln.Now
	}
	from, to := lg.stage(i)
	due := lg.indexesWhere(from, to, func(lr *localResource) bool {
		return lr.phase == resourceUnknown && ln.IsDue(lr.next) && lr.monitor == 0
	})
	ln.run(lg, api.Probe, due)
	return true
}

func (ln *Node) cancelStart(lg *localGroup) {
	if lg.op != 0 && ln.batches[lg.op].action == api.Start {
		ln.cancelBatch(lg.op)
	}
}

// stopWhere stops the resources that match mustStop in reverse order, stage by stage, down to the index first, and
// reports whether all those resources are stopped. After a lease expiry the addresses stop first, because another node
// may take them over. A resource that cannot be stopped may depend on the earlier stages, which therefore keep running.
func (ln *Node) stopWhere(lg *localGroup, first int, mustStop func(*localResource) bool) (stopped bool) {
	var members []int
	if lg.leaseExpired {
		members = lg.indexesWhere(first, len(lg.resources), func(lr *localResource) bool {
			return lr.def.Address && mustStop(lr) && !ln.awaitsRetry(lr)
		})
	}
	for i := len(lg.resources) - 1; i >= first && members == nil; i-- {
		if mustStop(lg.resources[i]) {
			from, to := lg.stage(i)
			members = lg.indexesWhere(from, to, mustStop)
		}
	}
	if members == nil {
		return true
	}

	// Even on_failure = "block" does not let a node keep a group that must be given up.
	lost := ln.mustGiveUp(lg)
	members = slices.DeleteFunc(members, func(i int) bool {
		lr := lg.resources[i]
		return ln.awaitsRetry(lr) || lr.phase == resourceBlocked && !lost
	})
	ln.stop(lg, members)
	return false
}

// stop stops the resources with these indexes. If a monitor of such a resource is running, stop only cancels the
// monitors. The group is advanced again when the monitors have ended.
func (ln *Node) stop(lg *localGroup, members []int) {
	idle := ln.cancelMonitors(lg, members)
	if idle {
		ln.run(lg, api.Stop, members)
	}
}

// advanceAsOwner advances a group that this node may keep: the trimmed and the withheld resources stop, and the other
// resources start in order.
func (ln *Node) advanceAsOwner(lg *localGroup) {
	if ln.hasJoined() && !lg.hasOnlyLeftovers() {
		lg.ownerHistory = thisDaemonRanAsOwner
	}
	if stopped := ln.stopWhere(lg, 0, ln.mustStopOnOwner); !stopped {
		lg.on(groupStartWithdrawn)
		return
	}
	if i := slices.IndexFunc(lg.resources, (*localResource).needsStart); i >= 0 {
		ln.startStage(lg, i)
		return
	}

	lg.on(groupStartWithdrawn)
	if lg.runningSince == 0 {
		lg.runningSince = consensus.BeforeThisDaemon
		if lg.operated {
			lg.runningSince = ln.Now.Wall
		}
	}
}

// needsStart reports whether the resource should run on the owner, and does not.
func (lr *localResource) needsStart() bool {
	return lr.phase != resourceRunning && !lr.trimmed && !lr.isDisabled()
}

// startStage takes the next step towards running the stage that contains the i-th resource. A failed resource is
// restarted together with the later stages, while the earlier stages keep running.
func (ln *Node) startStage(lg *localGroup, i int) {
	from, to := lg.stage(i)
	stage := lg.resources[from:to]
	if slices.ContainsFunc(stage, ln.awaitsRetry) || ln.awaitsCleanup(lg, stage) {
		return
	}
	if slices.ContainsFunc(stage, (*localResource).awaitsDisk) {
		return
	}

	if lr := lg.resources[i]; lr.def.Address && lr.phase == resourceStopped && !ln.hasJoined() {
		// A restarted daemon may not have applied the entry that has added the address to the running group. The daemon
		// cannot start the address before joining anyway, and so must not stop the later resources yet.
		return
	}
	needed := slices.ContainsFunc(stage, func(lr *localResource) bool { return lr.needsStart() && !lr.startsLate() })
	if needed {
		// The later stages depend on this stage, and stop first. The exception is a resource with an inconclusive
		// probe, which can only be stopped once this stage runs.
		laterStopped := ln.stopWhere(lg, to, func(lr *localResource) bool {
			return lr.phase != resourceStopped && !lr.probe.isInconclusive()
		})
		if !laterStopped {
			return
		}
	}
	if failed := lg.indexesWhere(from, to, inState(api.ResourceFailed, api.ResourceStopFailed)); failed != nil {
		ln.stop(lg, failed)
		return
	}

	if ln.startForbidden(lg) || slices.ContainsFunc(stage, func(lr *localResource) bool { return lr.missing != "" }) {
		lg.on(groupStartWithdrawn)
		return // the coordinator takes the group away
	}
	previousOwnerActive := awaitsPreviousOwner(ln.loggedGroup(lg), stage[0])
	if previousOwnerActive || ln.conflictingGroupActive(lg) || ln.strictCheckUnmet(lg) || lg.needsElection() {
		lg.on(groupStartWithdrawn)
		return
	}

	stopped := lg.indexesWhere(from, to, func(lr *localResource) bool {
		return lr.phase == resourceStopped && lr.needsStart()
	})
	ln.start(lg, stopped)
}

// awaitsCleanup reports whether on_failure has blocked a resource of the stage. The log must be consulted too, because
// a later probe, as after a restart of the daemon, finds such a resource merely stopped or failed.
func (ln *Node) awaitsCleanup(lg *localGroup, stage []*localResource) bool {
	g := ln.loggedGroup(lg)
	return slices.ContainsFunc(stage, func(lr *localResource) bool {
		blocksResource := func(b api.BlockingFailure) bool {
			return b.Node == ln.Self && b.Resource == lr.def.Name && !b.IsFailedStop()
		}
		return lr.phase == resourceBlocked || g != nil && slices.ContainsFunc(g.Blocks, blocksResource)
	})
}

// start starts the resources with these indexes, once their monitors have ended and the start permit has arrived.
func (ln *Node) start(lg *localGroup, members []int) {
	if !ln.IsDue(lg.retryAt) || !ln.hasJoined() {
		return
	}
	if ln.leaseExpired && !ln.restartsWithoutLease(lg) {
		lg.on(groupStartWithdrawn)
		return
	}
	idle := ln.cancelMonitors(lg, members)
	if !idle {
		return
	}
	permitted := ln.acquireStartPermit(lg)
	if permitted {
		lg.ownerHistory = thisDaemonRanAsOwner
		ln.run(lg, api.Start, members)
	}
}

// startForbidden reports whether failures or an operator's request forbid another start on this node.
func (ln *Node) startForbidden(lg *localGroup) bool {
	g := ln.loggedGroup(lg)
	if g == nil || !g.Wanted() || g.Halted != "" {
		return true
	}
	return g.FailedOn(ln.Self) != nil || !state.OwnerMayStart(g) || ln.pendingFailuresExclude(lg, g)
}

// pendingFailuresExclude reports whether the failures that are not in the log yet may take the group from this node.
func (ln *Node) pendingFailuresExclude(lg *localGroup, g *state.Group) bool {
	count := map[string]int{}
	for _, f := range g.Failures {
		if f.Node == ln.Self {
			count[f.Resource] = f.Count
		}
	}

	for _, f := range lg.failures {
		res := lg.resource(f.Resource)
		count[f.Resource]++
		if f.Fatal || f.Block || res == nil {
			return true
		}
		switch res.def.OnFailure {
		case config.FailMove, config.FailStop, config.FailBlock, config.FailFence:
			return true
		}
		if res.def.FailureLimit > 0 && count[f.Resource] >= res.def.FailureLimit {
			return true
		}
	}
	return false
}

// run emits a probe, start or stop of the group's resources with these indexes. members may be empty.
func (ln *Node) run(lg *localGroup, a api.Action, members []int) {
	if len(members) == 0 {
		return
	}
	lg.operated = lg.operated || a != api.Probe
	urgent := a == api.Stop && ln.stopIsUrgent(lg)
	var restarts map[string]bool
	if a == api.Stop {
		lg.dropPermit() // the next start is a new one, and passes the gate again
		restarts = ln.expectedRestarts(lg)
		if !ln.mayKeep(lg) {
			lg.runningSince = 0
		}
		for _, lr := range lg.resources {
			lr.onProbe(takeoverDropped) // the resource counted as running only because the rest of the group ran
		}
	}

	lg.op = ln.beginBatch(lg, a, members, func(lr *localResource, op *protocol.Operation) {
		lr.onRetry(retryBegan)
		switch a {
		case api.Probe:
			op.Cleaned = lr.probe == probeAfterCleanup
			op.Foreign = ln.adoptable(lg)
		case api.Start:
			ln.prepareStart(lg, lr, op)
		case api.Stop:
			lr.on(stopBegan)
			staysStopped := ln.staysStopped(lg, lr)
			op.Restart = lr.def.Address && restarts[lr.def.Name] && !staysStopped
			op.Urgent = urgent
			op.SparesJob = ln.hasLostGroup(lg)
			op.Moves = !restarts[lr.def.Name] && !staysStopped && ln.shouldRunSomewhere(lg, lr)
			op.Drain = ln.drainAfterStop(lg, op)
		}
		if a != api.Stop {
			// A stop keeps the soft failure, or the group would return to an interface that is still down.
			lr.softFailure = ""
			lr.lastOutcome = ""
		}
	})
	ln.InvalidateGroup(lg.name)
}

// prepareStart marks a resource as starting, and fills in its operation.
func (ln *Node) prepareStart(lg *localGroup, lr *localResource, op *protocol.Operation) {
	lr.started = true
	lr.probedFor = lg.start // the result of the start is as fresh as that of a monitor
	if !ln.leaseExpired {
		op.Before = ln.nodeLease
	}
	op.Adopt = lr.probe == probeAdopted
	op.CheckWait = ln.checkWait(lg, lr)

	g := ln.loggedGroup(lg)
	// Only the first start under a grant is uncontested. Later, another machine may have the address.
	op.Uncontested = g.WasHandedOver() && lr.grant != g.Index
	op.Drain = ln.drainBeforeStart(g, op)
	lr.grant = g.Index
	if lr.def.SelfFencing && lr.def.Replicated && lg.predecessor.mayHoldStorage(g, ln.Now) {
		lr.on(earlyStartBegan)
	} else {
		lr.on(startBegan)
	}
	if state.ReportsCopies(lr.def) {
		op.AcceptsLoss = g.IsGrantedByForce()
		op.MayUsePeer = ln.consensus.Log.State.PeerHasNewestData(g, ln.Self)
	}
	op.Grant = g.Index
	op.Origin = ln.consensus.Log.State.Origin()
	if lr.def.Replication != "" {
		lg.database.elected = false
	}
}

// conflictingGroupActive reports whether a group that must be apart from lg may be running on this node, even in part.
// A service that the other group's start hook has launched counts too, because no grant waits for hooks after a failure
// or a heal.
func (ln *Node) conflictingGroupActive(lg *localGroup) bool {
	return slices.ContainsFunc(ln.consensus.Log.State.ApartFrom(lg.name), func(name string) bool {
		other := ln.groups[name]
		return other != nil && (other.active() || other.hooks.stopping())
	})
}
