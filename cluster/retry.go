package cluster

import "time"

// A failure has a cause, and causes pass. A node on which a group has failed is out of the
// question for it, so that another one takes it; but when no node is left, the one that
// failed longest ago is tried again, instead of leaving the service down by a rule that is
// there to protect it.

// retryMin is the pause before the first such try. It doubles with each, up to the longest.
const retryMin, retryMax = time.Second, time.Minute

// retryState is how often a group has been tried again.
type retryState struct {
	tries int
	since Instant // it has been down since then, or was tried last
	due   int64   // when it is tried next, in Unix milliseconds; 0: it is not
}

// decideRetry forgets the failures of one node when a group is down for failures alone.
func (c *coordinator) decideRetry(name string, g *groupState, p placement) {
	a := c.retries[name]
	if g.Owner != "" && c.presenceOf(g.Owner) != silent && c.presenceOf(g.Owner) != absent {
		if a == nil {
			return
		}
		a.due = 0
		if c.peers[g.Owner] == nil || c.peers[g.Owner].report[name].State != GroupRunning {
			a.since = c.now
		} else if c.surelyElapsed(a.since, retryMax) {
			delete(c.retries, name) // it has held
		}
		return
	}
	node := g.failedLongestAgo(p)
	if p.Node != "" || p.Wait != "" || node == "" || len(g.Blocks) > 0 {
		return
	}
	if a == nil {
		a = &retryState{since: c.now}
		c.retries[name] = a
	} else if a.due == 0 {
		a.since = c.now
	}
	pause := min(retryMin<<min(a.tries, 6), retryMax)
	if due := a.since.Add(pause).Wall; a.due != due {
		a.due = due
		c.touchGroup(name)
	}
	if !c.surelyElapsed(a.since, pause) {
		return
	}
	a.tries++
	a.due = 0
	for _, f := range g.Failures {
		if f.Node == node {
			r := record{Kind: recordExpire, Group: name, Node: node, Failure: &FailureReport{Resource: f.Resource},
				Why: name + " is tried again on " + node + ": it runs nowhere, and failed there longest ago"}
			c.proposeOnce(aboutFailure(&r), r)
		}
	}
}

// failedLongestAgo returns the node with the oldest failure among those that placement
// excludes for failures, or "".
func (g *groupState) failedLongestAgo(p placement) string {
	node := ""
	var last int64
	for _, r := range p.Reasons {
		if f := g.failedOn(r.Node); r.Code == ReasonFailed && f != nil && (node == "" || f.Wall < last) {
			node, last = r.Node, f.Wall
		}
	}
	return node
}
