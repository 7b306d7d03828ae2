package coordinator

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/consensus"
	"haven/cluster/internal/local"
	"haven/cluster/internal/state"
	"haven/cluster/internal/step"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// Coordinator decides what runs where. It is created when this node wins an election and
// dropped with the leadership. It inherits nothing from earlier terms: it asks the nodes
// what they run.
type Coordinator struct {
	*step.Context
	*consensus.Leadership
	consensus *consensus.Member
	Log       *consensus.Log // the log it was elected in
	local     *local.Node    // this node, which answers and gets echoes like any other

	since         clock.Instant // time of the election, shifted by pauses
	Previous      string        // the leader whose silence caused the election
	previousHeard clock.Instant // when that leader was last heard
	testIndex     uint64        // entry that tests which nodes can write while this one cannot
	commitLag     lag
	Peers         map[string]*peer
	seen          map[string]presence // as of the last UpdatePresence
	assumption

	cache      []cachedGroup // see groups
	listed     uint64        // the change at which cache was built
	decided    uint64        // the change at which decide began last
	unsettled  []int         // positions in cache of the groups that it has not settled
	Draft      draft
	batch      []*state.Record  // proposals that flush has yet to hand to the log
	proposed   step.Stopwatches // pending proposals, at most one per subject
	released   step.Stopwatches // by group: it was released by an owner that ran it
	goingAlone step.Stopwatches // by group: its primary has no replica, and was asked whether it hears
	timedMoves step.Stopwatches // by group and entry: a timed move is in force

	stopping map[string]stoppingAt // by group; see aboutToStop

	// Each part has its own state, which only its own methods change.
	LeaderLease leaderLease
	Admission   admission
	Placer      placer
	Fencer      fencer
}

func New(r *consensus.Member, local *local.Node) *Coordinator {
	c := &Coordinator{
		Context: r.Context, Leadership: r.Lead, consensus: r, Log: r.Log, local: local,
		since: r.Now, Previous: r.Elect.Leader, Peers: map[string]*peer{}, seen: map[string]presence{}, stopping: map[string]stoppingAt{},
	}
	c.LeaderLease = leaderLease{coordinator: c, next: r.Now, announce: map[string]int{}}
	c.Admission = admission{coordinator: c, welcomed: map[string]welcome{}}
	c.Placer = placer{coordinator: c, failovers: map[string][]clock.Instant{}, retries: map[string]*retryState{}, samplings: map[string]sampling{}}
	c.Fencer = fencer{coordinator: c}
	if c.Previous == c.Self {
		c.Previous = ""
	}
	c.previousHeard = r.Heard[c.Previous]
	own := local.ReportSince(0)
	me := &peer{boot: c.Options.Boot, start: c.Options.Start, Version: own.Version, Report: map[string]protocol.GroupReport{}}
	for _, g := range own.Groups {
		me.Report[g.Group] = g
	}
	c.Placer.takeChecks(c.Self, me, own.Checks)
	c.Peers[c.Self] = me
	return c
}

// DiscountPause keeps a pause of this node from counting as silence of the others.
func (c *Coordinator) DiscountPause(later func(clock.Instant) clock.Instant) {
	c.since, c.previousHeard = later(c.since), later(c.previousHeard)
	for _, p := range c.Peers {
		p.silentSince = later(p.silentSince)
	}
}

func aboutGroup(g string) string { return "group " + g }

func aboutNode(n string) string { return "node " + n }

// pending reports whether a proposal about the subject is not committed yet.
func (c *Coordinator) pending(subject string) bool {
	_, ok := c.proposed[subject]
	return ok
}

// proposeOnce proposes a record, unless one about the same subject is pending. raft loses a
// proposal only together with the leadership.
func (c *Coordinator) proposeOnce(subject string, r state.Record) {
	c.PendingTimers++
	if c.pending(subject) || !c.Admission.successorKnows() || c.LogUnwritable() != "" {
		return // a proposal that waits for a disk may be wrong by the time it commits
	}
	if c.batch != nil && r.Batchable() {
		c.batch = append(c.batch, &r)
		c.proposed.Set(subject, c.Now)
		return
	}
	if c.flush(); c.consensus.Propose(r) {
		c.proposed.Set(subject, c.Now)
	}
}

// together makes one entry, and so one write and one message, of the proposals about groups that decide makes.
func (c *Coordinator) together(decide func()) {
	c.batch = []*state.Record{}
	decide()
	c.flush()
	c.batch = nil
}

// flush hands the collected proposals to the log. raft refuses them only if this node no longer leads.
func (c *Coordinator) flush() {
	for part := range slices.Chunk(c.batch, maxBatch) {
		if len(part) == 1 {
			c.consensus.Propose(*part[0])
		} else {
			c.consensus.Propose(state.Record{Kind: state.RecordBatch, Parts: part})
		}
	}
	c.batch = c.batch[:0]
}

// maxBatch limits the records of an entry, so that it fits into a message of maxAppend bytes.
const maxBatch = 2000

// RecordApplied clears the pending proposal of a committed record, and updates the peers.
//
//nolint:gocyclo // one case for each kind of record
func (c *Coordinator) RecordApplied(rec *state.Record, ok bool) {
	switch rec.Kind {
	case state.RecordGrant, state.RecordRelease, state.RecordTrim, state.RecordAmend, state.RecordForget, state.RecordFound, state.RecordUnadopted, state.RecordRegained, state.RecordDetach:
		delete(c.proposed, aboutGroup(rec.Group))
		c.Placer.ownerChanged(rec.Group)
		if rec.Kind == state.RecordGrant && ok {
			c.Placer.granted(rec.Group)
		}
	case state.RecordInterrupt:
		delete(c.proposed, aboutDependents(rec.Group))
	case state.RecordStopped:
		delete(c.proposed, aboutStopped(rec.Group, rec.Node))
	case state.RecordIn, state.RecordOut:
		delete(c.proposed, aboutNode(rec.Node))
		if p := c.Peers[rec.Node]; p != nil {
			p.Rejoining = false
			if rec.Kind == state.RecordIn {
				p.out, p.survivedFencing, p.joinIndex = false, false, c.Log.Applied
			}
			if rec.Kind == state.RecordOut && ok && p.Leaving {
				p.out = true // its next daemon is a new peer
			}
		}
		for _, a := range rec.Kept {
			delete(c.proposed, aboutGroup(a.Group))
		}
	case state.RecordFence, state.RecordCancelFence, state.RecordArmed, state.RecordThawed, state.RecordRemove, state.RecordDemoted:
		delete(c.proposed, aboutNode(rec.Node))
	case state.RecordFenced:
		delete(c.proposed, aboutNode(rec.Node))
		c.markOut(rec.Node)
	case state.RecordTiming:
		delete(c.proposed, aboutTiming)
		c.LeaderLease.BeatNow() // the interval may be shorter now
	case state.RecordActivate:
		delete(c.proposed, aboutConfig)
	case state.RecordFailure, state.RecordExpire:
		delete(c.proposed, aboutFailure(rec))
	case state.RecordSynchronous:
		delete(c.proposed, aboutDatabase(rec.Group))
	case state.RecordNewest:
		delete(c.proposed, aboutNewest(rec.Group, rec.Resource))
	case state.RecordOrder:
		delete(c.proposed, "order "+rec.Order.ID)
		c.Draft.Urgent = true
		switch rec.Order.Verb {
		case api.OrderNewest:
			delete(c.proposed, aboutNewest(rec.Order.Group, rec.Order.Resource))
		case api.OrderConfirm, api.OrderForget, api.OrderReplace:
			c.markOut(rec.Order.Node)
		}
	}
}
