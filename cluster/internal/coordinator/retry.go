package coordinator

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/placement"
	"haven/internal/clock"
)

// Failures exclude a node so that another one takes the group. When no node is left, that rule would only keep the
// service down. The cause may be gone at any moment, so the group is retried, on one node after the other.
//
// A group may have a part that works, such as a web server before a broken mail server. Stopping the working part
// cannot help. So that part keeps running where it is, and the failed resource is retried on the same node.

const (
	// The pause before a retry begins at retryMin, and grows by retryStep each time, up to retryMax. The pause thus
	// stays below 4 s for the first two minutes, and a group that is broken for days does not flood the journal.
	retryMin, retryStep, retryMax = time.Second, 50 * time.Millisecond, 10 * time.Second
	// retryStable is how long a group must run until its next failure begins with retryMin again.
	retryStable = time.Minute
)

// retryBackoff returns the pause before the next retry, given the number of earlier ones.
func retryBackoff(tries int) time.Duration {
	return min(retryMin+time.Duration(tries)*retryStep, retryMax)
}

// retryState is the backoff of one group.
type retryState struct {
	tries int
	since clock.Instant // start of the pause, or of the group's current run
	due   int64         // next retry, in Unix milliseconds; 0: none
}

// count returns the number of retries so far. retry may be nil.
func (retry *retryState) count() int {
	if retry == nil {
		return 0
	}
	return retry.tries
}

// keepsWorkingPart reports whether a group that has failed on all nodes stays on the owner, because one of the group's
// services or storage resources is still running.
func (c *Coordinator) keepsWorkingPart(g *state.Group, p placement.Decision) bool {
	onlyFailuresExclude := p.Node == "" && p.Wait == "" && p.On(g.Owner).Code == placement.ReasonFailed
	if !onlyFailuresExclude || len(g.Blocks) > 0 || slices.Contains(p.Taken, g.Owner) || g.FailedOn(g.Owner) == nil {
		return false
	}
	if c.placer.whyUnfit(g, g.Owner).Code != "" || c.placer.fitness(g, g.Owner).Strict.Code == placement.ReasonStrict {
		return false // the failures hide another reason to stop the group
	}
	failed, _ := g.Resource(g.FailedOn(g.Owner).Resource)
	if failed.Address {
		return false // no client reaches the rest, and a database must stop before its replica can take over
	}
	return c.worksOnlyUpTo(g, failed.Name)
}

// worksOnlyUpTo reports whether a resource is down on the owner, while a service or storage before it is running. A
// virtual IP counts too if the group needs a check, because the service behind that check answers the clients.
func (c *Coordinator) worksOnlyUpTo(g *state.Group, resource string) bool {
	resources := c.ownersReport(g).Resources
	if slices.ContainsFunc(resources, func(r api.ResourceStatus) bool { return r.Name == resource && r.State == api.ResourceRunning }) {
		return false
	}
	for _, r := range resources {
		if r.Name == resource || r.State != api.ResourceRunning {
			break // the later resources depend on this one
		}
		if def, _ := g.Resource(r.Name); !def.Address || len(g.Spec.Needs) > 0 {
			return true
		}
	}
	return false
}

// decideRetry forgets the failures of one node when only failures keep a group down. If a block keeps a failed group
// from moving, the owner's failures are forgotten.
func (pl *placer) decideRetry(name string, g *state.Group, p placement.Decision) {
	c := pl.coordinator
	retry := pl.retries[name]
	ownerPresent := g.Owner != "" && c.presenceOf(g.Owner) != Silent && c.presenceOf(g.Owner) != Gone
	cannotMove := ownerPresent && len(g.Blocks) > 0 && state.OwnerMayStart(g) && g.FailedOn(g.Owner) != nil
	partlyWorks := ownerPresent && c.keepsWorkingPart(g, p)
	if ownerPresent && !cannotMove && !partlyWorks {
		pl.noteRetryInProgress(name, g)
		return
	}

	node := g.NextRetry(p, retry.count())
	reason := name + " is being retried on " + node + ": it has failed on all nodes, and its failure on that node is the oldest"
	switch {
	case cannotMove:
		node = g.Owner
		reason = name + " is being retried on " + node + ": it cannot move, because a stop has failed on another node"
	case partlyWorks:
		node = g.Owner
		reason = name + " stays on " + node + ", where a part of it works: the rest has failed on all nodes, and is being retried"
	}
	if node == "" {
		return
	}
	if retry == nil {
		retry = &retryState{}
		pl.retries[name] = retry
	}
	pl.scheduleRetry(name, retry)
	if !c.SurelyElapsed(retry.since, retryBackoff(retry.tries)) {
		return
	}

	retry.tries++
	retry.due = 0
	for _, f := range g.Failures {
		if f.Node == node && f.Check == "" {
			c.proposeOnce(&state.ExpireFailuresRecord{Group: name, Node: node, Resource: f.Resource, Reason: reason})
		}
	}
}

// scheduleRetry begins the pause before a retry if necessary, and keeps the time that the status shows up to date.
func (pl *placer) scheduleRetry(name string, retry *retryState) {
	c := pl.coordinator
	if retry.due == 0 {
		retry.since = c.Now
	}
	if due := retry.since.Add(retryBackoff(retry.tries)).Wall; retry.due != due {
		retry.due = due
		c.InvalidateGroup(name)
	}
}

// noteRetryInProgress watches a retried group that has an owner again, and ends the backoff once the group has run for
// retryStable.
func (pl *placer) noteRetryInProgress(name string, g *state.Group) {
	c := pl.coordinator
	retry := pl.retries[name]
	if retry == nil {
		return
	}
	retry.due = 0
	if c.peers.report(g.Owner, name).State != api.GroupRunning {
		retry.since = c.Now
	} else if c.SurelyElapsed(retry.since, retryStable) {
		delete(pl.retries, name)
	}
}
