package local

import (
	"haven/cluster/internal/state"
	"haven/config"
	"haven/internal/clock"
)

// A resource that has left the configuration may run under systemd or in another group by now. So a node acts only
// on the present configuration, and on the groups that it holds: those that may still run here (see holdings.go).

// catchUp tracks whether this node's state is the cluster's present one.
type catchUp struct {
	local       *Node
	behind      bool          // the state may be outdated
	since       clock.Instant // since when, or when the configuration has last changed
	connected   clock.Instant // when this node has last gained a lease
	overdue     bool          // it is behind, and no longer expects to catch up; see waitIsOver
	configIndex uint64        // of the configuration at the last update
}

// fallBehind records that the cluster may have decided something that this node does not know.
func (c *catchUp) fallBehind() {
	if !c.behind {
		c.behind = true
		c.since = c.local.Now
	}
}

// update ends the doubt when this node has applied all that a coordinator with a majority has. The log must have a state.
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

// waitIsOver reports whether this node has waited for initdead to catch up. One that has just reached a coordinator is
// about to learn the present state, so it waits again, however long it was isolated. It may schedule a wake-up.
func (c *catchUp) waitIsOver() bool {
	ln := c.local
	initdead := ln.consensus.Initdead()
	if !ln.leaseExpired && !ln.SurelyElapsed(c.connected, initdead) {
		return false
	}
	return ln.SurelyElapsed(c.since, initdead)
}

// trusts reports whether this node may act on a definition that it does not hold. A node that reaches no coordinator
// cannot know. It then leaves everything alone, except where a second instance could destroy data.
func (c *catchUp) trusts(def config.Group) bool {
	exclusive := state.HasStorage(def) || needsProofOfStop(def.Requires)
	hasNoPast := c.local.consensus.Log.Pristine() // the configuration is the first one
	return !c.behind || hasNoPast || c.overdue && exclusive
}
