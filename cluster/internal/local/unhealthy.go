package local

import (
	"cmp"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// A resource is unhealthy if it runs, and only its health check fails. A restart cures a service that hangs. It does not
// cure a missing page or a dead backend, and meanwhile the service may still serve most of its clients. So:
//
//   - When the check begins to fail, on_failure applies. By default the resource is restarted.
//   - If the check does not pass after a start, the resource keeps running, and is not restarted for that again. The node
//     becomes a last resort, as if a check that the group needs were failing there: placement moves the group if another
//     node may do better, and otherwise leaves it where it is.

const (
	// maxFutileStarts is how many starts in a row may leave the check failing before restarts are delayed.
	maxFutileStarts = 2
	// futileRestartDelay is how long the check must then fail before a restart. A backend that comes and goes must not
	// cause one each time, and a service that really hangs must still get one.
	futileRestartDelay = time.Minute

	// warmupMargin is added to twice the known warm-up of a service. assumedWarmup stands for an unknown one, as of a
	// service that a previous daemon has started.
	warmupMargin, assumedWarmup = time.Second, 500 * time.Millisecond
)

// checkHistory is what this daemon has seen of a resource's check.
type checkHistory struct {
	futileStarts int           // starts in a row after which it did not pass
	failingSince clock.Instant // zero while it passes
	warmup       time.Duration // from its last successful start until it passed; 0: unknown
	// diedUncured means that the resource has died while its check was failing, and has not been started since. In the log,
	// that failure has replaced the check's.
	diedUncured bool
	// uncuredUntil is the log index up to which an entry that is stored, but not yet applied, says that it is uncured.
	uncuredUntil uint64
}

// isUncured reports whether the resource's check has not passed since its start on this node. The log remembers that
// for the next daemon.
func (ln *Node) isUncured(lg *localGroup, lr *localResource) bool {
	if log := ln.consensus.Log; log != nil && log.Applied < lr.check.uncuredUntil {
		return true
	}
	pending := func(f api.FailureReport) bool { return f.Resource == lr.def.Name && f.OnlyCheck && f.Fatal }
	g := ln.loggedGroup(lg)
	return slices.ContainsFunc(lg.failures, pending) || g != nil && g.FailureOf(lr.def.Name, ln.Self).IsUncured()
}

// recallUncured looks for the resource's failure in the entries that a new daemon has not applied yet. Without it, the
// daemon would assume that the check passes, and restart the service when it finds out.
func (ln *Node) recallUncured(lg *localGroup, lr *localResource) {
	log := ln.consensus.Log
	if lr.def.Check == nil || log == nil || log.Applied == log.Last() {
		return
	}
	s, err := log.StateAtEnd(func(*state.State) bool { return true })
	if err != nil || s == nil {
		return
	}
	if g := s.Groups[lg.name]; g != nil && g.FailureOf(lr.def.Name, ln.Self).IsUncured() {
		lr.check.uncuredUntil = log.Last()
	}
}

// toleratesFailingCheck reports whether an unhealthy resource keeps running for now, because a restart is unlikely to help.
func (ln *Node) toleratesFailingCheck(lg *localGroup, lr *localResource) bool {
	if ln.isUncured(lg, lr) {
		return true
	}
	return ln.delaysRestart(lr)
}

// delaysRestart reports whether the check has to fail for longer, because the last restarts have not helped.
func (ln *Node) delaysRestart(lr *localResource) bool {
	if lr.check.failingSince.IsZero() {
		lr.check.failingSince = ln.Now
	}
	return lr.check.futileStarts >= maxFutileStarts && !ln.SurelyElapsed(lr.check.failingSince, futileRestartDelay)
}

// startedUnhealthy handles a start that has left the resource running with a failing check. The later resources start
// all the same.
func (ln *Node) startedUnhealthy(lg *localGroup, lr *localResource, ev protocol.Result) {
	lr.on(startSucceeded)
	lr.health.on(faultSeen)
	lr.next = ln.Now.Add(lr.def.MonitorInterval)
	lr.check.futileStarts++
	ln.noteResource(api.LevelWarn, api.NoticeStarted, lg, lr, " started with a failing check")
	if lr.def.OnFailure == config.FailIgnore {
		return
	}
	known := ln.knownWarmups(lg, lr)
	lr.check.diedUncured = false
	ln.queueFailure(lg, lr, api.FailureReport{
		Action: api.Start, Fatal: true, OnlyCheck: true, Reason: ev.Reason, Output: ev.Output,
		Warmup: known.own.Milliseconds(), GroupWarmup: known.group.Milliseconds(),
	})
}

// checkWait returns Operation.CheckWait for a start.
//
// An ordinary start waits for the check as long as the start timeout allows. After the check has failed, it may well
// never pass. Until the wait ends, the later resources and perhaps the virtual IP are down, and no other node is tried. So
// the service then gets about twice the time that it has needed before. If it needs more, it is only moved too early.
//
// The same goes for the other resources of the group, and of the groups that run after it. Their checks often fail for the
// same cause, and they were stopped before they could show it.
func (ln *Node) checkWait(lg *localGroup, lr *localResource) time.Duration {
	if lr.def.Check == nil {
		return 0
	}
	known := ln.knownWarmups(lg, lr)
	isUnhealthy := func(r *localResource) bool { return r.phase == resourceRunning && ln.isUncured(lg, r) }
	switch {
	case known.hasFailed:
		return shortCheckWait(known.own)
	case known.group > 0 || slices.ContainsFunc(lg.resources, isUnhealthy):
		return shortCheckWait(known.group)
	case ln.prerequisiteIsUnhealthy(lg):
		return shortCheckWait(lr.check.warmup)
	}
	return 0
}

// shortCheckWait returns how long to wait for a check that may never pass, given the service's warm-up; 0 is unknown.
func shortCheckWait(warmup time.Duration) time.Duration {
	return 2*cmp.Or(warmup, assumedWarmup) + warmupMargin
}

// prerequisiteIsUnhealthy reports whether a group that this one runs after keeps running with a failing check.
func (ln *Node) prerequisiteIsUnhealthy(lg *localGroup) bool {
	g := ln.loggedGroup(lg)
	return g != nil && slices.ContainsFunc(ln.consensus.Log.State.Prerequisites(g), func(first *state.Group) bool {
		return first.UncuredOn(first.Owner) != nil
	})
}

// warmups is what the recorded failures of a group's checks say about one of its resources. A duration of 0 is unknown.
type warmups struct {
	hasFailed bool          // the resource's own check has failed
	own       time.Duration // the longest warm-up of the resource
	group     time.Duration // the longest warm-up of any resource of the group
}

// knownWarmups evaluates the failures of the group's checks on all nodes.
func (ln *Node) knownWarmups(lg *localGroup, lr *localResource) (known warmups) {
	note := func(resource string, ownMillis, groupMillis int64) {
		known.group = max(known.group, time.Duration(groupMillis)*time.Millisecond)
		if resource == lr.def.Name {
			known.hasFailed = true
			known.own = max(known.own, time.Duration(ownMillis)*time.Millisecond)
		}
	}
	if lr.check.diedUncured {
		note(lr.def.Name, lr.check.warmup.Milliseconds(), 0)
	}
	for _, f := range lg.failures {
		if f.OnlyCheck {
			note(f.Resource, f.Warmup, f.GroupWarmup)
		}
	}
	g := ln.loggedGroup(lg)
	if g == nil {
		return known
	}
	for _, f := range g.Failures {
		if f.Check != "" {
			note(f.Resource, f.Warmup, f.GroupWarmup)
		}
	}
	return known
}

// longestWarmup returns FailureReport.GroupWarmup as this daemon has seen it.
func (lg *localGroup) longestWarmup() (longest time.Duration) {
	for _, lr := range lg.resources {
		if lr.def.Check != nil && lr.check.warmup == 0 {
			return 0
		}
		longest = max(longest, lr.check.warmup)
	}
	return longest
}
