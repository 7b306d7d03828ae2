package coordinator

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// A node that is absent in maintenance may run what an administrator has started there. It is not fenced, because somebody
// may be working on it. So the coordinator asks the node's fence devices, and "off" is the proof that it runs nothing.
//
// The answer does not go into the log, because the machine may be switched on again while the maintenance lasts. Like a
// probe, it counts at the gate only if the query has begun after the start was known.

// powerQueryInterval is the pause between the queries about one node.
const powerQueryInterval = 10 * time.Second

// powerQuery is what the coordinator is asking and has learned about the power of one node.
type powerQuery struct {
	id    uint64        // of the QueryPower effect in progress, or 0
	began clock.Instant // of the newest query

	answer   protocol.FenceResult // the newest
	asked    clock.Instant        // when the query for that answer began
	answered clock.Instant        // zero before the first answer
}

// isAbsentInMaintenance reports whether a node has left the cluster during a maintenance, or is silent in its own.
func (c *Coordinator) isAbsentInMaintenance(node string) bool {
	if c.isOut(node) {
		return c.log.State.HasLeftInMaintenance(node)
	}
	return c.log.State.Node(node).Maintenance && c.isSilent(node)
}

// hasPowerSwitch reports whether a node has a fence device that another node can call.
func (c *Coordinator) hasPowerSwitch(node string) bool {
	return slices.ContainsFunc(c.log.State.DevicesOf(node), func(d config.FenceDevice) bool {
		return state.HasFenceAgent(d) && d.Agent != config.FenceManual
	})
}

// watchPower repeats the query about a node for as long as the node is absent in maintenance. So a waiting start notices
// when the machine is switched off, and a prediction knows whether a group could start again.
func (c *Coordinator) watchPower(node string) {
	if !c.isAbsentInMaintenance(node) || !c.hasPowerSwitch(node) {
		delete(c.power, node)
		return
	}
	if c.power[node] == nil {
		c.power[node] = &powerQuery{}
	}
	if q := c.power[node]; q.answered.IsZero() || c.MaybeElapsed(q.answered, powerQueryInterval) {
		c.queryPower(node, q)
	}
}

// refreshPower repeats the query about a node at once, if the newest one has begun before the given time.
func (c *Coordinator) refreshPower(node string, since clock.Instant) {
	if q := c.power[node]; q != nil && q.began.Boot < since.Boot {
		c.queryPower(node, q)
	}
}

// queryPower has the driver ask a node's fence devices, unless it is doing so already.
func (c *Coordinator) queryPower(node string, q *powerQuery) {
	if q.id != 0 {
		return
	}
	c.OpSeq++
	q.id = c.OpSeq
	q.began = c.Now
	devices := slices.DeleteFunc(c.log.State.DevicesOf(node), func(d config.FenceDevice) bool { return !state.HasFenceAgent(d) })
	c.Emit(protocol.QueryPower{ID: q.id, Target: node, Devices: devices})
}

// HandlePowerResult takes a result if it answers a QueryPower of this coordinator, and reports whether it does.
func (c *Coordinator) HandlePowerResult(ev protocol.FenceResult) bool {
	for node, q := range c.power {
		if q.id != ev.ID {
			continue
		}
		if ev.Off != q.answer.Off || ev.Reason != q.answer.Reason {
			n := api.Notice{Level: api.LevelInfo, Kind: api.NoticeFencing, Peer: node, Output: ev.Output}
			c.Publish(n, "%s is absent during a maintenance: %s", node, ev.Reason)
			c.Invalidate()
		}
		*q = powerQuery{began: q.began, answer: ev, asked: q.began, answered: c.Now}
		if ev.Off {
			c.promptOwners(c.ownersAwaitingPermits())
		}
		return true
	}
	return false
}

// isFoundOff reports whether the newest answer about a node that is absent in maintenance says that the node is off.
func (c *Coordinator) isFoundOff(node string) bool {
	q := c.power[node]
	return q != nil && q.answer.Off && c.isAbsentInMaintenance(node) && !c.hasDistrustedDevice(node)
}

// hasDistrustedDevice reports whether another member knows that one of a node's fence devices could answer for another machine.
// This coordinator's own driver may not know that yet.
func (c *Coordinator) hasDistrustedDevice(node string) bool {
	return slices.ContainsFunc(c.consensus.OtherNodes(), func(member string) bool {
		return slices.Contains(c.peers.condition(member).RefusesDeviceFor, node)
	})
}

// isFoundOffSince is isFoundOff for a query that has begun no earlier than the given time.
func (c *Coordinator) isFoundOffSince(node string, since clock.Instant) bool {
	return c.isFoundOff(node) && c.power[node].asked.Boot >= since.Boot
}

// describePower returns a clause about the answer of a node's fence devices, which begins with a semicolon, or "".
func (c *Coordinator) describePower(node string) string {
	q := c.power[node]
	switch {
	case q == nil:
		return ""
	case q.answer.Off && c.hasDistrustedDevice(node):
		return "; a fence device of " + node + " may control another machine, so its answer proves nothing"
	case q.answered.IsZero(), q.answer.Off:
		return "; Haven is asking the fence device whether " + node + " is off"
	}
	return "; " + q.answer.Reason
}
