package coordinator

import (
	"slices"
	"time"

	"haven/config"
	"haven/internal/clock"
)

// heartbeatTiming chooses the timing that the heartbeats announce. The announced timing determines when a node misses
// the coordinator, and for how long a voter promises not to vote. When the log changes the timing of the leases, the
// announced timing follows in steps that preserve two properties:
//
//   - A lease outlasts an election. So a longer timing is announced only when every node has the longer lease.
//   - No node mistakes the gap between two heartbeats for silence. So heartbeats are sent at the shorter interval until
//     every node has answered a heartbeat with the new timing.
type heartbeatTiming struct {
	coordinator *Coordinator

	interval time.Duration // the time between two heartbeats
	promise  time.Duration // the least time for which every voter refuses to vote after answering

	goal      config.Timing // the timing of the leases
	goalIndex uint64        // a node that has applied this entry knows the goal
	changedAt clock.Instant // when the heartbeats began to announce the current timing
}

// newHeartbeatTiming sets the timing with which a new coordinator begins, and returns its state.
func newHeartbeatTiming(c *Coordinator) heartbeatTiming {
	goal := c.consensus.LeaseTiming()
	first := c.consensus.HeartbeatTiming().Shorter(goal)
	c.consensus.SetHeartbeatTiming(first)
	t := heartbeatTiming{coordinator: c, goal: goal, goalIndex: c.log.Applied, changedAt: c.Now}
	t.interval, t.promise = t.limits()
	return t
}

// update takes the next step towards the timing of the leases, if one is due.
func (t *heartbeatTiming) update() {
	c := t.coordinator
	if goal := c.consensus.LeaseTiming(); goal != t.goal {
		t.goal = goal
		t.goalIndex = c.log.Applied
		c.ScheduleHeartbeat() // the echoes that follow the heartbeat renew the leases
	}
	if next := t.next(); next != c.consensus.HeartbeatTiming() {
		c.consensus.SetHeartbeatTiming(next)
		t.changedAt = c.Now
		c.ScheduleHeartbeat()
	}

	interval, promise := t.limits()
	t.interval = min(t.interval, interval)
	t.promise = min(t.promise, promise)
	if (t.interval < interval || t.promise < promise) && t.holdsForAll(t.knowsTiming) {
		t.interval = interval
		t.promise = promise
	}
}

// next returns the timing that the heartbeats may announce now.
func (t *heartbeatTiming) next() config.Timing {
	c := t.coordinator
	present := c.consensus.HeartbeatTiming()
	if shorter := present.Shorter(t.goal); shorter != present {
		// Wait for recent answers from a majority. Under the shorter timing, older answers would make this coordinator
		// step down.
		answersOften := func(node string) bool {
			return node == c.Self || c.peers[node].hasAnswered() && c.Now.Longest(c.peers[node].contact) <= shorter.Keepalive
		}
		if c.consensus.IsMajority(answersOften) {
			return shorter
		}
	} else if present != t.goal && !c.local.Condition().OldLease && t.holdsForAll(t.hasNewLease) {
		return t.goal
	}
	return present
}

// limits returns the longest interval and promise that the present timings allow. A voter whose daemon has restarted
// keeps only the promise of the active configuration.
func (t *heartbeatTiming) limits() (interval, promise time.Duration) {
	m := t.coordinator.consensus
	return m.HeartbeatInterval(), min(m.HeartbeatTiming().Promise(), m.Config().Timing().Promise())
}

// isUsedBy reports whether a node that has applied a pending configuration holds a lease with the new timing. Only then
// may the timing of the active configuration be shortened to match.
func (t *heartbeatTiming) isUsedBy(node string) bool {
	c := t.coordinator
	if node != c.Self {
		return !c.peers[node].OldLease
	}
	return !c.local.Condition().OldLease && c.consensus.HeartbeatTiming() == c.log.State.LeaseTiming()
}

func (t *heartbeatTiming) hasNewLease(p *peer) bool { return p.applied >= t.goalIndex && !p.OldLease }

func (t *heartbeatTiming) knowsTiming(p *peer) bool { return p.answered.Boot > t.changedAt.Boot }

// holdsForAll reports whether every other node meets a condition, or is not in contact. A silent node has neither a
// promise left, nor a lease that a heartbeat could save.
func (t *heartbeatTiming) holdsForAll(meets func(*peer) bool) bool {
	c := t.coordinator
	return !slices.ContainsFunc(c.consensus.OtherNodes(), func(node string) bool {
		if p := c.peers[node]; p.hasAnswered() {
			return !meets(p) && !c.isSilent(node)
		}
		return c.log.State.Node(node).Joined && !c.isSilent(node)
	})
}
