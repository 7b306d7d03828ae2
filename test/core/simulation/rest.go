package simulation

import (
	"slices"
	"time"

	"haven/cluster/api"
)

// Most steps of a simulated cluster are heartbeats that change nothing. A core would notice a skipped heartbeat, so
// the only sound way to save those steps is to stop waiting when the cluster is at rest.

// wait is the command that runs for a duration, or until the cluster is at rest.
func (c *command) wait() error {
	limit, err := c.duration(time.Second)
	if err == nil {
		c.w.runUntilRest(limit)
	}
	return err
}

// runUntilRest advances the simulation by limit, or until the cluster is at rest.
func (w *World) runUntilRest(limit time.Duration) {
	w.activeAt = w.now // the cluster has not yet reacted to the previous command
	for end := w.now + limit; w.now < end && w.violation == nil && !w.isAtRest(); {
		w.Run(min(time.Second, end-w.now))
	}
}

// isAtRest reports whether further waiting would most likely bring only heartbeats and monitors. A cluster with a
// fault may be waiting for a timeout, and so has to be idle for longer than a healthy one.
func (w *World) isAtRest() bool {
	if w.isStalled() {
		return true
	}
	reaction := w.timing.Deadtime + w.rules.graceWithDrift() + time.Second
	if !w.isIdleFor(reaction) || !w.rules.faultFreeFor(reaction) || slices.ContainsFunc(w.nodes, (*node).hasAnyFault) {
		return false
	}
	status, violation := w.agreedStatus()
	return violation == nil && status.Pending == "" && w.whyUnsettled(status) == nil
}

// stallTime is longer than a monitor interval, the pause before a retry, and the default storage_timeout.
const stallTime = 30 * time.Second

// isStalled reports whether the cluster has been idle for so long that only an operator or a repair is likely to
// change anything.
func (w *World) isStalled() bool { return w.isIdleFor(stallTime + 4*w.timing.Deadtime) }

// isIdleFor reports whether no start, stop or fencing is in progress, and no core has logged or stored anything for d.
func (w *World) isIdleFor(d time.Duration) bool {
	if w.now-w.activeAt < d || w.now-w.rules.disturbedAt < d {
		return false
	}
	if len(w.fences.pending) > 0 || w.hasStuckOperation() {
		return false
	}
	startsOrStops := func(o *operation) bool { return o.op.Action != api.Monitor }
	return !slices.ContainsFunc(w.nodes, func(n *node) bool {
		return n.daemon != nil && slices.ContainsFunc(n.daemon.ops, startsOrStops)
	})
}

// hasAnyFault reports whether a machine has a fault that its daemon may not have noticed yet.
func (n *node) hasAnyFault() bool {
	return n.hasFaultyResource() || n.hasFaultyUnit() || n.hang != nil || n.pingFails || n.disk.full
}

func (n *node) hasFaultyResource() bool {
	for _, faults := range n.faults {
		if faults.anyButNoStatus() {
			return true
		}
	}
	return false
}
