package local

import (
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// forcedEnd times a stop that must not take longer than config.KillDelay.
type forcedEnd struct {
	since  clock.Instant // when the stop became urgent; zero while it is not
	killed bool
}

// killIfOverdue kills a group that has not stopped soon after another node has started it, or has become free to. The
// stop timeouts and the operation in progress do not matter.
func (ln *Node) killIfOverdue(lg *localGroup) {
	cause := ln.whyStopCannotWait(lg)
	if cause == "" {
		lg.forcedEnd = forcedEnd{}
		return
	}
	if lg.forcedEnd.since.IsZero() {
		lg.forcedEnd.since = ln.Now
	}
	if lg.forcedEnd.killed || !ln.IsDue(lg.forcedEnd.since.Add(config.KillDelay)) {
		return
	}

	lg.forcedEnd.killed = true
	ln.Note(api.LevelError, api.NoticeLeaseExpired, lg.name, "",
		"killing %s: it has not stopped within %v, and %s", lg.name, config.KillDelay, cause)
	ln.Emit(protocol.Kill{Group: lg.name, Resources: lg.def.Resources})
}

// whyStopCannotWait returns why a group gets only config.KillDelay to stop, or "".
//
// For a group that runs once, the other nodes wait only for config.RunsOnceWait after the end of the lease. A renewed lease
// ends that hurry, because the coordinator then waits for this node's report. Any other group keeps its stop timeouts until
// this node knows of a second instance, from the log or from a claim on its virtual IP.
func (ln *Node) whyStopCannotWait(lg *localGroup) string {
	switch {
	case !ln.hasLostGroup(lg):
		return ""
	case ln.ownedElsewhere(lg), ln.claims.isClaimed(lg.name):
		return "another node has taken it over"
	case ln.leaseExpired && ln.consensus.Config().RunsOnce(&lg.def):
		return "another node may start it"
	}
	return ""
}

// hasLostGroup reports whether this node has to stop a group that it has run as the owner, and whose next owner does not
// wait for that stop.
func (ln *Node) hasLostGroup(lg *localGroup) bool {
	isDisplaced := lg.displacement.phase == displacementPossible && ln.ownedElsewhere(lg)
	hasLostLease := lg.leaseExpired && lg.active() && !lg.neverRan()
	return (isDisplaced || hasLostLease) && lg.def.MayOverlap()
}
