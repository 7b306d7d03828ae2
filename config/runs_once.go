package config

import (
	"slices"
	"time"
)

const (
	// KillDelay is the time for the stop of a group that another node runs or may start; see Group.MayOverlap. The former
	// owner then kills the processes that have not ended by themselves.
	KillDelay = time.Second
	// RunsOnceWait is when another node may start a group that RunsOnce, counted from the end of its owner's lease. The
	// time after KillDelay is for a busy machine.
	RunsOnceWait = KillDelay + time.Second
)

// MayOverlap reports whether another node may start the group before its owner has stopped it, and no data is at stake.
func (g *Group) MayOverlap() bool {
	return g.Requires == RequiresNothing && !slices.ContainsFunc(g.Resources, func(r Resource) bool { return r.HasData() })
}

// HasNoRival reports whether a group may outlive its owner's lease because no other node can start it.
func (g *Group) HasNoRival() bool { return len(g.Nodes) == 1 && g.MayOverlap() }

// RunsOnce reports whether a group is kept from overlapping in a partition, although it requires nothing. No client
// waits for a group without a virtual IP or data, such as a scheduler, so its only purpose is to run on one node. An
// owner that is cut off therefore ends the group in a fixed time, and the other nodes wait for that. A pair cannot do so,
// because neither node loses its lease.
func (c *Cluster) RunsOnce(g *Group) bool {
	hasAddress := slices.ContainsFunc(g.Resources, func(r Resource) bool { return r.Address })
	return g.MayOverlap() && !hasAddress && !g.HasNoRival() && len(c.Voters()) > 2
}
