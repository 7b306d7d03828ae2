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
	since       clock.Instant // since when
	overdue     bool          // that has lasted for initdead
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
	if lags && log.State.ConfigIndex != c.configIndex {
		c.fallBehind() // the next entries may replace this configuration again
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
	case !c.overdue && ln.SurelyElapsed(c.since, ln.consensus.Initdead()):
		c.overdue = true
		ln.Invalidate()
	}
}

// trusts reports whether this node may act on a definition that it does not hold. A node that reaches no coordinator
// cannot know. It then leaves everything alone, except where a second instance could destroy data.
func (c *catchUp) trusts(def config.Group) bool {
	exclusive := state.HasStorage(def) || needsProofOfStop(def.Requires)
	hasNoPast := c.local.consensus.Log.Pristine() // the configuration is the first one
	return !c.behind || hasNoPast || c.overdue && exclusive
}
