package local

import (
	"time"

	"haven/cluster/internal/state"
)

// switchoverTimeout is how long a shutdown waits for a replica to catch up. systemd forces a reboot after 30
// minutes, and most of that time is left for the stops.
const switchoverTimeout = 5 * time.Minute

// keepsWhileLeaving reports whether this node, which is leaving, keeps a group running while waiting for the
// coordinator's release.
func (ln *Node) keepsWhileLeaving(lg *localGroup) bool {
	if !ln.leave.requested || !ln.hasJoined() || ln.consensus.Removed() {
		return false
	}
	g := ln.loggedGroup(lg)
	if g == nil || g.Owner != ln.Self || !lg.runsAllWanted() {
		return false
	}
	return ln.keepsForDependents(g) || ln.keepsForSwitchover(g)
}

// keepsAnyWhileLeaving reports whether keepsWhileLeaving holds for some group.
func (ln *Node) keepsAnyWhileLeaving() bool {
	for lg := range ln.index.active.all() {
		if !ln.isFrozen(lg) && ln.keepsWhileLeaving(lg) {
			return true
		}
	}
	return false
}

// keepsForSwitchover reports whether this node, which is leaving, still runs a database while its switchover is prepared.
func (ln *Node) keepsForSwitchover(g *state.Group) bool {
	if ln.leaseExpired || !g.HasDatabase() || ln.consensus.Log.State.DatabaseOf(g).Alone() {
		return false
	}
	timeout := ln.decisionTimeout()
	if ln.consensus.Log.State.PreparesSwitchover(g) {
		timeout = switchoverTimeout
	}
	return !ln.MaybeElapsed(ln.leave.began, timeout)
}

// decisionTimeout is how long a shutdown waits for one decision of the coordinator, which may have to be elected first.
func (ln *Node) decisionTimeout() time.Duration { return 2*ln.consensus.Deadtime() + 2*time.Second }
