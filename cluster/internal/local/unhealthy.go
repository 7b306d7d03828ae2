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

// A running resource is unhealthy if only the health check fails. A restart cures a service that hangs, but not a
// missing page or a dead backend, and an unhealthy service may still serve most clients. So two rules apply:
//
//   - When the check begins to fail, on_failure applies. By default the resource is restarted.
//   - If the check does not pass after a start, the resource is called uncured. The resource keeps running, and the
//     failing check causes no further restart. The node becomes a last resort, as if a check that the group needs were
//     failing on the node: placement moves the group only if another node may do better.

const (
	// maxFutileStarts is how many starts in a row may leave the check failing before restarts are delayed.
	maxFutileStarts = 2
	// futileRestartDelay is how long the check must fail before a restart, once maxFutileStarts is reached. A flapping
	// backend must not cause a restart each time, but a service that really hangs must still be restarted.
	futileRestartDelay = time.Minute

	// warmupMargin is added to twice the known warm-up of a service. assumedWarmup replaces an unknown warm-up, for
	// example if a previous daemon has started the service.
	warmupMargin, assumedWarmup = time.Second, 500 * time.Millisecond
)

// checkHistory is what this daemon has seen of a resource's check.
type checkHistory struct {
	futileStarts int           // the number of consecutive starts after which the check did not pass
	failingSince clock.Instant // zero while the check passes
	warmup       time.Duration // the time from the last successful start until the check passed, or 0 if unknown
	// diedUncured means that the resource has died while the check was failing, and has not been started since. In the
	// log, the failure of the resource has replaced the failure of the check.
	diedUncured bool
	// uncuredUntil is set if entries that are stored but not yet applied record the resource as uncured. The resource
	// counts as uncured until this node has applied this index.
	uncuredUntil uint64
}

// isUncured reports whether the resource's check has not passed since the resource started on this node. The log keeps
// this fact for the next daemon.
func (ln *Node) isUncured(lg *localGroup, lr *localResource) bool {
	if log := ln.consensus.Log; log != nil && log.Applied < lr.check.uncuredUntil {
		return true
	}
	pending := func(f api.FailureReport) bool { return f.Resource == lr.def.Name && f.OnlyCheck && f.Fatal }
	g := ln.loggedGroup(lg)
	return slices.ContainsFunc(lg.failures, pending) || g != nil && g.FailureOf(lr.def.Name, ln.Self).IsUncured()
}

// recallUncured looks for the resource's failure in the entries that a new daemon has not applied yet. The daemon would
// otherwise assume that the check passes, and restart the service after the first failed check.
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
// An ordinary start waits for the check as long as the start timeout allows. But a check that has failed before may
// never pass. Until the wait ends, the later resources and perhaps the virtual IP are down, and no other node is tried.
// So after a failure, the wait is about twice the service's known warm-up. At worst, a slower service is moved too
// early.
//
// The short wait also applies to the other resources of the group, and of the dependent groups. The checks of those
// resources often fail for the same cause, but the resources were stopped before a monitor could notice.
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

// shortCheckWait returns how long to wait for a check that may never pass. warmup is the service's warm-up, or 0 if
// unknown.
func shortCheckWait(warmup time.Duration) time.Duration {
	return 2*cmp.Or(warmup, assumedWarmup) + warmupMargin
}

// prerequisiteIsUnhealthy reports whether a group on which lg depends keeps running with a failing check.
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

// longestWarmup returns FailureReport.GroupWarmup, from this daemon's own measurements.
func (lg *localGroup) longestWarmup() (longest time.Duration) {
	for _, lr := range lg.resources {
		if lr.def.Check != nil && lr.check.warmup == 0 {
			return 0
		}
		longest = max(longest, lr.check.warmup)
	}
	return longest
}
