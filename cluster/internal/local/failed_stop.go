package local

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// A resource is in api.ResourceStopFailed after a stop that has failed, or an operation that could not be killed. It
// may still run, so the group is blocked. The stop is repeated until it succeeds. A status of "stopped" would not do:
// some agents always report that, a half-finished stop may have removed the PID file, and storage may still be in use.
//
// The state stays the same during a retry, so retries cause no log entries, hooks or alerts.

// The pause before a retry doubles each time, between these bounds.
const (
	minStopRetryPause = 5 * time.Second
	maxStopRetryPause = 30 * time.Second
)

// stopRetry is the progress of the retries of one resource.
type stopRetry struct {
	// action is api.Stop, or api.Probe if only a probe was stuck: that is no reason to stop a healthy service.
	action  api.Action
	pause   time.Duration // before the next retry
	due     clock.Instant
	running bool
	// diskWasStuck means that a stuck disk explains the last attempt; see withholdsFailedStop.
	diskWasStuck bool
}

// stopFailed blocks the group for a resource that may still run, and schedules the first retry.
func (ln *Node) stopFailed(lg *localGroup, lr *localResource, ev protocol.Result) {
	if lr.lastAttempt {
		lr.lastAttempt = false
		lr.state = api.ResourceStopped
		ln.noteResource(api.LevelWarn, api.NoticeStopFailed, lg, lr,
			" is no longer configured and cannot be stopped: Haven has given it up; if it still runs, stop it manually")
		return
	}
	lr.state = api.ResourceStopFailed
	lr.retry = stopRetry{action: api.Stop, pause: minStopRetryPause, diskWasStuck: ln.diskExplainsFailure(lg)}
	if ev.Action == api.Probe {
		lr.retry.action = api.Probe
	}
	lr.retry.due = ln.Now.Add(lr.retry.pause)
	if ln.withholdsFailedStop(lg, lr) {
		return
	}
	ln.queueFailure(lg, lr, api.FailureReport{Action: ev.Action, Block: true, Reason: ev.Reason, Output: ev.Output})
}

// retryDue reports whether it is time to retry that action after a failed stop. If not yet, it schedules a wake-up.
// A node that shuts down begins no retry, so that it can exit.
func (ln *Node) retryDue(lr *localResource, action api.Action) bool {
	waits := lr.state == api.ResourceStopFailed && lr.retry.action == action
	return waits && !ln.Leaving && ln.isDue(lr.retry.due)
}

// awaitsRetry reports whether a resource has a failed stop, and must not be stopped again now.
func (ln *Node) awaitsRetry(lr *localResource) bool {
	return lr.state == api.ResourceStopFailed && !ln.retryDue(lr, api.Stop)
}

// retryProbes repeats the probes of one stage that were stuck, and reports whether there are any.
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
	lr.retry.running = false
	if lr.state != api.ResourceStopFailed {
		return // an operator has cleaned up meanwhile, and a probe follows
	}
	if endsDoubt(lr, ev) {
		ln.operationEnded(b, lr, ev)
		return
	}
	lr.retry.diskWasStuck = ln.diskExplainsFailure(b.group)
	lr.retry.pause = min(2*lr.retry.pause, maxStopRetryPause)
	lr.retry.due = ln.Now.Add(lr.retry.pause)
}

// endsDoubt reports whether the result of a retry shows the state of the resource.
func endsDoubt(lr *localResource, ev protocol.Result) bool {
	if ev.Action == api.Probe {
		return ev.Outcome != api.Unfinished && ev.Outcome != api.NoResult
	}
	interfaceGone := ev.Outcome == api.Unable && lr.def.Address
	return ev.Outcome == api.Stopped || interfaceGone
}

// renewBlocks reports the failed stops again for which the log has no block. The coordinator ends a block when this
// node has been silent for long enough, so one that returns must say that the resource is still there.
func (ln *Node) renewBlocks(lg *localGroup, g *state.Group) {
	if !lg.anyIn(api.ResourceStopFailed) || !ln.hasJoined() {
		return
	}
	if ln.consensus.Log.State.Node(ln.Self).ResetBoot == ln.Options.Boot {
		return // the log has a reset in place of a block
	}
	for _, lr := range lg.resources {
		if ln.withholdsFailedStop(lg, lr) {
			continue
		}
		queued := slices.ContainsFunc(lg.failures, func(f api.FailureReport) bool {
			return f.Block && f.Resource == lr.def.Name
		})
		if lr.state == api.ResourceStopFailed && !queued && !g.HasFailedStop(ln.Self, lr.def.Name) {
			ln.queueFailure(lg, lr, api.FailureReport{Action: lr.retry.action, Block: true, Reason: lr.reason, Output: lr.output})
		}
	}
}
