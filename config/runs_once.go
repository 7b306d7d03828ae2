package config

import (
	"slices"
	"time"
)

// The times of a group that RunsOnce count from the end of its owner's lease.
const (
	// KillDelay is when the owner kills the processes that have not ended by themselves.
	KillDelay = time.Second
	// RunsOnceWait is when another node may start the group. The time after KillDelay is for a busy machine.
	RunsOnceWait = KillDelay + time.Second
)

// RunsOnce reports whether a group is kept from overlapping in a partition, although it requires nothing. No client
// waits for a group without a virtual IP or data, such as a scheduler, so its only purpose is to run on one node. An
// owner that is cut off therefore ends the group in a fixed time, and the other nodes wait for that. A pair cannot do so,
// because neither node loses its lease.
func (c *Cluster) RunsOnce(g *Group) bool {
	servesClients := func(r Resource) bool { return r.Address || r.HasData() }
	return g.Requires == RequiresNothing && !slices.ContainsFunc(g.Resources, servesClients) && len(c.Voters()) > 2
}
