package coordinator

import (
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/consensus"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
	"haven/internal/phrase"
)

// admission decides which nodes have joined the cluster, and which of them vote.
type admission struct {
	coordinator   *Coordinator
	welcomed      map[string]welcome // raft ids given to nodes with empty stores in this term
	demotionIndex uint64             // entry that took this node's vote

	coldStarted   []string // nodes admitted in this term with nothing running; see decideOutage
	outageDecided bool
	wasStopped    bool // the whole cluster was stopped by order when this term began
}

// welcome is a raft id given to one start of a node's daemon.
type welcome struct {
	id    uint64
	start string
	sent  clock.Instant
}

// decideNode admits a node, records that it has left, or promotes it to voter.
func (ad *admission) decideNode(n config.Node) {
	c := ad.coordinator
	s := c.log.State
	ns := s.Node(n.Name)
	p := c.peers[n.Name]
	if n.Name == c.Self {
		before := p.Condition
		p.Condition = c.local.Condition()
		p.contact = c.Now
		if p.Differs(&before) {
			c.Changes.ToAll()
		}
	}
	if !p.hasAnswered() || c.isSilent(n.Name) {
		return
	}
	ad.decideMembership(n.Name, &ns, p)

	spec, configured := c.consensus.Config().Node(n.Name)
	shouldVote := configured && spec.Votes > 0 && !p.Leaving
	joinedAsLearner := ns.RaftID != 0 && !s.IsVoter(ns.RaftID) && ns.HasJoined(p.boot, p.start)
	if shouldVote && joinedAsLearner {
		ad.promoteLearner(n.Name, ns.RaftID)
	}
}

// decideMembership brings the log up to date with the answers of a node.
func (ad *admission) decideMembership(node string, ns *state.Node, p *peer) {
	c := ad.coordinator
	// Only a join ends the wait of a sole voter that has booted. So a member that has joined before does so again.
	endsWait := node != c.Self && len(c.log.State.ConfirmedByJoin(node)) > 0
	switch {
	case p.Leaving && !c.isReplaced(node):
		ad.decideLeave(node, ns, p)
	case p.out && !p.survivedFencing && ns.FencedBoot == p.boot:
		// Its newest answer is from before it was fenced.
	case ns.FencedBoot != "" && ns.FencedBoot == p.boot && (!p.Probed || p.hasGroup(isNotStopped)):
	// It counts as fenced but is still up. It is admitted once it has stopped everything.
	case ns.HasJoined(p.boot, p.start) && !p.Rejoining && !endsWait:
		thawing := ad.decideThaw(node, ns, p)
		if !thawing && p.Probed && p.Watchdog != ns.Watchdog {
			ad.proposeWatchdog(node, p)
		}
	case p.Probed:
		ad.proposeJoin(node, ns, p)
	}
}

// proposeWatchdog records the watchdog timeout that a node has reported.
func (ad *admission) proposeWatchdog(node string, p *peer) {
	reason := ""
	if p.Watchdog > 0 {
		reason = fmt.Sprintf("%s has armed its watchdog (%v)", node, p.Watchdog)
	}
	ad.coordinator.proposeOnce(&state.WatchdogArmedRecord{
		Node: node, Boot: p.boot, Watchdog: p.Watchdog,
		Reason: reason,
	})
}

// proposeJoin proposes the record that admits a node, with its groups if it comes from
// another lineage.
func (ad *admission) proposeJoin(node string, ns *state.Node, p *peer) {
	c := ad.coordinator
	r := &state.JoinRecord{
		Node: node, Boot: p.boot, Start: p.start, Watchdog: p.Watchdog,
		Reason: node + " has joined", Dropped: p.Dropped, AbandonedLineage: p.AbandonedLineage, Former: p.FormerDatabases,
	}
	join := c.joinOf(node, p)
	r.Hardware = p.Hardware
	r.BootedAlone = node == c.Self && c.consensus.BootedAlone()
	r.Blocks = c.replacedBlocks(node, ns)
	switch {
	case p.Rejoining:
		r.Reason = node + " has rejoined after a partition"
		r.Kept = join.KeptGroups()
		r.Blocks = append(r.Blocks, blocksOf(node, p)...)
		r.RanTwice = c.groupsThatRanTwice(node, p)
	case ns.Joined && ns.Boot == p.boot && ns.Start != p.start:
		r.Reason = node + ": havend was restarted"
	}
	if c.pending(aboutNode(node)) {
		return
	}

	c.proposeOnce(r)
	ad.noteColdStart(node, ns, p)
	if p.Rejoining {
		for _, newest := range join.NewestCopies(r.Kept) {
			c.proposeOnce(newest)
		}
	}
	for _, a := range r.Kept {
		if c.pending(aboutNode(node)) {
			c.proposed.Set(aboutGroup(a.Group), c.Now)
		}
	}
}

// promoteLearner makes a learner a voter, once it has stored the whole log and no proposal is
// pending.
func (ad *admission) promoteLearner(node string, id uint64) {
	c := ad.coordinator
	if ad.waitForVoterChange() || len(c.proposed) > 0 {
		return
	}
	if c.log.Match(id) == c.log.Last() {
		ad.proposeVoters(consensus.ToVoter, id, node)
	}
}

// decideLeave records that a leaving node has left, once it runs nothing. That is a log
// entry, so two nodes cannot each leave the groups to the other. One of two voters gives up
// its vote first, so that the other keeps quorum, unless that is a witness.
func (ad *admission) decideLeave(node string, ns *state.Node, p *peer) {
	c := ad.coordinator
	s := c.log.State
	if p.leavingSince.IsZero() {
		p.leavingSince = c.Now
	}
	if !ad.runsNothing(node) || ad.waitForVoterChange() {
		return
	}
	if c.VoteNeeded(node) {
		return
	}
	if s.IsVoter(ns.RaftID) && len(s.Voters) == 2 && c.consensus.HasOtherNodeVoter(node) {
		ad.proposeVoters(consensus.ToLearner, ns.RaftID, node)
		return
	}
	if ns.Joined {
		c.proposeOnce(&state.LeaveRecord{Node: node, Boot: ns.Boot, Start: ns.Start, Reason: node + " shut down cleanly"})
	}
}

// VoteNeeded reports whether a leaving voter must stay, because it would take the quorum with it too early:
//
//   - Another node is leaving too, has a watchdog, and is still stopping its groups. Without quorum it would lose its
//     lease, and a slow stop would end with a reset. Or it has yet to be told when to stop a prerequisite.
//   - A group is about to run on a node that stays. That node can keep it without quorum, but cannot start it.
//
// The timeouts of the stops and starts limit the wait.
func (c *Coordinator) VoteNeeded(node string) bool {
	s := c.log.State
	if len(s.Voters) == 2 || !s.IsVoter(s.Node(node).RaftID) {
		return false // one of two gives up its vote
	}
	needed, staying := false, 0
	for _, n := range c.consensus.NodeNames() {
		needsQuorum := s.Node(n).Watchdog > 0 || s.OwnsPrerequisite(n)
		stops := n != node && c.IsLeaving(n) && needsQuorum && c.peers[n].hasGroup(isActive)
		needed = needed || stops
		if s.IsVoter(s.Node(n).RaftID) && (stops || c.presenceOf(n) == Present) {
			staying++
		}
	}
	if staying > len(s.Voters)/2 {
		return false
	}
	awaited := func(g *state.Group) bool { return c.admission.isAboutToRun(g, c.peers[node].leavingSince) }
	return needed || len(s.Voters) > 2 && slices.ContainsFunc(s.OrderedGroups(), awaited)
}

// isAboutToRun reports whether a group is down but has a node to run on, and its timeouts have not passed since a
// shutdown began. It may have to wait for its prerequisites to move, and those for their other dependents to stop.
func (ad *admission) isAboutToRun(g *state.Group, since clock.Instant) bool {
	c := ad.coordinator
	s := c.log.State
	if len(g.Blocks) > 0 || s.Frozen(g) || c.ownersReport(g).State == api.GroupRunning {
		return false
	}

	var timeout, allowance time.Duration
	stopTimes := map[*state.Group]time.Duration{}
	for _, moved := range append(config.Reachable(s.Prerequisites, g), g) {
		hooks := state.HooksTimeout(&moved.Spec.Hooks)
		timeout += s.DependentsStopTime(moved, 0, stopTimes)
		timeout += moved.Spec.StopBudget() + hooks
		timeout += moved.Spec.StartBudget() + hooks
		if moved.Spec.MayOverrun() {
			allowance = config.OverrunAllowance
		}
	}
	overdue := !since.IsZero() && c.SurelyElapsed(since, timeout+allowance)
	return !overdue && c.placer.place(g).Node != ""
}

// hasGroup reports whether the node has reported a group in a state that matches.
func (p *peer) hasGroup(matches func(api.GroupState) bool) bool {
	for _, r := range p.report {
		if matches(r.State) {
			return true
		}
	}
	return false
}

func isNotStopped(s api.GroupState) bool { return s != api.GroupStopped }

func isActive(s api.GroupState) bool {
	return s == api.GroupStarting || s == api.GroupRunning || s == api.GroupStopping
}

// mayAppendEntries reports whether a coordinator that gives up its vote may append entries. A
// remaining voter must have applied that change first. Otherwise that voter still needs this
// node's vote, which raft refuses to a shorter log.
func (ad *admission) mayAppendEntries() bool {
	c := ad.coordinator
	if ad.demotionIndex == 0 {
		return !c.Leaving || !c.pending(aboutVoters) || len(c.log.State.Voters) != 2
	}
	for _, id := range c.log.State.Voters {
		if p := c.peers[c.log.State.NodeByID(id)]; p != nil && p.applied >= ad.demotionIndex {
			return true
		}
	}
	return false
}

// assignRaftID gives a node with an empty store a new raft id, as a learner. Its old id
// cannot be reused, because the promises made under it are lost.
func (ad *admission) assignRaftID(node string) {
	c := ad.coordinator
	hello, known := c.consensus.RecentHello(node)
	emptyStore := known && hello.Lineage == ""
	if !c.lead.Active || c.lead.Resigned || !emptyStore || ad.waitForVoterChange() {
		return
	}
	s := c.log.State
	ns := s.Node(node)
	if ns.Retired != nil {
		return // it is being removed
	}
	// The id is usable only if nothing has been acknowledged under it.
	w := ad.welcomed[node]
	assigned := ns.RaftID != 0 && w.id == ns.RaftID && w.start == hello.Start
	if assigned && c.log.Match(ns.RaftID) == 0 {
		ad.sendWelcome(node, w, hello)
		return
	}
	if s.IsVoter(ns.RaftID) && len(s.Voters) == 1 {
		return // the last voter cannot be removed
	}
	if ns.RaftID != 0 {
		ad.proposeVoters(consensus.ToRemoved, ns.RaftID, node)
	} else {
		ad.welcomed[node] = welcome{id: s.NextID, start: hello.Start}
		ad.proposeVoters(consensus.ToLearner, s.NextID, node)
	}
}

// sendWelcome sends a node its new raft id, at most twice per keepalive.
func (ad *admission) sendWelcome(node string, w welcome, from consensus.LastHello) {
	c := ad.coordinator
	if w.sent.IsZero() && ad.isJoinUrgent(node, from) {
		c.ScheduleHeartbeat()
		c.WakeIn(0)
	}
	if w.sent.IsZero() || c.SurelyElapsed(w.sent, c.consensus.Keepalive()/2) {
		w.sent = c.Now
		ad.welcomed[node] = w
		c.consensus.Send(node,
			protocol.Message{Welcome: &protocol.Welcome{RaftID: w.id, Boot: from.Boot, Start: w.start}})
	}
}

// isJoinUrgent reports whether the first answer of a joining node is urgent. The groups of a silent node
// cannot start before it, and those that run on both sides of a partition cannot stop.
func (ad *admission) isJoinUrgent(node string, from consensus.LastHello) bool {
	c := ad.coordinator
	return c.consensus.HasForked() && c.presenceOf(node) == Awaited || from.Hello.Led
}

// AppliedByPeers reports whether other nodes are in contact, and all of them have applied the
// entry. They will then not mistake this node's exit for a failure.
func (c *Coordinator) AppliedByPeers(index uint64) bool {
	known := false
	for _, n := range c.consensus.OtherNodes() {
		p := c.peers[n]
		if !p.hasAnswered() || c.isSilent(n) {
			continue
		}
		if p.applied < index {
			c.WakeIn(c.consensus.Keepalive() / 4)
			return false
		}
		known = true
	}
	return known
}

const aboutVoters = "voters"

// waitForVoterChange reports whether a change of voters is pending, and gives up a change that has timed out.
// Raft silently drops a change that comes too early in its term.
func (ad *admission) waitForVoterChange() bool {
	c := ad.coordinator
	since, ok := c.proposed[aboutVoters]
	if ok && c.SurelyElapsed(since, 2*c.consensus.Keepalive()) {
		delete(c.proposed, aboutVoters)
		return false
	}
	return ok
}

// proposeVoters proposes a new role for a raft id.
func (ad *admission) proposeVoters(to consensus.RoleChange, id uint64, node string) {
	c := ad.coordinator
	if c.consensus.ProposeChange(to, id, node) {
		c.proposed.Set(aboutVoters, c.Now)
	}
}

// VotersChanged is called for each committed change of voters.
func (c *Coordinator) VotersChanged() {
	ad := &c.admission
	delete(c.proposed, aboutVoters)
	c.lease.votersChanged = c.Now
	ad.demotionIndex = 0
	if !c.log.State.IsVoter(c.log.ID) {
		ad.demotionIndex = c.log.Applied
		c.ScheduleHeartbeat() // the answers to a heartbeat show which nodes have applied it
	}
}

// decideThaw records that a node has applied the entry of its ThawIndex. It reports whether such a
// record is due.
func (ad *admission) decideThaw(node string, ns *state.Node, p *peer) bool {
	c := ad.coordinator
	index := ns.ThawIndex
	if index == 0 || p.applied < index && node != c.Self {
		return false
	}
	if c.stillReportsUnadopted(node, p) {
		return false
	}
	c.proposeOnce(&state.ThawedRecord{Node: node, Prev: index})
	return true
}

// noteColdStart notes a node that is admitted with a new daemon, and has no group left running.
func (ad *admission) noteColdStart(node string, ns *state.Node, p *peer) {
	runs := p.hasGroup(func(s api.GroupState) bool { return s == api.GroupRunning })
	newCluster := !ns.EverJoined && node == ad.coordinator.Self // it has not been down
	if !runs && !p.Rejoining && !newCluster {
		ad.coldStarted = append(ad.coldStarted, node)
	}
}

// decideOutage records an outage of the whole cluster if every node that answers this coordinator
// has joined afresh. It decides once in a term, and waits deadtime for nodes that have not answered.
//
// While the whole cluster is down, no node can record that. Owners keep their grants over a
// reboot, so the log would show no break either. The first coordinator afterwards adds it.
func (ad *admission) decideOutage() {
	c := ad.coordinator
	if ad.outageDecided {
		return
	}
	ad.wasStopped = ad.wasStopped || c.log.State.Stop != nil // the last node's admission ends the stop
	var present []string
	waits := false
	for _, n := range c.consensus.NodeNames() {
		switch p := c.presenceOf(n); {
		case p == Present && !slices.Contains(ad.coldStarted, n):
			ad.outageDecided = true
			return
		case p == Present:
			present = append(present, n)
		case p == Awaited:
			waits = true
		}
	}
	if !slices.Contains(present, c.Self) || waits && !c.SurelyElapsed(c.lead.ElectedAt, c.consensus.Deadtime()) {
		return
	}
	ad.outageDecided = true

	since := c.Options.LastAlive
	for _, n := range c.log.State.History {
		if n.Timestamp < c.Started.Wall {
			since = max(since, n.Timestamp)
		}
	}
	r := &state.OutageRecord{Reason: "the whole cluster was down", Planned: ad.wasStopped}
	if since > 0 && since < c.lead.ElectedAt.Wall { // a clock may be wrong after a boot
		r.Since = since
		r.Reason += " for up to " + phrase.Duration(time.Duration(c.lead.ElectedAt.Wall-since)*time.Millisecond)
	}
	r.Reason += fmt.Sprintf(": havend restarted on %s and found no group running", phrase.And(present))
	c.consensus.Propose(r)
}
