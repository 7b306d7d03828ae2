package cluster

import (
	"haven/cluster/api"
	"haven/cluster/internal/consensus"
	"haven/cluster/internal/coordinator"
	"haven/cluster/internal/state"
	"haven/internal/clock"
)

// Core implements observer, and passes the replica's events to the local node and the coordinator.

// Won is called when this node becomes raft's leader.
func (c *Core) Won() {
	c.coordinator = coordinator.New(c.consensus, c.local, c.status)
	c.status.SetCoordinator(c.coordinator)
	c.Invalidate()
	if c.consensus.TryActivate() {
		c.activate() // after resumeAbandoned: this node already led that log
	}
}

// Lost is called when this node stops leading, or gives up its log.
func (c *Core) Lost() {
	c.coordinator = nil
	c.status.SetCoordinator(nil)
}

// SteppedDown is called after Lost if raft has ended the leadership.
func (c *Core) SteppedDown() { c.status.DropView() }

// Removed is called when this node learns that it was removed from the cluster.
func (c *Core) Removed() { c.startLeaving(false) }

// activate lets the coordinator beat, echo and decide, once every earlier entry is applied.
func (c *Core) activate() {
	c.coordinator.ScheduleHeartbeat()
	c.Note(api.LevelInfo, api.NoticeCoordinator, "", "", "coordinator of term %d", c.consensus.Lead.Term)
	c.Invalidate()
}

// Applied is called when the applied index has moved.
func (c *Core) Applied() {
	c.Changed, c.Stale = true, true
	c.local.SyncGroups()
	if c.consensus.TryActivate() {
		c.activate()
	}
}

// RecordApplied is called for each committed record, on every node.
func (c *Core) RecordApplied(record state.Record, ok bool) {
	c.invalidateFor(record)
	if c.coordinator != nil {
		c.coordinator.RecordApplied(record, ok)
	}
}

// invalidateFor drops the cached conclusions that a record may affect.
func (c *Core) invalidateFor(record state.Record) {
	switch r := record.(type) {
	case *state.GrantRecord:
		c.InvalidateGroup(r.Group)
		if c.consensus.Log.State.AwaitsThaw() {
			c.Invalidate() // it may have ended an adoption, and a node's silence counts for none of its groups
		}
	case *state.FailureRecord:
		c.InvalidateGroup(r.Group)
		if r.Reset {
			c.Invalidate() // the node is unfit for its other groups too
		}
	case *state.ReleaseRecord:
		c.InvalidateGroup(r.Group)
	case *state.TrimRecord:
		c.InvalidateGroup(r.Group)
	case *state.AmendRecord:
		c.InvalidateGroup(r.Group)
	case *state.InterruptRecord:
		c.InvalidateGroup(r.Group)
	case *state.StoppedRecord:
		c.InvalidateGroup(r.Group)
	case *state.ExpireFailuresRecord:
		c.InvalidateGroup(r.Group)
	case *state.NewestCopyRecord:
		c.InvalidateGroup(r.Group)
	case *state.SynchronousRecord:
		c.InvalidateGroup(r.Group)
	case *state.DetachRecord:
		c.InvalidateGroup(r.Group)
	default:
		c.Invalidate()
	}
}

// EntryApplied is called for each committed entry, on every node.
func (c *Core) EntryApplied(entry state.Entry) {
	for _, record := range entry.Records {
		switch r := record.(type) {
		case *state.NewestCopyRecord:
			c.local.NewestCopyApplied(r.Group, r.Resource, r.Node)
		case *state.OrderRecord:
			c.followOrder(&r.Order)
		}
	}
}

// followOrder does this node's part of a committed order.
func (c *Core) followOrder(o *api.Order) {
	if o.Verb == api.OrderNewest {
		c.local.NewestCopyApplied(o.Group, o.Resource, o.Node)
	}
	c.orderApplied(o)
}

// VotersChanged is called for each committed change of voters.
func (c *Core) VotersChanged() {
	c.Invalidate()
	if c.coordinator != nil {
		c.coordinator.VotersChanged()
	}
}

// Opened is called when this node switches to another log. It then sends a full report.
func (c *Core) Opened() {
	c.local.LogOpened()
}

// LineageAbandoned is called when this node abandons its lineage. Permissions to start become void,
// and waiting orders must be sent again.
func (c *Core) LineageAbandoned() {
	c.status.DropView()
	c.local.LineageAbandoned()
	for _, w := range c.waiting {
		w.sent, w.stored = clock.Instant{}, 0
	}
}

// FenceAttempt returns this node's attempt to fence a node for the log, or nil.
func (c *Core) FenceAttempt(node string) *consensus.FenceAttempt {
	return c.local.FenceAttempt(node)
}

// ContactNow sends an answer, or on the coordinator a beat, ahead of time. Unless urgent, it does
// so at most twice per keepalive.
func (c *Core) ContactNow(urgent bool) {
	last := c.local.LastAnswer()
	if c.coordinator != nil {
		last = c.coordinator.LastHeartbeat()
	}
	switch {
	case c.coordinator != nil && c.consensus.Lead.Resigned, c.coordinator == nil && c.consensus.Follow.From == "":
	case !urgent && !c.SurelyElapsed(last, c.consensus.Keepalive()/2):
	case c.coordinator != nil:
		c.coordinator.SendHeartbeats()
	default:
		c.local.Answer()
	}
}

// reportChanges tells the coordinator at once when something here has changed.
func (c *Core) reportChanges() {
	if c.consensus.Log == nil || !c.local.UpdateReport() {
		return
	}
	if c.coordinator != nil {
		c.coordinator.LocalReportChanged()
	} else {
		c.ContactNow(true)
	}
}
