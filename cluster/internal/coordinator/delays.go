package coordinator

import (
	"haven/cluster/internal/state"
	"haven/cluster/internal/step"
	"haven/cluster/placement"
	"haven/internal/clock"
)

// The rules of placement only read their stopwatches, because the status and the predictions ask the same rules. Decide
// starts and stops the stopwatches, with the functions in this file.

// startOf returns when a stopwatch was started. One that Decide has yet to start counts from the actual present, also in
// a sandbox whose clock has advanced.
func (c *Coordinator) startOf(watches step.Stopwatches, key string) clock.Instant {
	return watches.Since(key, c.actualNow())
}

// actualNow returns the time of the current step, even in a sandbox whose clock has advanced.
func (c *Coordinator) actualNow() clock.Instant {
	if c.actual != nil {
		return c.actual.actualNow()
	}
	return c.Now
}

// updateDelays starts and stops the stopwatches that follow from the nodes' reports about a group.
func (pl *placer) updateDelays(g *state.Group) {
	if g.DownReason().Code == "" {
		pl.timeSoftFailures(g)
		pl.timeMissingResults(g)
	}
	if c := pl.coordinator; g.HasDatabase() && c.databases().AwaitsServers(g) {
		pl.elections.Start(g.Spec.Name, c.Now)
	}
}

// timeSoftFailures times each soft failure of a group. A link that is back restarts the owner's delay.
func (pl *placer) timeSoftFailures(g *state.Group) {
	c, name := pl.coordinator, g.Spec.Name
	for _, node := range g.Spec.Nodes {
		if _, was := pl.soft[name+" "+node]; was && !c.peers.report(node, name).Soft {
			delete(pl.soft, name+" "+node)
			delete(pl.soft, name+" "+g.Owner)
		}
	}
	for _, node := range g.Spec.Nodes {
		if c.peers.report(node, name).Soft {
			pl.soft.Start(name+" "+node, c.Now)
		}
	}
}

// timeMissingResults times the wait for the first result of each check that a group needs.
func (pl *placer) timeMissingResults(g *state.Group) {
	c := pl.coordinator
	for _, need := range g.Spec.Needs {
		check, _ := c.consensus.Config().ServiceCheck(need.Check)
		for _, node := range g.Spec.Nodes {
			key := node + " " + need.Check
			_, reported := c.peers.check(node, need.Check)
			if check.AppliesTo(node) && !reported && c.presenceOf(node) == Present {
				pl.noResult.Start(key, c.Now)
			} else {
				delete(pl.noResult, key)
			}
		}
	}
}

// startFailbackDelays starts failback_delay for the nodes to which a group may fail back.
func (pl *placer) startFailbackDelays(p placement.Decision) {
	for _, node := range p.FailbackTargets {
		pl.ready.Start(node, pl.coordinator.Now)
	}
}

// timeSuspicions starts gossipDelay for the suspected nodes, when Accept puts off a request.
func (pl *placer) timeSuspicions() {
	c := pl.coordinator
	for _, node := range c.consensus.NodeNames() {
		if c.presenceOf(node) == Present && c.Gossip.Suspicion(c.Self, node) != "" {
			pl.suspected.Start(node, c.Now)
		}
	}
}
