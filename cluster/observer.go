package cluster

import (
	"haven/cluster/api"
	"haven/cluster/internal/consensus"
	"haven/cluster/internal/coordinator"
	"haven/cluster/internal/prediction"
	"haven/cluster/internal/state"
	"haven/internal/clock"
)

// observer implements consensus.Observer: it passes the events of the log to the local node and the
// coordinator. It is a type of its own so that a driver cannot call these methods.
type observer struct{ *Core }

// Won is called when this node becomes raft's leader.
func (c observer) Won() {
	c.coordinator = coordinator.New(c.consensus, c.local, c.status, prediction.Predictor{})
	c.status.SetCoordinator(c.coordinator)
	c.step.Invalidate()
	if c.consensus.TryActivate() {
		c.activate() // this node has returned to an abandoned log in which it was already the leader
	}
}

// Lost is called when this node stops leading, or gives up its log.
func (c observer) Lost() {
	c.coordinator = nil
	c.status.SetCoordinator(nil)
}

// SteppedDown is called after Lost if raft has ended the leadership.
func (c observer) SteppedDown() { c.status.DropView() }

// Removed is called when this node learns that it was removed from the cluster.
func (c observer) Removed() { c.startLeaving(false) }

// activate lets the coordinator send heartbeats and decide, once every earlier entry is applied.
func (c *Core) activate() {
	c.coordinator.ScheduleHeartbeat()
	c.step.Note(api.LevelInfo, api.NoticeCoordinator, "", "", "elected coordinator (term %d)", c.consensus.Lead.Term)
	c.step.Invalidate()
}

// Applied is called when the applied index has moved.
func (c observer) Applied() {
	c.step.Changed = true
	c.step.Stale = true
	if c.consensus.TryActivate() {
		c.activate()
	}
}

// RecordApplied is called for each committed record, on every node.
func (c observer) RecordApplied(record state.Record, ok bool) {
	c.invalidateFor(record)
	if c.coordinator != nil {
		c.coordinator.RecordApplied(record, ok)
	}
}

// invalidateFor drops the cached conclusions that a record may affect.
func (c *Core) invalidateFor(record state.Record) {
	switch r := record.(type) {
	case *state.GrantRecord:
		c.step.InvalidateGroup(r.Group)
		if c.consensus.Log.State.AwaitsThaw() {
			c.step.Invalidate() // it may have ended an adoption, and a node's silence counts for none of its groups
		}
	case *state.FailureRecord:
		c.step.InvalidateGroup(r.Group)
		if r.Reset {
			c.step.Invalidate() // the node is unfit for its other groups too
		}
	case *state.ReleaseRecord:
		c.step.InvalidateGroup(r.Group)
	case *state.TrimRecord:
		c.step.InvalidateGroup(r.Group)
	case *state.AmendRecord:
		c.step.InvalidateGroup(r.Group)
	case *state.SelfFencingRecord:
		c.step.InvalidateGroup(r.Group)
	case *state.VacatedRecord:
		c.step.InvalidateGroup(r.Group)
	case *state.InterruptRecord:
		c.step.InvalidateGroup(r.Group)
	case *state.StoppedRecord:
		c.step.InvalidateGroup(r.Group)
	case *state.ExpireFailuresRecord:
		c.step.InvalidateGroup(r.Group)
	case *state.SwitchoverRecord:
		c.step.InvalidateGroup(r.Group)
	case *state.DetachRecord:
		c.step.InvalidateGroup(r.Group)
	default:
		c.step.Invalidate()
	}
}

// VotersChanged is called for each committed change of voters.
func (c observer) VotersChanged() {
	c.step.Invalidate()
	if c.coordinator != nil {
		c.coordinator.VotersChanged()
	}
}

// Opened is called when this node switches to another log. The node then sends a full report.
func (c observer) Opened() {
	c.local.LogOpened()
}

// LineageAbandoned is called when this node abandons its lineage. Permissions to start expire,
// and waiting requests must be sent again.
func (c observer) LineageAbandoned() {
	c.status.DropView()
	c.local.LineageAbandoned()
	for _, unanswered := range c.unanswered {
		unanswered.sent = clock.Instant{}
		unanswered.applied = nil
	}
}

// FenceAttempt returns this node's attempt to fence a node for the log, or nil.
func (c observer) FenceAttempt(node string) *consensus.FenceAttempt {
	return c.local.FenceAttempt(node)
}

// IsStopped reports whether a group is known to be stopped on this node.
func (c observer) IsStopped(group string) bool {
	report, _ := c.local.GroupReport(group)
	return report.State == api.GroupStopped
}

// LeaseExtended is called when the voters have extended this node's lease without a coordinator.
func (c observer) LeaseExtended(sent clock.Instant) { c.local.ExtendLease(sent) }

// ContactNow is called when the coordinator, or its followers, should hear from this node.
func (c observer) ContactNow(urgent bool) { c.contactNow(urgent) }

// contactNow sends an answer, or on the coordinator a heartbeat, ahead of schedule. Unless urgent is set, at most two are
// sent per keepalive.
func (c *Core) contactNow(urgent bool) {
	due := func(last clock.Instant) bool {
		return urgent || c.step.SurelyElapsed(last, c.consensus.Keepalive()/2)
	}
	if c.coordinator != nil {
		if !c.consensus.Lead.Resigned && due(c.coordinator.LastHeartbeat()) {
			c.coordinator.SendHeartbeats()
		}
		return
	}
	if c.consensus.Follow.From != "" && due(c.local.LastAnswer()) {
		c.local.Answer()
	}
}

// reportChanges tells the coordinator at once when this node's report has changed.
func (c *Core) reportChanges() {
	if c.consensus.Log == nil || !c.local.UpdateReport() {
		return
	}
	if c.coordinator != nil {
		c.coordinator.LocalReportChanged()
	} else {
		c.contactNow(true)
	}
}
