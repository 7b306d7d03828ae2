package cluster

import "slices"

// Core implements observer, and passes the replica's events to the local node and the coordinator.

// won is called when this node becomes raft's leader.
func (c *Core) won() {
	c.lead = newCoordinator(c.replica, c.local)
	c.touch()
	if c.replica.log.firstOwnApplied(c.lead.term) {
		c.activate() // after resumeAbandoned: this node already led that log
	}
}

// lost is called when this node stops leading, or gives up its log.
func (c *Core) lost() { c.lead = nil }

// activate lets the coordinator beat, echo and decide, once every earlier entry is applied.
func (c *Core) activate() {
	c.lead.active = true
	c.replica.heal.setRivalSeen(false)
	c.lead.leaderLease.beatNow()
	c.note(LevelInfo, NoticeCoordinator, "", "", "coordinator of term %d", c.lead.term)
	c.touch()
}

// applied is called when the applied index has moved.
func (c *Core) applied() {
	c.changed, c.stale = true, true
	c.followNames()
	c.replica.elect.caughtUp()
	c.local.syncGroups()
	if l := c.lead; l != nil && !l.active && l.log.firstOwnApplied(l.term) {
		c.activate()
	}
}

// recordApplied is called for each committed record, on every node.
func (c *Core) recordApplied(rec *record, ok bool) {
	switch rec.Kind {
	case recordGrant, recordRelease, recordTrim, recordAmend, recordInterrupt, recordStopped, recordFailure, recordExpire, recordNewest,
		recordSynchronous, recordDetach:
		c.touchGroup(rec.Group)
		if rec.Reset {
			c.touch() // the node is unfit for its other groups too
		}
		if rec.Kind == recordGrant && c.replica.log.state.awaitsThaw() {
			c.touch() // it may have ended an adoption, and a node's silence counts for none of its groups
		}
	default:
		c.touch()
	}
	if c.lead != nil {
		c.lead.recordApplied(rec, ok)
	}
}

// entryApplied is called for each committed entry, on every node.
func (c *Core) entryApplied(rec *record) {
	if failure := func(r *record) bool { return r.Kind == recordFailure }; failure(rec) || slices.ContainsFunc(rec.Parts, failure) {
		c.replica.log.failed(c.now)
	}
	if l := c.replica.log; l.state.Timing.Index == l.applied || l.state.Renaming != nil && l.state.Renaming.Index == l.applied {
		// The next step of a change of timing or a rename relies on this node to know this one, also after a
		// restart. So it stores the commit index, and then confirms the step.
		c.replica.disk.after(Store{HardState: l.hardState()}, func() { c.contactNow(true) })
	}
	found := func(r *record) bool { return r.Kind == recordFound && r.Node == c.node }
	if l, ns := c.replica.log, c.replica.log.state.Nodes[c.node]; found(rec) || slices.ContainsFunc(rec.Parts, found) ||
		ns != nil && ns.ThawIndex == l.applied && (rec.Order == nil || rec.Order.Config != nil) {
		// A daemon that restarts without contact must know whether it still leaves a group alone (adoption.go).
		c.replica.disk.after(Store{HardState: l.hardState()}, func() { c.contactNow(true) })
	}
	switch rec.Kind {
	case recordNewest:
		c.local.newestApplied(rec.Group, rec.Resource, rec.Node)
	case recordOrder:
		switch rec.Order.Verb {
		case OrderNewest:
			c.local.newestApplied(rec.Order.Group, rec.Order.Resource, rec.Order.Node)
		case OrderMaintenance, OrderReady, OrderUnmanage, OrderManage:
			// Store the commit index, or a daemon that restarts without contact would stop
			// groups that are in maintenance.
			c.replica.disk.after(Store{HardState: c.replica.log.hardState()}, func() {})
		}
		c.orderApplied(rec.Order)
	case recordIn:
		if rec.Node == c.node && rec.Start == c.opts.Start {
			c.replica.heal.joined()
		}
	}
}

// votersChanged is called for each committed change of voters.
func (c *Core) votersChanged() {
	c.touch()
	if c.lead != nil {
		c.lead.admission.votersChanged()
	}
}

// opened is called when this node switches to another log. It then sends a full report.
func (c *Core) opened() {
	c.followNames()
	c.local.reportAnew()
	c.local.syncGroups()
}

// lineageAbandoned is called when this node abandons its lineage. Permissions to start become void,
// and waiting orders must be sent again.
func (c *Core) lineageAbandoned() {
	c.local.cancelStarts()
	c.local.rememberStarts()
	c.local.rememberDatabases()
	c.local.reportAnew()
	for _, w := range c.waiting {
		w.sent, w.stored = Instant{}, 0
	}
}

// fenceCallFor returns this node's attempt to fence a node for the log, or nil.
func (c *Core) fenceCallFor(node string) *fenceAttempt {
	call := c.local.executor.calls[node]
	if call == nil {
		return nil
	}
	return &fenceAttempt{running: call.op != 0, succeeded: call.done && call.result.Off, reason: call.result.Reason}
}

// contactNow sends an answer, or on the coordinator a beat, ahead of time. Unless urgent, it does
// so at most twice per keepalive.
func (c *Core) contactNow(urgent bool) {
	last := &c.local.answerState().lastSent
	if c.lead != nil {
		last = &c.lead.leaderLease.sent
	}
	switch {
	case c.lead != nil && c.lead.saidBye, c.lead == nil && c.replica.follow.from == "":
	case !urgent && !c.surelyElapsed(*last, c.replica.keepalive()/2):
	case c.lead != nil:
		c.lead.leaderLease.sendBeats()
	default:
		c.local.answer()
	}
}

// reportChanges tells the coordinator at once when something here has changed.
func (c *Core) reportChanges() {
	if c.replica.log == nil || !c.local.renewReport() {
		return
	}
	if c.lead != nil {
		p := c.lead.peers[c.node]
		c.lead.takeReport(c.node, p, c.local.reportSince(p.version))
	} else {
		c.contactNow(true)
	}
}
