package local

import (
	"cmp"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
)

// monitor starts the group's monitors that are due. The monitors of plain addresses form one batch.
func (ln *Node) monitor(lg *localGroup) {
	var addresses []int
	for i, lr := range lg.resources {
		if lr.def.PlainAddress() && lg.addressMonitor != 0 {
			continue
		}
		if !ln.monitorDue(lg, lr) {
			continue
		}
		if lr.def.PlainAddress() {
			addresses = append(addresses, i)
		} else {
			ln.beginMonitors(lg, []int{i})
		}
	}
	if addresses != nil {
		lg.addressMonitor = ln.beginMonitors(lg, addresses)
	}
}

// monitorDue reports whether a resource is to be monitored now. A stopped address is monitored too: the interface may
// be down, which counts against this node in placement, or an administrator may have added the address.
//
// An address needs no interval, and is monitored after each probe, start and stop until the answer is clear. From then
// on the driver sends a MonitorNow when the answer changes.
func (ln *Node) monitorDue(lg *localGroup, lr *localResource) bool {
	if !ln.wantsMonitor(lg, lr) || lr.monitor != 0 {
		return false
	}
	if lg.followsExpiredAddress(lr) {
		return false
	}
	if lr.suspect {
		return true
	}
	if lr.probe.lacksStatus() && lr.def.Check == nil {
		return false
	}

	unsettledAddress := lr.def.Address && lr.monitoring != monitorSettled
	periodic := lr.def.MonitorInterval > 0 || lr.missing != "" || unsettledAddress
	return periodic && ln.IsDue(lr.next)
}

// wantsMonitor reports whether a resource is monitored in its current state.
func (ln *Node) wantsMonitor(lg *localGroup, lr *localResource) bool {
	if lr.phase != resourceStopped {
		// After a lease expiry all addresses stop together, as soon as none of them has a monitor in progress. That
		// moment would never come if each canceled monitor were repeated while another one is still ending.
		awaitsStop := lg.leaseExpired && lr.def.Address
		return lr.phase == resourceRunning && !awaitsStop
	}
	affectsPlacement := !lr.trimmed && (lr.def.Address || lr.missing != "")
	wanted := affectsPlacement || ln.monitorsForStray(lg, lr)
	return wanted && lg.op == 0 && lg.phase != groupAwaitingPermit
}

// monitorsForStray reports whether a stopped resource is monitored for a stray instance, which a package script, a
// socket unit or an administrator may start on this node. A stray instance gets stopped, so this node must be sure that
// the cluster still manages the resource, and that the resource is withheld if this node is the owner. A database
// needs no periodic monitor, because the replication task watches the server. A start on another node has every resource
// monitored.
func (ln *Node) monitorsForStray(lg *localGroup, lr *localResource) bool {
	g := ln.loggedGroup(lg)
	if g == nil || g.Owner == ln.Self && lr.target != targetWithheld {
		return false
	}
	if lg.isAskedToProbe() {
		return true
	}
	if !ln.hasJoined() || ln.leaseExpired || ln.Leaving {
		return false
	}
	configured := !lg.retired() && state.SameResources(lg.def.Resources, g.Spec.Resources)
	return configured && lr.def.MonitorInterval > 0 && lr.def.Replication == ""
}

// beginMonitors emits monitors of the resources with these indexes, and returns the ID of the first.
func (ln *Node) beginMonitors(lg *localGroup, members []int) uint64 {
	first := ln.beginBatch(lg, api.Monitor, members, func(lr *localResource, op *protocol.Operation) {
		lr.monitor = op.ID
		lr.suspect = false
		lr.next = ln.Now.Add(lr.interval())
		op.Idle = lr.phase == resourceStopped
		op.Watch = op.Idle && !lr.def.Address && lr.missing == ""
		if op.Watch {
			lr.onMonitor(strayMonitorBegan)
		} else {
			lr.onMonitor(monitorBegan)
		}
		op.MayRestart = !op.Idle && !ln.isFrozen(lg) && !ln.ownedElsewhere(lg)
		op.NoStatus = lr.probe.lacksStatus()
		op.CheckFailing = lr.def.Check != nil && ln.failsPersistently(lg, lr)
		if lr == lg.selfFencing.monitor {
			op.CheckSelfFencing = true
			lg.selfFencing.monitorID = op.ID
		}
		if lr.def.Check != nil {
			// The health check must not connect to an address that has not started on this node yet.
			op.Earlier = slices.DeleteFunc(slices.Clone(op.Earlier), func(r config.Resource) bool {
				return lg.resource(r.Name).startsLate()
			})
		}
	})
	ln.batches[first].adoptable = ln.adoptable(lg)
	ln.batches[first].forStart = lg.currentStart()
	return first
}

// cancelMonitor cancels a running monitor of the resource.
func (ln *Node) cancelMonitor(lr *localResource) {
	if lr.monitor != 0 {
		ln.cancelBatch(lr.monitor)
	}
}

// cancelMonitors cancels the monitors of the resources with these indexes, and returns true if no such monitor is
// running.
func (ln *Node) cancelMonitors(lg *localGroup, members []int) (none bool) {
	none = true
	for _, i := range members {
		ln.cancelMonitor(lg.resources[i])
		none = none && lg.resources[i].monitor == 0
	}
	return none
}

// Bounds of the interval at which a missing program or device is checked again. A MonitorNow event skips the wait.
const (
	minRecheckInterval = time.Second
	maxRecheckInterval = 10 * time.Second
)

// interval returns the time to the next monitor.
func (lr *localResource) interval() time.Duration {
	if lr.missing != "" {
		return min(minRecheckInterval<<min(lr.missingCount, 5), maxRecheckInterval)
	}
	if lr.recovering != "" { // monitor often, because the downtime lasts until the recovery is seen to end
		return minRecheckInterval
	}
	return cmp.Or(lr.def.MonitorInterval, maxRecheckInterval)
}

// setMissing records which program, interface or device of a resource is missing on this node. An empty reason means
// that nothing is missing. A missing part keeps the group off the node, but is not a failure.
func (ln *Node) setMissing(lg *localGroup, lr *localResource, reason string) {
	if reason == "" {
		lr.missingCount = 0
	} else {
		lr.missingCount++
	}
	if lr.missing == reason {
		return
	}

	switch {
	case lr.missing == "":
		ln.noteResource(api.LevelWarn, api.NoticeMissingDependency, lg, lr, " cannot run on this node: "+reason)
	case reason == "":
		ln.noteResource(api.LevelInfo, api.NoticeMissingDependency, lg, lr, " can run on this node again")
	}
	lr.missing = reason
}

// handleMonitorNow schedules an immediate monitor of a resource. An event that names no resource applies to all addresses
// of the group.
func (ln *Node) handleMonitorNow(ev protocol.MonitorNow) {
	lg := ln.groups[ev.Group]
	if lg == nil {
		return
	}
	for _, lr := range lg.resources {
		matches := lr.def.Name == ev.Resource || ev.Resource == "" && lr.def.Address
		if !matches {
			continue
		}
		lr.suspect = true
		if ev.Restored {
			ln.recordInterference(lg, lr, true)
		}
		if !lr.def.PlainAddress() || lg.addressMonitor == 0 { // otherwise the address is monitored after the running batch
			ln.enqueue(lg)
		}
	}
}

// monitorsEnded handles the results of a batch of monitors.
func (ln *Node) monitorsEnded(b *batch) {
	lg := b.group
	if lg.addressMonitor == b.first {
		lg.addressMonitor = 0
	}
	ln.RevisitGroup(lg.name) // this covers all that the results change

	for k, ev := range b.results {
		lr := b.members[k]
		soughtStray := lr.monitoring == monitorSeekingStray
		lr.onMonitor(monitorReturned)
		if b.cancelled {
			lr.suspect = lr.suspect || lr.def.Address // the driver sends no second MonitorNow for the same change
			continue
		}
		ln.recordProbe(b, lr, ev)
		if ln.resolveDoubt(lg, lr, ev) {
			continue
		}
		if soughtStray && ev.Outcome != api.Running && ev.Outcome != api.Soft {
			continue // the resource remains stopped
		}
		if ln.ignoresMonitor(lg, lr, ev.Outcome) {
			continue
		}
		// An inspection without an answer, as on a hung disk, has not shown that anything has changed.
		if ev.ID == lg.selfFencing.monitorID && ev.SelfFencing != (protocol.SelfFencing{}) {
			lg.selfFencing.finding = ev.SelfFencing
		}
		before := lr.phase
		ln.monitorEnded(b, lr, ev)
		conclusive := slices.Contains([]api.Outcome{api.Running, api.Soft, api.Restarting, api.Stopped}, ev.Outcome)
		if conclusive && lr.phase == before && !lr.isFailing() {
			lr.onMonitor(monitorConfirmed)
		}
	}
}

// monitorEnded handles the result of one monitor of a batch.
func (ln *Node) monitorEnded(b *batch, lr *localResource, ev protocol.Result) {
	lg := b.group
	if ev.Outcome == api.NoResult {
		lr.suspect = true
		return
	}
	needsReason := ev.Outcome != api.Stopped && ev.Outcome != api.Running && ev.Outcome != api.Unmonitored
	if needsReason && ev.Reason == "" {
		ev.Reason = "the monitor reported it as " + string(ev.Outcome)
	}

	if lr.probe == probeUnanswered && ev.Outcome != api.Unable {
		// The agent can run again. Repeat the probe, because only a probe reads the record of the start, which may say
		// that the agent's status is unusable.
		lr.onProbe(agentAnswered)
		lr.reprobe()
		return
	}
	if lr.phase == resourceUnknown {
		return
	}
	handled := b.adoptable && ln.foreignMonitorEnded(lg, lr, ev)
	if handled {
		return
	}

	lr.onHealth(faultRechecked)
	switch lr.phase {
	case resourceStopped:
		ln.stoppedMonitorEnded(lg, lr, ev)
	case resourceRunning:
		ln.runningMonitorEnded(lg, lr, ev)
	}
}

// stoppedMonitorEnded handles the monitor result of a resource that should not be running.
func (ln *Node) stoppedMonitorEnded(lg *localGroup, lr *localResource, ev protocol.Result) {
	lr.output = ev.Output
	missing := ""
	if ev.Outcome == api.Unable || ev.Outcome == api.Unanswered {
		missing = ev.Reason
	}
	ln.setMissing(lg, lr, missing)
	if missing != "" {
		lr.next = ln.Now.Add(lr.interval())
	}

	soft := ""
	switch ev.Outcome {
	case api.Running, api.Soft:
		lr.on(foundRunning)
		if lr.def.Address {
			lr.suspect = true // the link of the address may be down
		}
		ln.noteResource(api.LevelWarn, api.NoticeFound, lg, lr, " is running on this node, but was not started by Haven")
		ln.recordInterference(lg, lr, false)
	case api.Stopped:
		soft = ev.Reason
	}
	ln.setSoftFailure(lg, lr, soft, ev.Outcome)
}

// runningMonitorEnded handles the monitor result of a resource that should be running.
func (ln *Node) runningMonitorEnded(lg *localGroup, lr *localResource, ev protocol.Result) {
	lr.output = ev.Output
	lr.recovering = ev.Recovering
	soft := ""
	if lr.isFailing() {
		lr.onHealth(faultSuperseded)
	}
	switch {
	case ev.Outcome == api.Unable && lr.def.Address:
		// The kernel confirms that the address is gone, and cannot be added on this node now. A missing interface is
		// not a failure.
		lr.on(dependencyMissing)
		ln.setMissing(lg, lr, ev.Reason)
		lr.next = ln.Now.Add(lr.interval())
		return
	case ev.Outcome == api.Unable:
		soft = protocol.CannotCheck + ev.Reason // an unknown state is no reason to stop the resource
	case ev.Outcome == api.Running || ev.Outcome == api.Unmonitored:
		lr.reason = ev.Reason
	case ev.Outcome == api.Soft || ev.Outcome == api.Restarting:
		soft = ev.Reason
	case ev.Outcome == api.Upgrading:
		soft = ln.upgradeFound(lg, lr, ev)
	case ev.Outcome == api.Expired:
		ln.addressExpired(lg, lr, ev.Reason)
	case ln.ownedElsewhere(lg):
		// The resource should not run on this node, so no failure is reported: on_failure would act against the owner.
		if ev.Outcome == api.Stopped && ln.isFrozen(lg) {
			lr.reprobe() // a frozen group gets no stop, so only a probe can mark the resource as stopped
		}
	default:
		ln.monitorFailed(lg, lr, ev)
	}
	ln.setSoftFailure(lg, lr, soft, ev.Outcome)
}

// upgradeFound handles a monitor that has found a resource stopped by its package, and returns the soft failure. The
// agent starts a service again by itself, unless the coordinator has moved the group. The primary of a database has ended,
// though, and only an election can start another one.
func (ln *Node) upgradeFound(lg *localGroup, lr *localResource, ev protocol.Result) (soft string) {
	if lr.def.Replication == "" {
		return ev.Reason
	}
	lr.reason = ev.Reason
	lr.on(monitorFoundFault)
	ln.noteResource(api.LevelWarn, api.NoticeSoft, lg, lr, ": "+ev.Reason)
	return ""
}

// isUpgrading reports whether the resource should run, but waits for its package.
func (lr *localResource) isUpgrading() bool {
	return lr.phase == resourceRunning && lr.lastOutcome == api.Upgrading
}

// monitorFailed handles a monitor that has found a running resource stopped, broken or unhealthy.
func (ln *Node) monitorFailed(lg *localGroup, lr *localResource, ev protocol.Result) {
	if ev.Reason == "" {
		ev.Reason = "it stopped unexpectedly"
	}
	if lr.reason != ev.Reason {
		ln.NoteFailure(api.NoticeFailed, lg.name, lr.def.Name, "%s/%s: %s", ev.Reason, ev.Output)
	}
	lr.reason = ev.Reason
	lr.onHealth(faultSeen)
	if ln.isFrozen(lg) || lr.def.OnFailure == config.FailIgnore {
		if lr.def.OnFailure != config.FailIgnore {
			lr.onHealth(faultLeftAlone)
		}
		return // the failure is only shown in the status
	}
	onlyCheck := ev.Outcome == api.Unhealthy
	if onlyCheck && ln.failsPersistently(lg, lr) {
		return // a restart has not helped
	}

	ln.queueFailure(lg, lr, api.FailureReport{
		Action: api.Monitor, OnlyCheck: onlyCheck, Reason: ev.Reason, Output: ev.Output,
		Warmup: ln.longestWarmup(lg).Milliseconds(),
	})
	if lr.def.OnFailure == config.FailBlock || lr.def.OnFailure == config.FailFence {
		lr.on(monitorFoundBlock)
	} else {
		lr.on(monitorFoundFault)
	}
}

// keepIgnoringFailures is called when a group's probes have ended. After a restart of the daemon or a regrouping, a
// probe finds a service whose failure has been ignored merely stopped or failed. If a later resource runs, the service
// counts as running again, because a start would restart the later resources.
func (ln *Node) keepIgnoringFailures(lg *localGroup) {
	if lg.neverRan() || lg.foreign() || !ln.mayKeep(lg) {
		return
	}
	laterRuns := false
	for _, lr := range slices.Backward(lg.resources) {
		ignored := lr.def.OnFailure == config.FailIgnore && !lr.def.Address && !lr.def.HasData()
		down := lr.phase == resourceStopped || lr.phase == resourceFailed
		unexplained := lr.firstRun == firstRunPending && !lr.started && lr.missing == "" && lr.probe == probeOrdinary
		if ignored && down && unexplained && laterRuns && ln.startRecorded(lg, lr) {
			lr.on(faultIgnored)
			lr.suspect = true // the monitor shows the failure in the status
		}
		laterRuns = laterRuns || lr.phase == resourceRunning
	}
}

// setSoftFailure records and logs a soft failure. An empty string clears the failure.
func (ln *Node) setSoftFailure(lg *localGroup, lr *localResource, soft string, outcome api.Outcome) {
	lr.lastOutcome = outcome
	if soft != lr.softFailure {
		lr.softFailure = soft
		if soft != "" {
			ln.noteResource(api.LevelWarn, api.NoticeSoft, lg, lr, ": "+soft)
		}
	}
}
