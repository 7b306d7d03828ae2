package coordinator

import (
	"haven/cluster/internal/consensus"
	"haven/cluster/internal/state"
	"haven/cluster/internal/step"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// LocalNode is the node on which the coordinator runs. The coordinator treats this node like any other, except that
// calls take the place of messages.
type LocalNode interface {
	// Condition returns what the node would say in an answer to a heartbeat.
	Condition() protocol.Condition
	// ReportSince returns the changes to the node's report after version base. A base of 0 asks for the whole report.
	ReportSince(base uint64) protocol.Report
	// Contacted delivers an echo of the given send time. index confirms the node's permissions.
	Contacted(sent clock.Instant, index func(protocol.Permission) (uint64, bool))
	// HandleProbeRequest delivers a request to probe groups that other nodes are starting.
	HandleProbeRequest(*protocol.ProbeRequest)
	// SurvivedFencing reports whether the log says that this boot of the node has been fenced.
	SurvivedFencing() bool
}

// Coordinator decides what runs where. A Coordinator is created when this node wins an election, and dropped when the
// leadership ends. No reports are inherited from earlier terms: each new coordinator asks the nodes what is running.
type Coordinator struct {
	*step.Context
	lead      *consensus.Leadership
	consensus *consensus.Member
	log       *consensus.Log // the log in which this coordinator was elected
	local     LocalNode
	views     ViewSource
	predictor Predictor

	since          clock.Instant // time of the election, shifted by pauses
	previousLeader string        // the leader whose silence caused the election
	testIndex      uint64        // entry that tests which nodes can write while this node cannot
	commitLag      lagTracker
	peers          peerSet
	seen           map[string]standing // as of the last UpdatePresence
	assumption

	agenda         agenda
	batch          []state.Record   // proposals that flush has yet to hand to the log
	proposed       step.Stopwatches // pending proposals, at most one per subject
	returned       step.Stopwatches // by node: the node is present
	released       step.Stopwatches // by group: since the running group was released
	losingReplicas step.Stopwatches // by group: since the heartbeat that tests a primary without replicas; see ownerReceives
	dryRuns        step.Stopwatches // by request ID: since a dry run arrived; see pollNodes
	restarts       step.Stopwatches // by node: since its daemon has announced a restart
	timedMoves     step.Laps        // by group: since the latest timed move began
	stalledMoves   step.Stopwatches // by group: since the target replica of a move stopped applying writes

	stopping step.Memo[bool]        // by group; see aboutToStop
	hangs    map[string]pendingHang // by group; see decideHungStorage
	power    map[string]*powerQuery // by node; see watchPower

	// Each of these parts keeps its own state.
	lease     leaderLease
	timing    heartbeatTiming
	admission admission
	placer    placer
	fencer    fencer
}

// New returns the coordinator for the term that member has just won.
func New(member *consensus.Member, local LocalNode, views ViewSource, predictor Predictor) *Coordinator {
	c := &Coordinator{
		Context: member.Context, lead: member.Lead, consensus: member, log: member.Log, local: local, views: views,
		predictor: predictor, since: member.Now, previousLeader: member.PreviousLeader(), peers: peerSet{},
		seen: map[string]standing{}, hangs: map[string]pendingHang{}, power: map[string]*powerQuery{},
	}
	c.lease = leaderLease{coordinator: c, next: member.Now, announce: map[string]int{}}
	c.timing = newHeartbeatTiming(c)
	c.admission = admission{coordinator: c, welcomed: map[string]welcome{}}
	c.placer = placer{
		coordinator: c, grantTimes: map[string][]clock.Instant{}, retries: map[string]*retryState{},
		samplings: map[string]sampling{},
	}
	c.fencer = fencer{coordinator: c}
	c.peers[c.Self] = &peer{boot: c.Options.Boot, runID: c.Options.RunID, report: map[string]protocol.GroupReport{}}
	c.LocalReportChanged()
	return c
}

// DiscountPause keeps a pause of this node from counting as silence of the others.
func (c *Coordinator) DiscountPause(later func(clock.Instant) clock.Instant) {
	c.since = later(c.since)
	for _, p := range c.peers {
		p.silentSince = later(p.silentSince)
	}
}
