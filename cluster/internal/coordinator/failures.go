package coordinator

import (
	"fmt"

	"haven/cluster/api"
	"haven/cluster/internal/state"
)

// decideFailures puts reported failures into the log, and forgets old ones
// after failure_timeout.
func (c *Coordinator) decideFailures(name string, g *state.Group) {
	for _, n := range c.consensus.Nodes() {
		p := c.peers[n.Name]
		if p == nil {
			continue
		}
		for i := range p.report[name].Failures {
			f := &p.report[name].Failures[i]
			if g.Reported[n.Name+" "+p.start] >= f.Number {
				continue
			}
			r := &state.FailureRecord{Group: name, Node: n.Name, Boot: p.boot, Start: p.start, Failure: *f}
			r.Reset = c.resetsForStop(g, n.Name, p, f)
			c.proposeOnce(r)
		}
	}

	for _, f := range g.Failures {
		res, ok := g.Resource(f.Resource)
		since, known := c.log.FailureTime(f.Index)
		if !known { // it came with a snapshot
			since = c.Now
			c.log.AssumeFailureTime(f.Index, since)
			c.InvalidateGroup(name)
		}
		if !ok || res.FailureTimeout > 0 && c.SurelyElapsed(since, res.FailureTimeout) {
			reason := fmt.Sprintf("after %v", res.FailureTimeout)
			if !ok {
				reason = "with the resource"
			}
			r := &state.ExpireFailuresRecord{Group: name, Node: f.Node, Resource: f.Resource,
				Reason: fmt.Sprintf("%s/%s: failures on %s are forgotten %s", name, f.Resource, f.Node, reason)}
			c.proposeOnce(r)
		}
	}
}

// failureExpiry returns when a failure expires, in Unix milliseconds; 0 if never, or not
// known yet.
func (c *Coordinator) failureExpiry(g *state.Group, f api.Failure) int64 {
	res, _ := g.Resource(f.Resource)
	if since, known := c.log.FailureTime(f.Index); known && res.FailureTimeout > 0 {
		return since.Add(res.FailureTimeout).Wall
	}
	return 0
}
