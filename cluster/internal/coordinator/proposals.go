package coordinator

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
)

func aboutGroup(g string) string { return "group " + g }

func aboutNode(n string) string { return "node " + n }

func aboutRequest(id string) string { return "order " + id }

// isProposed reports whether a proposal about the subject is not committed yet.
func (c *Coordinator) isProposed(subject string) bool {
	_, ok := c.proposed[subject]
	return ok
}

// proposeOnce proposes a record, unless one about the same subject is pending. raft loses a
// proposal only together with the leadership.
func (c *Coordinator) proposeOnce(r state.Record) {
	if _, tooNew := c.log.State.Lacks(r); tooNew {
		return // the rule takes effect when the cluster version has risen
	}
	subject := subjectOf(r)
	c.keepOnAgenda()
	if c.isProposed(subject) || !c.admission.mayAppendEntries() || c.logUnwritable() != "" {
		return // a proposal that waits for a disk may be outdated by the time of the commit
	}
	if c.batch != nil && state.Batchable(r) {
		c.batch = append(c.batch, r)
		c.proposed.Set(subject, c.Now)
		return
	}
	c.flush()
	if c.consensus.Propose(r) {
		c.proposed.Set(subject, c.Now)
	}
}

// batchProposals runs decide, and combines its proposals about groups into one entry: one write and one message.
func (c *Coordinator) batchProposals(decide func()) {
	c.batch = []state.Record{}
	decide()
	c.flush()
	c.batch = nil
}

// flush hands the collected proposals to the log. Raft refuses proposals only if this node no longer leads.
func (c *Coordinator) flush() {
	for part := range slices.Chunk(c.batch, maxBatch) {
		c.consensus.Propose(part...)
	}
	c.batch = c.batch[:0]
}

// maxBatch limits the number of records in an entry, so that the entry fits into one raft message.
const maxBatch = 2000

// subjectOf returns what a record decides about. At most one proposal is pending for each subject.
//
//nolint:gocyclo // one case for each kind of record
func subjectOf(record state.Record) string {
	if group, ok := groupOfOwnershipRecord(record); ok {
		return aboutGroup(group)
	}
	switch r := record.(type) {
	case *state.JoinRecord:
		return aboutNode(r.Node)
	case *state.LeaveRecord:
		return aboutNode(r.Node)
	case *state.FenceRecord:
		return aboutNode(r.Node)
	case *state.FenceResultRecord:
		return aboutNode(r.Node)
	case *state.CancelFenceRecord:
		return aboutNode(r.Node)
	case *state.KillDatabaseRecord:
		return aboutNode(r.Node)
	case *state.ResetNodeRecord:
		return aboutNode(r.Node)
	case *state.WatchdogArmedRecord:
		return aboutNode(r.Node)
	case *state.PausableRecord:
		return aboutNode(r.Node)
	case *state.WatchdogTestRecord:
		return "watchdog test " + r.Node
	case *state.UnfencedStorageRecord:
		return aboutGroup(r.Group)
	case *state.ThawedRecord:
		return aboutNode(r.Node)
	case *state.EndRestartRecord:
		return aboutNode(r.Node)
	case *state.RemoveNodeRecord:
		return aboutNode(r.Node)
	case *state.OfflineRecord:
		return aboutNode(r.Node)
	case *state.SelfFencingRecord:
		return aboutGroup(r.Group) // no grant may rely on self-fencing while that property is being withdrawn
	case *state.VacatedRecord:
		return "vacated " + r.Group
	case *state.WithholdRecord:
		return aboutWithheld(r.Group)
	case *state.WithheldRecord:
		return aboutWithheld(r.Group)
	case *state.InterruptRecord:
		return aboutDependents(r.Group)
	case *state.StoppedRecord:
		return "stopped " + r.Group + " " + r.Node
	case *state.FailureRecord:
		if r.Reset {
			return aboutNode(r.Node)
		}
		return fmt.Sprintf("failure %s %s %s %d", r.Group, r.Node, r.RunID, r.Failure.Number)
	case *state.ExpireFailuresRecord:
		return "expire " + r.Group + " " + r.Resource + " " + r.Node
	case *state.UnblockRecord:
		return "unblock " + r.Group + " " + r.Resource + " " + r.Node
	case *state.StrayStorageRecord:
		return "stray " + r.Group + " " + r.Resource + " " + r.Node
	case *state.SynchronousRecord:
		return aboutStorage(r.Storage)
	case *state.ManualPromotionRecord:
		return aboutStorage(r.Storage)
	case *state.SwitchoverRecord:
		return "switchover " + r.Group
	case *state.ForcedMoveRecord:
		return "forced move " + r.Group
	case *state.DiscardedRecord:
		return "discarded " + r.Changes.Node
	case *state.MarkRecord:
		return "mark " + r.Node
	case *state.MismatchRecord:
		return aboutStorage(r.Storage)
	case *state.NewestCopyRecord:
		return aboutStorage(r.Storage)
	case *state.ActivateConfigRecord, *state.CancelConfigRecord:
		return aboutConfig
	case *state.UpgradeRecord:
		return aboutClusterVersion
	case *state.RequestRecord:
		if r.Request.Verb == api.RequestRenew {
			return aboutRestarts
		}
		return aboutRequest(r.Request.ID)
	}
	return ""
}

// groupOfOwnershipRecord returns the group whose owner or granted resource list a record decides. ok is false for other
// records.
func groupOfOwnershipRecord(record state.Record) (group string, ok bool) {
	switch r := record.(type) {
	case *state.GrantRecord:
		return r.Group, true
	case *state.ReleaseRecord:
		return r.Group, true
	case *state.TrimRecord:
		return r.Group, true
	case *state.AmendRecord:
		return r.Group, true
	case *state.DeleteGroupRecord:
		return r.Group, true
	case *state.FoundRunningRecord:
		return r.Group, true
	case *state.RefuseAdoptionRecord:
		return r.Group, true
	case *state.RegainedRecord:
		return r.Group, true
	case *state.DetachRecord:
		return r.Group, true
	}
	return "", false
}

// RecordApplied clears the pending proposal of a committed record, and updates the peers. ok is false
// if the record was stale and changed nothing.
func (c *Coordinator) RecordApplied(record state.Record, ok bool) {
	delete(c.proposed, subjectOf(record))
	if group, changesOwner := groupOfOwnershipRecord(record); changesOwner {
		delete(c.placer.elections, group) // restart the wait for the database servers
	}
	switch r := record.(type) {
	case *state.GrantRecord:
		if ok {
			c.placer.noteGrant(r.Group)
		}
	case *state.DeleteGroupRecord:
		if ok {
			c.forgetGroup(r.Group)
		}
	case *state.ActivateConfigRecord:
		c.forgetRegrouped()
	case *state.JoinRecord:
		if ok {
			delete(c.placer.ready, r.Node) // failback_delay restarts even if the node was back before it counted as silent
		}
		if p := c.peers[r.Node]; p != nil {
			p.Rejoining = false
			p.out = false
			p.survivedFencing = false
			p.joinIndex = c.log.Applied
		}
		for _, kept := range r.Kept {
			delete(c.proposed, aboutGroup(kept.Group))
		}
	case *state.LeaveRecord:
		if p := c.peers[r.Node]; p != nil {
			p.Rejoining = false
			if ok && p.Leaving {
				p.out = true // the node's next daemon will be a new peer
			}
		}
	case *state.FenceResultRecord:
		c.markOut(r.Node)
	case *state.RequestRecord:
		c.views.ExpediteView()
		switch r.Request.Verb {
		case api.RequestConfirm, api.RequestForget, api.RequestReplace:
			c.markOut(r.Request.Node)
		}
	}
}

// forgetGroup drops the counts and timers of a deleted group, so that a later group of the same name starts afresh.
func (c *Coordinator) forgetGroup(name string) {
	delete(c.released, name)
	delete(c.losingReplicas, name)
	delete(c.timedMoves, name)
	delete(c.stalledMoves, name)
	delete(c.hangs, name)
	c.placer.forgetGroup(name)
}

// forgetRegrouped calls forgetGroup for the groups that the activation of a configuration has just replaced.
func (c *Coordinator) forgetRegrouped() {
	for _, g := range c.agenda.groups {
		if name := g.Spec.Name; c.log.State.Groups[name] != g {
			c.forgetGroup(name)
		}
	}
}
