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
func (retry *retryState) count() int {
	if retry == nil {
		return 0
	}
	return retry.tries
}

// decideRetry forgets the failures of one node when only failures keep a group down.
//
// Failures exclude a node so that another one takes the group. When no node is left, that
// rule would only keep the service down. The cause may have gone, so the node that failed
// longest ago is retried.
func (pl *placer) decideRetry(name string, g *state.Group, p placement.Decision) {
	c := pl.coordinator
	retry := pl.retries[name]
	if g.Owner != "" && c.presenceOf(g.Owner) != Silent && c.presenceOf(g.Owner) != Absent {
		if retry == nil {
			return
		}
		retry.due = 0
		hasReplica := g.HasDatabase() && !g.Database.Alone() // with a replica in sync, both servers work
		if c.peers[g.Owner] == nil || c.peers[g.Owner].report[name].State != api.GroupRunning {
			retry.since = c.Now
		} else if hasReplica || c.SurelyElapsed(retry.since, retryMax) {
			delete(pl.retries, name) // the group is stable again
		}
		return
	}

	node := g.NextRetry(p, retry.count())
	if node == "" {
		return
	}
	if retry == nil {
		retry = &retryState{since: c.Now}
		pl.retries[name] = retry
	} else if retry.due == 0 {
		retry.since = c.Now
	}
	pause := retryBackoff(retry.tries)
	if due := retry.since.Add(pause).Wall; retry.due != due {
		retry.due = due
		c.InvalidateGroup(name)
	}
	if !c.SurelyElapsed(retry.since, pause) {
		return
	}

	retry.tries++
	retry.due = 0
	for _, f := range g.Failures {
		if f.Node == node {
			r := &state.ExpireFailuresRecord{Group: name, Node: node, Resource: f.Resource,
				Reason: name + " is retried on " + node + ": it runs nowhere, and failed there longest ago"}
			c.proposeOnce(r)
		}
	}
}

// retryBackoff is the pause before the next retry, after that many.
func retryBackoff(tries int) time.Duration { return min(retryMin<<min(tries, 6), retryMax) }
