package local

import (
	"haven/cluster/internal/state"
	"haven/config"
	"haven/internal/clock"
)

// A resource that has left the configuration may run under systemd or in another group by now. So a node acts only on
// the current configuration, and on the held groups, which may still run on the node (see holdings.go).

// catchUp tracks whether this node's copy of the replicated state is up to date.
type catchUp struct {
	local       *Node
	behind      bool          // the state may be outdated
	since       clock.Instant // when this node fell behind, or last applied a new configuration while behind
	connected   clock.Instant // when this node has last gained a lease
	overdue     bool          // this node is behind, and no longer expects to catch up; see waitIsOver
	configIndex uint64        // the index of the configuration at the last update
}

// fallBehind records that the cluster may have decided something that this node does not know.
func (c *catchUp) fallBehind() {
	if !c.behind {
		c.behind = true
		c.since = c.local.Now
	}
}

// update clears behind once this node has a lease and has applied all entries that the coordinator has applied. The log
// must have a state.
func (c *catchUp) update() {
	ln := c.local
	log := ln.consensus.Log
	lags := !ln.consensus.Active() && log.Applied < ln.consensus.Follow.LeaderApplied
	if (lags || c.behind) && log.State.ConfigIndex != c.configIndex {
		// The next entries may replace this configuration again.
		c.behind = true
		c.since = ln.Now
	}
	c.configIndex = log.State.ConfigIndex
	if !c.behind {
		return
	}

	switch {
	case !lags && !ln.leaseExpired && ln.consensus.InContact():
		c.behind = false
		c.overdue = false
		ln.Invalidate()
	case c.overdue != c.waitIsOver():
		c.overdue = !c.overdue
		ln.Invalidate()
	}
}

// waitIsOver reports whether this node has tried for initdead to catch up. A node that has just reached a coordinator
// is about to learn the current state, and so waits again, even after a long isolation. The call may schedule a
// wake-up.
func (c *catchUp) waitIsOver() bool {
	ln := c.local
	initdead := ln.consensus.Initdead()
	if !ln.leaseExpired && !ln.SurelyElapsed(c.connected, initdead) {
		return false
	}
	return ln.SurelyElapsed(c.since, initdead)
}

// trusts reports whether this node may act on the definition of a group that the node does not hold. A node that
// reaches no coordinator cannot know whether the definition is current. Such a node leaves the group alone, unless the
// wait is over and a second instance could destroy data.
func (c *catchUp) trusts(def config.Group) bool {
	exclusive := state.HasStorage(def) || def.Requires.NeedsProofOfStop()
	hasNoPast := c.local.consensus.Log.Pristine() // no earlier configuration exists
	return !c.behind || hasNoPast || c.overdue && exclusive
}
