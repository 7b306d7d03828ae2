package coordinator

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/consensus"
	"haven/cluster/internal/state"
	"haven/cluster/internal/step"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// LocalNode is the node on which the coordinator runs. It is treated like any other node, except
// that calls take the place of messages.
type LocalNode interface {
	// Condition returns what the node would say in an answer to a heartbeat.
	Condition() protocol.Condition
	// ReportSince returns the changes to the node's report after version base; 0 asks for all of it.
	ReportSince(base uint64) protocol.Report
	// Contacted delivers an echo of the given send time. index confirms the node's permissions.
	Contacted(sent clock.Instant, index func(protocol.Permission) (uint64, bool))
	// SurvivedFencing reports whether the log says that this boot of the node has been fenced.
	SurvivedFencing() bool
}

// Coordinator decides what runs where. It is created when this node wins an election and
// dropped with the leadership. It inherits nothing from earlier terms: it asks the nodes
// what they run.
type Coordinator struct {
	*step.Context
	lead      *consensus.Leadership
	consensus *consensus.Member
	log       *consensus.Log // the log it was elected in
	local     LocalNode
	views     ViewSource

	since          clock.Instant // time of the election, shifted by pauses
	previousLeader string        // the leader whose silence caused the election
	previousHeard  clock.Instant // when that leader was last heard
	testIndex      uint64        // entry that tests which nodes can write while this one cannot
	commitLag      lagTracker
	peers          map[string]*peer
	seen           map[string]Presence // as of the last UpdatePresence
	assumption

	cache          []CachedGroup    // see Groups
	listed         uint64           // the change at which cache was built
	decided        uint64           // the change at which Decide began last
	unsettled      []int            // positions in cache of the groups that it has not settled
	batch          []state.Record   // proposals that flush has yet to hand to the log
	proposed       step.Stopwatches // pending proposals, at most one per subject
	released       step.Stopwatches // by group: it was released by an owner that ran it
	losingReplicas step.Stopwatches // by group: its primary has no replica, and was asked whether it hears
	timedMoves     step.Stopwatches // by group and entry: a timed move is in force

	stopping map[string]stoppingAt // by group; see aboutToStop

	// The parts, each with the state of one subject.
	lease     leaderLease
	admission admission
	placer    placer
	fencer    fencer
}

// New returns the coordinator for the term that r has just won.
func New(member *consensus.Member, local LocalNode, views ViewSource) *Coordinator {
	c := &Coordinator{
		Context: member.Context, lead: member.Lead, consensus: member, log: member.Log, local: local, views: views,
		since: member.Now, previousLeader: member.PreviousLeader(), peers: map[string]*peer{}, seen: map[string]Presence{}, stopping: map[string]stoppingAt{},
	}
	c.lease = leaderLease{coordinator: c, next: member.Now, announce: map[string]int{}}
	c.admission = admission{coordinator: c, welcomed: map[string]welcome{}}
	c.placer = placer{coordinator: c, failovers: map[string][]clock.Instant{}, retries: map[string]*retryState{}, samplings: map[string]sampling{}}
	c.fencer = fencer{coordinator: c}
	if c.previousLeader == c.Self {
		c.previousLeader = ""
	}
	c.previousHeard, _ = member.LastHeard(c.previousLeader)
	own := local.ReportSince(0)
	me := &peer{boot: c.Options.Boot, start: c.Options.Start, version: own.Version, report: map[string]protocol.GroupReport{}}
	for _, g := range own.Groups {
		me.report[g.Group] = g
	}
	c.placer.updateChecks(c.Self, me, own.Checks)
	c.peers[c.Self] = me
	return c
}

// DiscountPause keeps a pause of this node from counting as silence of the others.
func (c *Coordinator) DiscountPause(later func(clock.Instant) clock.Instant) {
	c.since, c.previousHeard = later(c.since), later(c.previousHeard)
	for _, p := range c.peers {
		p.silentSince = later(p.silentSince)
	}
}

func aboutGroup(g string) string { return "group " + g }

func aboutNode(n string) string { return "node " + n }

func aboutOrder(id string) string { return "order " + id }

// pending reports whether a proposal about the subject is not committed yet.
func (c *Coordinator) pending(subject string) bool {
	_, ok := c.proposed[subject]
	return ok
}

// proposeOnce proposes a record, unless one about the same subject is pending. raft loses a
// proposal only together with the leadership.
func (c *Coordinator) proposeOnce(r state.Record) {
	subject := subjectOf(r)
	c.PendingTimers++
	if c.pending(subject) || !c.admission.successorKnows() || c.logUnwritable() != "" {
		return // a proposal that waits for a disk may be wrong by the time it commits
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

// flush hands the collected proposals to the log. raft refuses them only if this node no longer leads.
func (c *Coordinator) flush() {
	for part := range slices.Chunk(c.batch, maxBatch) {
		c.consensus.Propose(part...)
	}
	c.batch = c.batch[:0]
}

// maxBatch limits the records of an entry, so that it fits into one raft message.
const maxBatch = 2000

// subjectOf returns what a record decides about. At most one proposal is pending for each subject.
//
//nolint:gocyclo // one case for each kind of record
func subjectOf(record state.Record) string {
	if group, ok := ownershipOf(record); ok {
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
	case *state.WatchdogArmedRecord:
		return aboutNode(r.Node)
	case *state.ThawedRecord:
		return aboutNode(r.Node)
	case *state.RemoveNodeRecord:
		return aboutNode(r.Node)
	case *state.DemotedRecord:
		return aboutNode(r.Node)
	case *state.InterruptRecord:
		return aboutDependents(r.Group)
	case *state.StoppedRecord:
		return aboutStopped(r.Group, r.Node)
	case *state.FailureRecord:
		return fmt.Sprintf("failure %s %s %s %d", r.Group, r.Node, r.Start, r.Failure.Number)
	case *state.ExpireFailuresRecord:
		return "expire " + r.Group + " " + r.Resource + " " + r.Node
	case *state.SynchronousRecord:
		return aboutDatabase(r.Group)
	case *state.NewestCopyRecord:
		return aboutNewest(r.Group, r.Resource)
	case *state.TimingRecord:
		return aboutTiming
	case *state.ActivateConfigRecord:
		return aboutConfig
	case *state.OrderRecord:
		return aboutOrder(r.Order.ID)
	}
	return ""
}

// ownershipOf returns the group of a record that decides who owns it, or under which line.
func ownershipOf(record state.Record) (group string, ok bool) {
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
	if group, changesOwner := ownershipOf(record); changesOwner {
		c.placer.ownerChanged(group)
	}
	switch r := record.(type) {
	case *state.GrantRecord:
		if ok {
			c.placer.noteGrant(r.Group)
		}
	case *state.JoinRecord:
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
				p.out = true // its next daemon is a new peer
			}
		}
	case *state.FenceResultRecord:
		c.markOut(r.Node)
	case *state.TimingRecord:
		c.ScheduleHeartbeat() // the interval may be shorter now
	case *state.OrderRecord:
		c.views.ExpediteView()
		switch r.Order.Verb {
		case api.OrderNewest:
			delete(c.proposed, aboutNewest(r.Order.Group, r.Order.Resource))
		case api.OrderConfirm, api.OrderForget, api.OrderReplace:
			c.markOut(r.Order.Node)
		}
	}
}
