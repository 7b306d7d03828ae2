package local

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/lifecycle"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// A resource is in api.ResourceStopFailed after a stop that has failed, or an operation that could not be killed. The
// resource may still run, so the group is blocked. The stop is repeated until it succeeds. A status of "stopped" is not
// sufficient: some agents always report that status, a half-finished stop may have removed the PID file, and storage
// may still be in use.
//
// The state stays the same during a retry, so retries cause no log entries, hooks or alerts.

// The pause before a retry doubles each time, between these bounds.
const (
	minStopRetryPause = 5 * time.Second
	maxStopRetryPause = 30 * time.Second
)

// retryPhase is the phase of the retries after a failed stop.
type retryPhase int

const (
	retryNone        retryPhase = iota // The resource has no failed stop.
	retryAwaitsStop                    // The stop is repeated after a pause.
	retryStopping                      // The repeated stop is in progress.
	retryAwaitsProbe                   // The probe is repeated after a pause.
	retryProbing                       // The repeated probe is in progress.
	retryObsolete                      // A cleanup has overtaken the retry in progress, whose result will be ignored.
)

// retryEvent is a step in the retries after a failed stop.
type retryEvent int

const (
	stopRetryNeeded  retryEvent = iota // A stop has failed, or a start or stop could not be killed.
	probeRetryNeeded                   // A probe could not be killed.
	retryBegan                         // The pause is over, and the node is not shutting down.
	retryReturned                      // The repeated operation has ended, with any result.
	retryNeedless                      // The result has shown the state of the resource, or an operator has cleaned up.
)

// retryTransitions is the life cycle of the retries after a failed stop. The node repeats the stop until it succeeds, with
// a pause that doubles from 5 to 30 seconds. All that time the resource is reported as stop-failed.
// The earlier resources keep running, and the log blocks the group. If the group requires fencing, the node may be
// fenced. An armed watchdog may instead reset a node that cannot stop a group with storage that it no longer owns. The
// block ends without a cleanup when a retry succeeds, or when the node is lost and counts as stopped, as in a failover.
// For a group with storage and requires = "nothing", silence does not end the block.
var retryTransitions = lifecycle.Table[retryPhase, retryEvent]{
	{From: []retryPhase{retryNone}, On: stopRetryNeeded, To: retryAwaitsStop},
	{From: []retryPhase{retryAwaitsStop}, On: retryBegan, To: retryStopping},
	{From: []retryPhase{retryStopping}, On: retryReturned, To: retryAwaitsStop},

	// A stuck probe is no reason to stop a service that may be healthy.
	{From: []retryPhase{retryNone}, On: probeRetryNeeded, To: retryAwaitsProbe},
	{From: []retryPhase{retryAwaitsProbe}, On: retryBegan, To: retryProbing},
	{From: []retryPhase{retryProbing}, On: retryReturned, To: retryAwaitsProbe},

	{From: []retryPhase{retryAwaitsStop, retryAwaitsProbe}, On: retryNeedless, To: retryNone},
	{From: []retryPhase{retryStopping, retryProbing}, On: retryNeedless, To: retryObsolete},
	{From: []retryPhase{retryObsolete}, On: retryReturned, To: retryNone},

	// Each operation might be a retry, and each change of the resource might end the retries.
	{From: []retryPhase{retryNone}, On: retryBegan, Ignore: true},
	{From: []retryPhase{retryNone, retryObsolete}, On: retryNeedless, Ignore: true},
}

// stopRetry is the progress of the retries of one resource.
type stopRetry struct {
	phase retryPhase
	pause time.Duration // before the next retry
	due   clock.Instant
	// diskWasStuck means that a stuck disk explains the failure of the last attempt; see withholdsFailedStop.
	diskWasStuck bool
}

// onRetry moves the retries to the phase that follows an event, and resets all their fields when the retries end.
func (lr *localResource) onRetry(event retryEvent) {
	lr.retry.phase = retryTransitions.Next(lr.retry.phase, event, lr.onDefect)
	if lr.retry.phase == retryNone {
		lr.retry = stopRetry{}
	}
}

// action returns the operation that is being retried, or "".
func (r *stopRetry) action() api.Action {
	switch r.phase {
	case retryAwaitsStop, retryStopping:
		return api.Stop
	case retryAwaitsProbe, retryProbing:
		return api.Probe
	}
	return ""
}

// inProgress reports whether the running operation of the resource is a retry.
func (r *stopRetry) inProgress() bool {
	return r.phase == retryStopping || r.phase == retryProbing || r.phase == retryObsolete
}

// blockAndRetry blocks the group for a resource that may still run, and schedules the first retry.
func (ln *Node) blockAndRetry(lg *localGroup, lr *localResource, ev protocol.Result) {
	if lr.lastAttempt {
		// A stuck probe ends the last attempt too. No stop can run while the probe's process is alive, so the operator
		// would otherwise have no way to end the block.
		lr.lastAttempt = false
		lr.on(resourceGivenUp)
		ln.noteResource(api.LevelWarn, api.NoticeStopFailed, lg, lr,
			" is no longer configured and cannot be stopped: Haven no longer manages it; if it still runs, stop it manually")
		return
	}
	if ev.Outcome == api.Unfinished {
		lr.on(agentStuck)
	} else {
		lr.on(stopFailed)
	}
	if ev.Action == api.Probe {
		lr.onRetry(probeRetryNeeded)
	} else {
		lr.onRetry(stopRetryNeeded)
	}
	lr.retry.diskWasStuck = ln.diskExplainsFailure(lg)
	lr.retry.pause = minStopRetryPause
	lr.retry.due = ln.Now.Add(lr.retry.pause)
	if ln.withholdsFailedStop(lg, lr) {
		return
	}
	ln.queueFailure(lg, lr, api.FailureReport{Action: ev.Action, Block: true, Reason: ev.Reason, Output: ev.Output})
}

// retryDue reports whether a retry of the action is due, and schedules a wake-up for a retry that is due later. No
// retry begins during a shutdown, so that the daemon can exit.
func (ln *Node) retryDue(lr *localResource, action api.Action) bool {
	waits := lr.retry.action() == action
	return waits && !ln.Leaving && ln.IsDue(lr.retry.due)
}

// awaitsRetry reports whether a resource has a failed stop, and must not be stopped again now.
func (ln *Node) awaitsRetry(lr *localResource) bool {
	return lr.phase == resourceStopFailed && !ln.retryDue(lr, api.Stop)
}

// retryProbes repeats the stuck probes of one stage, and reports whether any such probe was due.
func (ln *Node) retryProbes(lg *localGroup) bool {
	due := func(lr *localResource) bool { return ln.retryDue(lr, api.Probe) }
	i := slices.IndexFunc(lg.resources, due)
	if i < 0 {
		return false
	}
	from, to := lg.stage(i)
	ln.run(lg, api.Probe, lg.indexesWhere(from, to, due))
	return true
}

// retryEnded handles the result of a retry.
func (ln *Node) retryEnded(b *batch, lr *localResource, ev protocol.Result) {
	lr.onRetry(retryReturned)
	if lr.phase != resourceStopFailed {
		return // an operator has cleaned up meanwhile, and a probe follows
	}
	if retryIsConclusive(lr, ev) {
		ln.operationEnded(b, lr, ev)
		return
	}
	lr.retry.diskWasStuck = ln.diskExplainsFailure(b.group)
	lr.retry.pause = min(2*lr.retry.pause, maxStopRetryPause)
	lr.retry.due = ln.Now.Add(lr.retry.pause)
}

// retryIsConclusive reports whether the result of a retry shows the state of the resource.
func retryIsConclusive(lr *localResource, ev protocol.Result) bool {
	if ev.Action == api.Probe {
		return ev.Outcome != api.Unfinished && ev.Outcome != api.NoResult
	}
	interfaceGone := ev.Outcome == api.Unable && lr.def.Address
	return ev.Outcome == api.Stopped || interfaceGone
}

// renewBlocks reports again each failed stop for which the log has no block. The coordinator ends a block when a node
// has been silent for long enough, so a node that returns must say that the resource may still run.
func (ln *Node) renewBlocks(lg *localGroup, g *state.Group) {
	if !lg.anyIn(api.ResourceStopFailed) || !ln.hasJoined() {
		return
	}
	if ln.consensus.Log.State.Node(ln.Self).ResetBoot == ln.Options.Boot {
		return // the log asks for a reset of this node instead of a block
	}
	for _, lr := range lg.resources {
		if ln.withholdsFailedStop(lg, lr) {
			continue
		}
		queued := slices.ContainsFunc(lg.failures, func(f api.FailureReport) bool {
			return f.Block && f.Resource == lr.def.Name
		})
		if lr.phase == resourceStopFailed && !queued && !g.HasFailedStop(ln.Self, lr.def.Name) {
			ln.queueFailure(lg, lr, api.FailureReport{Action: lr.retry.action(), Block: true, Reason: lr.reason, Output: lr.output})
		}
	}
}
