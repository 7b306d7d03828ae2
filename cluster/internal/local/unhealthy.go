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

// A running resource is unhealthy if only the health check fails. A restart cures a service that hangs, but not a
// missing page or a dead backend, and an unhealthy service may still serve most clients. So two rules apply:
//
//   - When the check begins to fail, on_failure applies. By default the resource is restarted.
//   - If the check does not pass after a start, the failure is called persistent. The resource keeps running, and the
//     failing check causes no further restart. The coordinator then lets the group fail over, once.

// warmupMargin is added to twice the known warm-up of a service. assumedWarmup replaces an unknown warm-up, for example
// if a previous daemon has started the service.
const warmupMargin, assumedWarmup = time.Second, 500 * time.Millisecond

// checkHistory is what this daemon has seen of a resource's check.
type checkHistory struct {
	warmup time.Duration // the time from the last successful start until the check passed, or 0 if unknown
	// persistentUntil is set if entries that are stored but not yet applied record a persistent failure. The failure
	// counts as persistent until this node has applied this index.
	persistentUntil uint64
}

// failsPersistently reports whether the resource's check has not passed since the resource started on this node. The
// log keeps this fact for the next daemon.
func (ln *Node) failsPersistently(lg *localGroup, lr *localResource) bool {
	if log := ln.consensus.Log; log != nil && log.Applied < lr.check.persistentUntil {
		return true
	}
	pending := func(f api.FailureReport) bool { return f.Resource == lr.def.Name && f.OnlyCheck && f.Fatal }
	g := ln.loggedGroup(lg)
	return slices.ContainsFunc(lg.failures, pending) || g != nil && g.FailureOf(lr.def.Name, ln.Self).IsPersistent()
}

// recallPersistentFailure looks for the resource's failure in the entries that a new daemon has not applied yet. The
// daemon would otherwise assume that the check passes, and restart the service after the first failed check.
func (ln *Node) recallPersistentFailure(lg *localGroup, lr *localResource) {
	log := ln.consensus.Log
	if lr.def.Check == nil || log == nil || log.Applied == log.Last() {
		return
	}
	s, err := log.StateAtEnd(func(*state.State) bool { return true })
	if err != nil || s == nil {
		return
	}
	if g := s.Groups[lg.name]; g != nil && g.FailureOf(lr.def.Name, ln.Self).IsPersistent() {
		lr.check.persistentUntil = log.Last()
	}
}

// startedUnhealthy handles a start that has left the resource running with a failing check. The later resources start
// all the same.
func (ln *Node) startedUnhealthy(lg *localGroup, lr *localResource, ev protocol.Result) {
	lr.on(startSucceeded)
	lr.onHealth(faultSeen)
	lr.next = ln.Now.Add(lr.def.MonitorInterval)
	ln.noteResource(api.LevelWarn, api.NoticeStarted, lg, lr, " started with a failing check")
	if lr.def.OnFailure == config.FailIgnore {
		return
	}
	ln.queueFailure(lg, lr, api.FailureReport{
		Action: api.Start, Fatal: true, OnlyCheck: true, Reason: ev.Reason, Output: ev.Output,
		Warmup: ln.longestWarmup(lg).Milliseconds(),
	})
}

// checkWait returns Operation.CheckWait for a start.
//
// An ordinary start waits for the check as long as the start timeout allows. But a check that has failed may never pass.
// Until the wait ends, the later resources and perhaps the virtual IP are down, and no other node is tried. So after a
// failure, the wait is about twice the known warm-up. At worst, a slower service fails over too early.
//
// The short wait applies to all resources of the group, and of the dependent groups. Their checks often fail for the same
// cause, but the resources were stopped before a monitor could notice.
func (ln *Node) checkWait(lg *localGroup, lr *localResource) time.Duration {
	if lr.def.Check == nil || !ln.hasFailedCheck(lg) {
		return 0
	}
	return 2*cmp.Or(ln.longestWarmup(lg), assumedWarmup) + warmupMargin
}

// hasFailedCheck reports whether a check of the group has failed on any node, or is failing in a group that lg depends on.
func (ln *Node) hasFailedCheck(lg *localGroup) bool {
	g := ln.loggedGroup(lg)
	isPending := slices.ContainsFunc(lg.failures, func(f api.FailureReport) bool { return f.OnlyCheck })
	isRecorded := len(ln.failedChecks(g)) > 0
	return isPending || isRecorded || slices.ContainsFunc(ln.consensus.Log.State.Prerequisites(g), func(first *state.Group) bool {
		return first.PersistentFailureOn(first.Owner) != nil
	})
}

// longestWarmup returns FailureReport.Warmup, from this daemon's measurements and from the failures on all nodes.
func (ln *Node) longestWarmup(lg *localGroup) (longest time.Duration) {
	for _, lr := range lg.resources {
		longest = max(longest, lr.check.warmup)
	}
	if g := ln.loggedGroup(lg); g != nil {
		for _, f := range ln.failedChecks(g) {
			longest = max(longest, time.Duration(f.Warmup)*time.Millisecond)
		}
	}
	return longest
}

// failedChecks returns the recorded failures of a group's checks. This node's last start counts too, because a crash of
// the service replaces the failure of its check.
func (ln *Node) failedChecks(g *state.Group) []api.Failure {
	ownStarts := slices.DeleteFunc(slices.Clone(g.FailedStarts), func(f api.Failure) bool { return f.Node != ln.Self })
	return slices.DeleteFunc(slices.Concat(g.Failures, ownStarts), func(f api.Failure) bool { return f.Check == "" })
}
