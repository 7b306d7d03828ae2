package local

import (
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// handleResult handles the result of an operation.
func (ln *Node) handleResult(ev protocol.Result) {
	ev.Reason = strings.TrimPrefix(ev.Reason, string(ev.Action)+": ") // messages name the action themselves
	b := ln.collectResult(ev)
	if b == nil {
		return
	}
	if b.abandoned {
		ln.Invalidate() // other groups may be waiting for this operation to end
		return
	}
	if b.action == api.Monitor {
		ln.monitorsEnded(b)
	} else {
		ln.batchEnded(b)
	}
	ln.reindex(b.group)
}

// batchEnded handles the results of a batch of probes, starts or stops.
func (ln *Node) batchEnded(b *batch) {
	lg := b.group
	lg.op = 0
	ln.InvalidateGroup(lg.name)

	for k, ev := range b.results {
		lr := b.members[k]
		if lr.retry.inProgress() {
			ln.retryEnded(b, lr, ev)
			continue
		}
		if ev.Outcome == api.NoResult && !ln.stopCannotWait(lg, ev.Action) {
			ln.postponeOperation(lr, ev)
			continue
		}
		ln.operationEnded(b, lr, ev)
	}
}

// operationEnded handles the result of a probe, start or stop.
func (ln *Node) operationEnded(b *batch, lr *localResource, ev protocol.Result) {
	lg := b.group
	// If the agent has a usable status, a stop means that the resource was seen running, even if Haven has not started
	// the resource.
	wasSeenRunning := ev.Action == api.Stop && lr.probe != probeUnanswered && !lr.probe.lacksStatus()
	if ln.presumedStopped(lg, lr, ev) {
		ev.Outcome = api.Stopped
	}
	lr.recordResult(ev)

	unansweredProbe := ev.Action == api.Probe && ev.Outcome == api.Unable && !lr.def.Address
	if unansweredProbe && ln.inheritedLease() && ln.mayHaveStarted(lg, lr) {
		// The previous daemon may have started the resource, under an entry that this daemon has not
		// applied yet. Probe again later.
		lr.on(probeNeeded)
		lr.next = ln.Now.Add(ln.consensus.Keepalive())
		return
	}
	if ev.Outcome == api.Unable && ln.cannotBeRunning(lg, lr, ev.Action, wasSeenRunning) {
		lr.on(dependencyMissing)
		lr.reason = ""
		ln.setMissing(lg, lr, ev.Reason)
		lr.next = ln.Now.Add(lr.interval())
		return
	}

	ln.setMissing(lg, lr, "")
	if ev.Outcome == api.Unfinished {
		if ev.Action == api.Start {
			// The start counts as failed too, or this node would repeat the start as soon as the block ends.
			ln.startEnded(b, lr, ev)
		}
		ln.blockAndRetry(lg, lr, ev)
		return
	}

	switch ev.Action {
	case api.Probe:
		ln.probeEnded(lg, lr, ev)
		return
	case api.Start:
		ln.startEnded(b, lr, ev)
	case api.Stop:
		ln.stopEnded(lg, lr, ev)
	}
	if lr.def.Address {
		// Monitor the address after a short delay. The delay lets other addresses finish moving, and avoids a tight
		// loop with a program that keeps adding the address again.
		lr.next = ln.Now.Add(minRecheckInterval)
		lr.suspect = false
	}
}

// recordResult replaces what earlier operations have found out about the resource.
func (lr *localResource) recordResult(ev protocol.Result) {
	lr.reason = ev.Reason
	lr.output = ev.Output
	lr.recovering = ev.Recovering
	lr.inDoubt = lr.inDoubt && ev.Outcome != api.Stopped && !ev.Outcome.CountsAsRunning()
	lr.onHealth(faultSuperseded)
	lr.onMonitor(monitorOutdated)
	lr.onProbe(agentAnswered)
	switch ev.Outcome {
	case api.Unmonitored:
		lr.onProbe(agentHasNoStatus)
	case api.Undetectable:
		lr.onProbe(agentCannotDetect)
	}
}

// cannotBeRunning reports whether a resource is known to be stopped although its agent was unable to run.
func (ln *Node) cannotBeRunning(lg *localGroup, lr *localResource, action api.Action, wasSeenRunning bool) bool {
	// The resource was stopped before this start, or when the missing part was first noticed. An address cannot run
	// unnoticed, because the kernel lists all addresses.
	if action == api.Start || lr.missing != "" || lr.def.Address {
		return true
	}
	return !wasSeenRunning && !ln.startRecorded(lg, lr)
}

func (ln *Node) probeEnded(lg *localGroup, lr *localResource, ev protocol.Result) {
	switch ev.Outcome {
	case api.Running, api.Soft, api.Unmonitored:
		lr.on(foundRunning)
		lr.reason = ""
		lr.next = ln.Now
		ln.recallPersistentFailure(lg, lr)
		if ln.failsPersistently(lg, lr) { // a probe does not run the health check
			lr.onHealth(faultSeen)
		}
		if lr.probe.lacksStatus() {
			ln.noteResource(api.LevelInfo, api.NoticeFound, lg, lr, " is assumed to be running on this node: "+ev.Reason)
			return
		}
		ln.noteResource(api.LevelInfo, api.NoticeFound, lg, lr, " is already running on this node")
	case api.Stopped, api.Undetectable:
		lr.on(foundStopped)
		lr.reason = ""
		if !lr.def.Address {
			lr.next = ln.Now.Add(lr.interval())
		}
	case api.Unable: // the resource was started on this node, and an unknown state is no reason for a stop
		lr.on(assumedRunning)
		lr.reason = ""
		lr.softFailure = protocol.CannotCheck + ev.Reason
		lr.lastOutcome = api.Unable
		lr.onProbe(agentCannotRun)
		lr.next = ln.Now.Add(minRecheckInterval)
		ln.noteResource(api.LevelWarn, api.NoticeSoft, lg, lr, ": "+lr.softFailure)
	default:
		// The state of the resource is unknown, so a stop comes first.
		lr.on(probeFailed)
		lr.next = ln.Now.Add(lr.interval()) // a monitor right after that stop would lead to the next probe, without a pause
		if len(lg.stoppedBefore(lr)) > 0 {
			lr.onProbe(failedWithoutEarlier)
		}
		if lg.disk.Phase.LeavesIOWaiting() && !lr.def.PlainAddress() {
			lr.onProbe(failedOnStuckDisk)
		}
		ln.noteResource(api.LevelWarn, api.NoticeProbeFailed, lg, lr, ": probe failed: "+ev.Reason)
	}
}

// addressExpiryMargin is how long an address may outlast its node's lease: the rest of the kernel
// lifetime, plus a stop.
const addressExpiryMargin = 5 * time.Second

// startEnded handles the result of a start. A failure excludes this node, unless the start was early, late or canceled.
// If another host uses the address, the start is first retried for a limited time.
func (ln *Node) startEnded(b *batch, lr *localResource, ev protocol.Result) {
	lg := b.group
	switch ev.Outcome {
	case api.AddressInUse:
		if lr.inUseSince.IsZero() {
			lr.inUseSince = ln.Now
			ln.noteResource(api.LevelInfo, api.NoticeAddressInUse, lg, lr,
				": another host is using this address; retrying until the previous owner must have released it")
		}
		lg.retryAt = ln.Now.Add(ln.consensus.Keepalive() / 4)
		if ln.MaybeElapsed(lr.inUseSince, ln.consensus.LongestGrace()+addressExpiryMargin) {
			lr.on(startFailed)
			lr.inUseSince = clock.Instant{}
			ln.failStart(lg, lr, ev)
			return
		}
		lr.on(startPostponed)
	case api.Late:
		lr.on(startFailed)
		lg.retryAt = ln.Now.Add(ln.consensus.Keepalive() / 4)
	case api.Unhealthy:
		ln.startedUnhealthy(lg, lr, ev)
	case api.Running, api.Unmonitored, api.Soft:
		lr.on(startSucceeded)
		lr.reason = ""
		lr.check = checkHistory{warmup: ev.Warmup}
		lr.inUseSince = clock.Instant{}
		lr.next = ln.Now.Add(lr.def.MonitorInterval)
		if lr.recovering != "" {
			lr.next = ln.Now.Add(lr.interval())
		}
		ln.noteResource(api.LevelInfo, api.NoticeStarted, lg, lr, " started")
	default:
		early := lr.phase == resourceStartingEarly
		lr.on(startFailed)
		if b.cancelled || lg.leaseExpired || ln.Leaving {
			return // a canceled start is not reported as a failure
		}
		if early { // the storage may refuse to start while the previous owner still has access
			lg.retryAt = b.began.Add(earlyStartInterval)
			return
		}
		ln.NoteFailure(api.NoticeStartFailed, lg.name, lr.def.Name, "%s/%s: start failed: %s", ev.Reason, ev.Output)
		ln.failStart(lg, lr, ev)
	}
}

// failStart queues the report of a failed start. One failure is enough to exclude this node, so further failed starts
// in the same stage are not reported.
func (ln *Node) failStart(lg *localGroup, lr *localResource, ev protocol.Result) {
	lr.expired = false // the later resources cannot keep running without the address
	if !slices.ContainsFunc(lg.failures, func(f api.FailureReport) bool { return f.Fatal && !f.OnlyCheck }) {
		ln.queueFailure(lg, lr, api.FailureReport{Action: api.Start, Fatal: true, Reason: ev.Reason, Output: ev.Output})
	}
}

// stopEnded handles the result of a stop. Any outcome but Stopped blocks the group.
func (ln *Node) stopEnded(lg *localGroup, lr *localResource, ev protocol.Result) {
	if ev.Outcome == api.Stopped {
		lr.on(stopSucceeded)
		lr.reason = ""
		lr.started = false
		lr.probedFor = lg.currentStart() // the result of a stop is as fresh as that of a monitor
		ln.noteResource(api.LevelInfo, api.NoticeStopped, lg, lr, " stopped")
		return
	}
	ln.NoteFailure(api.NoticeStopFailed, lg.name, lr.def.Name, "%s/%s: stop failed: %s", ev.Reason, ev.Output)
	ln.blockAndRetry(lg, lr, ev)
}

// queueFailure queues a failure for the next report.
func (ln *Node) queueFailure(lg *localGroup, lr *localResource, f api.FailureReport) {
	if !f.Block && lr.failureIsMoot() {
		return
	}
	ln.failSeq++
	f.Number = ln.failSeq
	f.Resource = lr.def.Name
	f.NeverRan = lg.neverRan()
	f.OnlyInDoubt = f.Block && ln.isOnlyInDoubt(lg)
	f.Stray = f.Block && ln.hasStrayData(lg)
	if f.Reason == "" {
		f.Reason = "no reason given"
	}
	lg.failures = append(lg.failures, f)
	ln.InvalidateGroup(lg.name)
}

// hasStrayData reports whether this node has seen storage, a mount or a primary active since its last stop, although
// the cluster has not let this node run the group. A failed probe is not enough. Nor is a group that has never had an
// owner, because its definition may be wrong, and name a file system that the machine needs.
func (ln *Node) hasStrayData(lg *localGroup) bool {
	g := ln.loggedGroup(lg)
	if g == nil || g.Owner == ln.Self || g.MayRunOn(ln.Self) && !lg.neverRan() {
		return false
	}
	hasHadOwner := g.Owner != "" || g.Last != ""
	isActiveData := func(lr *localResource) bool {
		isData := mustNeverRunTwice(lr.def) || lr.def.Provides == config.ProvidesMount
		return lr.wasActive && isData
	}
	return hasHadOwner && slices.ContainsFunc(lg.resources, isActiveData)
}

// startRecorded reports whether a start of the resource on this node is on record: the resource was granted to this
// node in the current boot, and no stop has been recorded since.
func (ln *Node) startRecorded(lg *localGroup, lr *localResource) bool {
	return ln.consensus.Log == nil || lr.started || ln.startRecordedIn(ln.consensus.Log.State, lg, lr)
}

// startRecordedIn reports whether the state s records a start of the resource on this node, in its current boot.
func (ln *Node) startRecordedIn(s *state.State, lg *localGroup, lr *localResource) bool {
	g := s.Groups[lg.name]
	if g == nil || !g.MayRunOn(ln.Self) || g.IsKnownWithheld(ln.Self, lr.def.Name) {
		return false
	}
	if ns := s.Nodes[ln.Self]; ns != nil && ns.Boot != ln.Options.Boot {
		return false
	}
	return g.Granted == nil || state.ContainsSame(g.Granted, lr.def) || state.ContainsSame(g.Old, lr.def)
}

// mayHaveStarted reports whether an entry that is stored but not yet applied grants the resource to this node. The
// previous daemon may have acted on that entry.
func (ln *Node) mayHaveStarted(lg *localGroup, lr *localResource) bool {
	log := ln.consensus.Log
	if log == nil || log.Applied == log.Last() || ln.startRecorded(lg, lr) {
		return false
	}
	s, err := log.StateAtEnd(func(s *state.State) bool { return !ln.startRecordedIn(s, lg, lr) })
	return s == nil && err == nil // the replay stopped early, at such an entry
}

// rememberStarts copies the recorded starts from the log, because the next lineage will not have those records.
// Entries that are not applied yet are included if a previous daemon may have acted on those entries.
func (ln *Node) rememberStarts() {
	var stored *state.State
	if log := ln.consensus.Log; log.HasState() && ln.inheritedLease() {
		stored, _ = log.StateAtEnd(func(*state.State) bool { return true })
	}
	for _, lg := range ln.groups {
		for _, lr := range lg.resources {
			lr.started = ln.startRecorded(lg, lr) || stored != nil && ln.startRecordedIn(stored, lg, lr)
		}
	}
}

// postponeOperation handles a probe, start or stop without a result. The next advance retries the operation if
// necessary.
//
// A node that is short of descriptors, processes, memory or space in /run cannot run agents. Such a shortage is not a
// failure of a resource: the node keeps the running groups, and gets a new group only if no other node can take the
// group.
func (ln *Node) postponeOperation(lr *localResource, ev protocol.Result) {
	lr.reason = ev.Reason
	lr.output = ev.Output
	switch ev.Action {
	case api.Start:
		lr.on(startPostponed)
	case api.Stop:
		lr.on(stopPostponed) // the resource may still run, or be half stopped
	}
}

// stopCannotWait reports whether the operation stops a group with storage that another node has taken over. Such a stop
// counts as failed if the agent cannot be launched, and the failure gets this node fenced or reset.
func (ln *Node) stopCannotWait(lg *localGroup, a api.Action) bool {
	return a == api.Stop && state.HasStorage(lg.def) && ln.ownedElsewhere(lg)
}
