package coordinator

import (
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/internal/clock"
)

// retryMin is the pause before the first retry. It doubles each time, up to retryMax.
const retryMin, retryMax = time.Second, time.Minute

// retryState is the backoff of one group.
type retryState struct {
	tries int
	since clock.Instant // start of the pause, or of the group's current run
	due   int64         // next retry, in Unix milliseconds; 0: none
}

// count returns the number of retries so far. a may be nil.
func (a *retryState) count() int {
	if a == nil {
		return 0
	}
	return a.tries
}

// decideRetry forgets the failures of one node when only failures keep a group down.
//
// Failures exclude a node so that another one takes the group. When no node is left, that
// rule would only keep the service down. The cause may have gone, so the node that failed
// longest ago is retried.
func (pl *placer) decideRetry(name string, g *state.Group, p placement.Decision) {
	c := pl.coordinator
	a := pl.retries[name]
	if g.Owner != "" && c.PresenceOf(g.Owner) != silent && c.PresenceOf(g.Owner) != Absent {
		if a == nil {
			return
		}
		a.due = 0
		hasReplica := g.HasDatabase() && !g.Database.Alone() // with a replica in sync, both servers work
		if c.Peers[g.Owner] == nil || c.Peers[g.Owner].Report[name].State != api.GroupRunning {
			a.since = c.Now
		} else if hasReplica || c.SurelyElapsed(a.since, retryMax) {
			delete(pl.retries, name) // the group is stable again
		}
		return
	}

	node := g.NextRetry(p, a.count())
	if node == "" {
		return
	}
	if a == nil {
		a = &retryState{since: c.Now}
		pl.retries[name] = a
	} else if a.due == 0 {
		a.since = c.Now
	}
	pause := retryPause(a.tries)
	if due := a.since.Add(pause).Wall; a.due != due {
		a.due = due
		c.InvalidateGroup(name)
	}
	if !c.SurelyElapsed(a.since, pause) {
		return
	}

	a.tries++
	a.due = 0
	for _, f := range g.Failures {
		if f.Node == node {
			r := &state.ExpireFailuresRecord{Group: name, Node: node, Resource: f.Resource,
				Reason: name + " is retried on " + node + ": it runs nowhere, and failed there longest ago"}
			c.proposeOnce(r)
		}
	}
}

// retryPause is the pause before the next retry, after that many.
func retryPause(tries int) time.Duration { return min(retryMin<<min(tries, 6), retryMax) }
