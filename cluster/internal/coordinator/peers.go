package coordinator

import (
	"maps"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/consensus"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/internal/clock"
	"haven/problem"
)

// peer is what the coordinator has learned about a node in the current term.
type peer struct {
	protocol.Condition
	boot, runID     string
	count           uint64
	contact         clock.Instant // when the newest answer arrived
	answered        clock.Instant // send time of the newest heartbeat that the node has answered
	promised        clock.Instant // when the first answer to that heartbeat arrived
	missedEcho      bool          // copied from the newest answer
	extensions      uint64        // copied from the newest answer
	extendedBy      clock.Instant // latest time at which the node can have helped to extend a lease; see lastExtension
	silentSince     clock.Instant // start of the node's silence, shifted by pauses of the coordinator
	leavingSince    clock.Instant // when the coordinator first saw the node shutting down
	applied         uint64        // newest entry that the node has applied and stored
	appliedInMemory uint64        // newest entry that the node acts on, whether stored or not
	joinIndex       uint64        // entry that admitted the node
	view            uint64        // newest View that the node has confirmed
	viewSent        clock.Instant
	version         uint64 // version of report
	report          map[string]protocol.GroupReport
	pendingStarts   map[string]*pendingStart        // by group
	checks          map[string]protocol.CheckReport // by name
	problems        []problem.Problem               // only for the status
	out             bool                            // the log says that this daemon has left or been fenced
	survivedFencing bool                            // the node has answered after being fenced
	lateCount       int                             // how often the node has not answered for warntime
	isLate          bool
	wasSilent       bool
	starts          []clock.Instant // the daemon's restarts within the last minute of this boot
	crashLooping    bool            // the daemon keeps restarting
	clockAhead      int64           // offset of the node's wall clock, in milliseconds

	logLag, viewLag lagTracker

	witness         protocol.WitnessProgress // reported only by a witness
	publicStateSent uint64                   // index of the newest public state that was sent to the witness
}

// peerSet has the peers by name.
type peerSet map[string]*peer

// condition returns what a node has last reported about itself, or a zero Condition.
func (peers peerSet) condition(node string) protocol.Condition {
	if p := peers[node]; p != nil {
		return p.Condition
	}
	return protocol.Condition{}
}

// report returns what a node has last reported about a group, or a zero report.
func (peers peerSet) report(node, group string) protocol.GroupReport {
	if p := peers[node]; p != nil {
		return p.report[group]
	}
	return protocol.GroupReport{}
}

// check returns the newest result of a check on a node, if the node has reported one.
func (peers peerSet) check(node, name string) (result protocol.CheckReport, reported bool) {
	if p := peers[node]; p != nil {
		result, reported = p.checks[name]
	}
	return result, reported
}

// hasAnswered reports whether the node has answered in this term. p may be nil.
func (p *peer) hasAnswered() bool { return p != nil && !p.contact.IsZero() }

// HandleAnswer handles an answer to a heartbeat of this term, and sends the echo at once.
func (c *Coordinator) HandleAnswer(m *protocol.Message) {
	a := m.Answer
	if a.Term != c.lead.Term {
		return
	}
	p := c.registerSender(m)
	if p == nil || m.Count <= p.count {
		return // a newer answer has arrived already
	}

	p.count = m.Count
	c.recordContact(p, m)
	if ended := c.log.State.Node(m.From).AbsenceEnded; p.applied < ended && a.Applied >= ended {
		c.Stale = true // see decideOnline
	}
	p.applied = a.Applied
	p.appliedInMemory = max(a.Applied, a.AppliedInMemory)
	c.Stale = c.Stale || c.admission.demotionIndex > 0    // see mayAppendEntries
	c.Stale = c.Stale || c.log.State.PreparingIndex() > 0 // see nodesYetToConfirm
	if p.Differs(&a.Condition) || len(a.Fencings) > 0 || p.witness.Key != a.WitnessProgress.Key {
		c.Invalidate()
	}
	p.Condition = a.Condition
	c.consensus.NoteFollowerDisk(m.From, a.Disk, p.appliedInMemory)
	p.Rejoining = p.Rejoining && p.appliedInMemory >= p.joinIndex // ignored until the node has applied its join record
	c.updateReport(m.From, p, a.Report)
	if ns := c.log.State.Nodes[m.From]; a.Busy && ns != nil && c.log.State.IsVoter(ns.RaftID) {
		c.log.AnsweredBy(ns.RaftID, c.lead.Term)
	}
	if a.Leaderless {
		c.log.Tick() // a daemon that has restarted must not wait a keepalive for the commit index
	}
	c.watchLag(m.From, p, a)

	c.lease.echo(m.From, p, a)
	c.lease.echoLocally()
	c.handleViewAck(m.From, p, a)
	p.witness = a.WitnessProgress
	if c.consensus.IsWitness(m.From) {
		c.sendPublicState(m.From, p)
	}
}

// registerSender finds or creates the peer that sent m; each start of a daemon is a new peer. The result is nil for a late
// message of a previous daemon.
func (c *Coordinator) registerSender(m *protocol.Message) *peer {
	p := c.peers[m.From]
	sameBoot := p != nil && p.boot == m.Boot
	if sameBoot && p.runID == m.RunID {
		return p
	}
	if sameBoot && consensus.StartedBefore(m.RunID, p.runID) && !p.lastAnsweredBefore(m.Answer) {
		return nil
	}

	fresh := &peer{boot: m.Boot, runID: m.RunID, report: map[string]protocol.GroupReport{}}
	if p != nil {
		fresh.silentSince = p.silentSince // the first heartbeat that a new daemon answers may be a replayed one
	}
	if sameBoot {
		past := func(t clock.Instant) bool { return c.Now.Longest(t) > time.Minute }
		fresh.starts = append(slices.DeleteFunc(p.starts, past), c.Now)
		fresh.crashLooping = p.crashLooping
	}
	c.peers[m.From] = fresh
	c.Invalidate()
	return fresh
}

// lastAnsweredBefore reports whether the peer's last answer arrived before the heartbeat that a answers was sent. If
// so, a cannot come from a previous daemon. The sender only seems older, because its clock was reverted along with a
// memory snapshot.
func (p *peer) lastAnsweredBefore(a *protocol.Answer) bool {
	return max(a.Heartbeat.Boot, a.NoMajority.Boot) > p.contact.Boot
}

// recordContact records an answer as a heartbeat of its sender.
func (c *Coordinator) recordContact(p *peer, m *protocol.Message) {
	a := m.Answer
	if !p.hasAnswered() || a.Extensions != p.extensions {
		p.extensions = a.Extensions
		p.extendedBy = c.Now
	}
	if !c.lease.hears(m.From) && c.logUnwritable() != "" {
		c.Invalidate() // the node may complete a majority that can write, for which Decide has been waiting
	}
	p.contact = c.Now
	p.missedEcho = a.MissedEcho
	p.isLate = false
	c.compareClocks(p, a)
	if c.lead.NoMajority && !c.lead.Resigned && !c.lease.hearsNoMajority() {
		// A majority answers again. Send a heartbeat at once, because only the answers to a new heartbeat renew leases.
		c.consensus.SetNoMajority(false)
		c.SendHeartbeats()
		c.Invalidate()
	}

	ns := c.log.State.Nodes[m.From]
	fenced := ns != nil && !ns.Joined && ns.FencedBoot == m.Boot
	if fenced && p.out && !p.survivedFencing {
		p.survivedFencing = true
		c.Note(api.LevelError, api.NoticeFencing, "", "",
			"%s was reported as fenced but is still responding: check its fence devices", m.From)
		c.Invalidate()
	}

	if a.Heartbeat.Boot > p.answered.Boot {
		c.Stale = c.Stale || !c.lease.promiseHolds(p.answered) // see lastExtension
		p.answered = a.Heartbeat
		p.promised = c.Now
		c.Stale = c.Stale || len(c.losingReplicas) > 0 // see ownerReceives
	}
	for _, heard := range []clock.Instant{a.Heartbeat, a.NoMajority} {
		if heard.Boot > p.silentSince.Boot {
			p.silentSince = heard
		}
	}
	if p.wasSilent && !c.isSilent(m.From) {
		p.wasSilent = false
		c.NotePeer(api.LevelInfo, api.NoticeReturned, m.From, "%s is reachable again", m.From)
		c.Invalidate()
	}
}

// clockTolerance is the largest difference between two nodes' clocks that the status does not show.
const clockTolerance = 5 * time.Second

// compareClocks records the offset of a node's wall clock, for the status only. Slow answers are ignored.
func (c *Coordinator) compareClocks(p *peer, a *protocol.Answer) {
	ahead := a.Sent.Wall - c.Now.Wall
	if max(ahead, -ahead) <= clockTolerance.Milliseconds() {
		ahead = 0
	}
	change := max(ahead-p.clockAhead, p.clockAhead-ahead)
	if c.Now.Longest(a.Heartbeat) < time.Second && change > clockTolerance.Milliseconds()/2 {
		p.clockAhead = ahead
		c.Invalidate()
	}
}

// LocalReportChanged fetches the changes to the report of the coordinator's own node.
func (c *Coordinator) LocalReportChanged() {
	p := c.peers[c.Self]
	c.updateReport(c.Self, p, c.local.ReportSince(p.version))
}

// updateReport updates a node's report.
func (c *Coordinator) updateReport(node string, p *peer, rep protocol.Report) {
	// An incremental report is usable only if this coordinator has the base version. Otherwise a group that has started
	// in between would count as stopped. The echo tells the node which base to use.
	if rep.Version <= p.version || rep.Base > p.version {
		return
	}
	c.placer.updateChecks(node, p, rep.Checks)
	if !slices.Equal(p.problems, rep.Problems) {
		p.problems = rep.Problems
		c.Invalidate() // the failover prediction of each group cites these problems
	}
	p.version = rep.Version
	var newStart bool
	var owners []string // whose starts this report may let pass the gate
	for i := range rep.Groups {
		r := &rep.Groups[i]
		was, known := p.report[r.Group]
		if known && protocol.SameReport(&was, r) {
			continue
		}
		p.report[r.Group] = *r
		g := c.log.State.Groups[r.Group]
		if known && g != nil {
			c.announceAfterStop(g, node, was.State, r.State)
		}
		newStart = c.trackStart(p, r) || newStart
		if g != nil && c.awaitsPermit(g) && !slices.Contains(owners, g.Owner) {
			owners = append(owners, g.Owner)
		}
		c.InvalidateGroup(r.Group)
	}
	if rep.Base == 0 && len(rep.Groups) < len(p.report) {
		clear(p.report)
		for _, r := range rep.Groups {
			p.report[r.Group] = r
		}
		maps.DeleteFunc(p.pendingStarts, func(name string, _ *pendingStart) bool { return p.report[name].Start == "" })
		c.Invalidate()
	}
	if newStart {
		c.requestProbes()
	}
	c.promptOwners(owners)
	c.Changed = true
	c.Stale = true
}

// announceAfterStop has the owner announce a group's addresses again if the group has just stopped on another node,
// because ARP caches may still point to that node.
func (c *Coordinator) announceAfterStop(g *state.Group, node string, before, now api.GroupState) {
	ownedElsewhere := g.Owner != "" && g.Owner != node
	wasFound := before != api.GroupStopped && before != api.GroupUnknown
	if ownedElsewhere && wasFound && now == api.GroupStopped {
		c.lease.announce[g.Spec.Name] = 3 // the next three heartbeats ask the owner to announce its addresses
	}
}

// isDraining reports whether the node keeps the connections of an address that has moved.
func (p *peer) isDraining() bool {
	for _, r := range p.report {
		if len(r.Draining) > 0 {
			return true
		}
	}
	return false
}
