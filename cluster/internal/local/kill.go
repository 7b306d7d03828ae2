package local

import (
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// forcedEnd times the stop of a group that runs once (config.Cluster.RunsOnce), after the lease has expired.
type forcedEnd struct {
	since  clock.Instant // when the stop became necessary; zero while it is not
	killed bool
}

// killIfOverdue kills a group that runs once if it has not stopped soon after the end of the lease. The other nodes wait
// only for config.RunsOnceWait, whatever the stop timeouts are and whichever operation is in progress. A renewed lease
// ends the hurry, because the coordinator then waits for this node's report.
func (ln *Node) killIfOverdue(lg *localGroup) {
	isCutOff := ln.leaseExpired && lg.leaseExpired && lg.active() && !lg.neverRan()
	if !isCutOff || !ln.consensus.Config().RunsOnce(&lg.def) {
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
		"killing %s: it has not stopped within %v, and another node may start it", lg.name, config.KillDelay)
	ln.Emit(protocol.Kill{Group: lg.name, Resources: lg.def.Resources})
}
