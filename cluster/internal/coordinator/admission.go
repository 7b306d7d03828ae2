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
	demotionIndex uint64             // index of the entry that made this node a learner, or 0

	coldStarted   []string // nodes admitted in this term with nothing running; see decideOutage
	outageDecided bool
	wasStopped    bool // an operator had stopped the whole cluster when this term began
}

// welcome is a raft id given to one start of a node's daemon.
type welcome struct {
	id    uint64
	runID string
	sent  clock.Instant
}

// decideNode proposes the next change to a node's membership: a join, a leave, or a promotion to voter.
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
			c.InvalidateLazily()
		}
	}
	if !p.hasAnswered() || c.isSilent(n.Name) {
		return
	}
	if ad.mustJoinAfterSoleVoter(n.Name, p) {
		return
	}
	c.decidePausable(n.Name, p)
	ad.decideMembership(n.Name, &ns, p)

	spec, _ := c.consensus.Config().Node(n.Name)
	shouldVote := spec.Votes > 0 && !p.Leaving
	joinedAsLearner := ns.RaftID != 0 && !s.IsVoter(ns.RaftID) && ns.HasJoined(p.boot, p.runID)
	if shouldVote && joinedAsLearner {
		ad.promoteLearner(n.Name, ns.RaftID)
	}
}

// mustJoinAfterSoleVoter reports whether a node has to wait for the join of this coordinator, which has booted alone.
// The node's record that it has written alone is merged only while the node is awaited, and that wait begins with the
// coordinator's join. A group that still runs on the node needs no such record, because the node keeps the group.
func (ad *admission) mustJoinAfterSoleVoter(node string, p *peer) bool {
	c := ad.coordinator
	if node == c.Self || !c.consensus.BootedAlone() {
		return false
	}
	return slices.ContainsFunc(p.FormerStorage, func(st state.Storage) bool {
		g, _ := c.log.State.UserOf(st.StorageID)
		return g != nil && st.Newest.Holder.Is(node) && c.peers.report(node, g.Spec.Name).State != api.GroupRunning
	})
}

// decideMembership brings the log up to date with the answers of a node.
func (ad *admission) decideMembership(node string, ns *state.Node, p *peer) {
	c := ad.coordinator
	// A sole voter that has booted alone waits for the other nodes, and only a join record ends that wait. So an
	// awaited node joins again even if the log already lists the node as joined.
	endsWait := node != c.Self && len(c.log.State.ConfirmedByJoin(node)) > 0
	switch {
	case p.Leaving && !c.isReplaced(node):
		ad.decideLeave(node, ns, p)
	case p.out && !p.survivedFencing && ns.FencedBoot == p.boot:
		// The node's newest answer predates the fencing, and is ignored.
	case ns.FencedBoot != "" && ns.FencedBoot == p.boot && (!p.Probed || p.hasGroup(isNotStopped)):
	// The node was recorded as fenced but is still up, and must stop all groups before joining again.
	case ns.HasJoined(p.boot, p.runID) && !p.Rejoining && !endsWait:
		ad.decideThaw(node, ns, p)
		ad.decideMark(node, ns, p)
		if p.Probed && p.Watchdog != ns.Watchdog {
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

// proposeJoin proposes the record that admits a node. For a node from another lineage, the record also lists the groups
// that the node keeps.
func (ad *admission) proposeJoin(node string, ns *state.Node, p *peer) {
	c := ad.coordinator
	r := &state.JoinRecord{
		Node: node, Boot: p.boot, RunID: p.runID, Watchdog: p.Watchdog,
		Reason: node + " has joined", AbandonedLineage: p.AbandonedLineage, Former: p.FormerStorage,
		Dropped: c.log.State.LostRequests(p.Dropped),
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
	case ns.Joined && ns.Boot == p.boot && ns.RunID != p.runID:
		r.Reason = node + ": havend was restarted"
	}
	if c.isProposed(aboutNode(node)) {
		return
	}

	if discarded, ok := r.Discarded(); ok {
		c.proposeOnce(discarded) // first, because the node forgets its lost requests when it has joined
	}
	ad.findRestore(r, p)
	c.proposeOnce(r)
	ad.noteColdStart(node, ns, p)
	if p.Rejoining {
		for _, newest := range join.NewestCopies(r.Kept) {
			c.proposeOnce(newest)
		}
	}
	for _, a := range r.Kept {
		if c.isProposed(aboutNode(node)) {
			c.proposed.Set(aboutGroup(a.Group), c.Now)
		}
	}
}

// promoteLearner makes a learner a voter, once the learner has stored the whole log and no proposal is pending.
func (ad *admission) promoteLearner(node string, id uint64) {
	c := ad.coordinator
	if ad.waitForVoterChange() || len(c.proposed) > 0 {
		return
	}
	if c.log.Match(id) == c.log.Last() {
		ad.proposeVoters(consensus.ToVoter, id, node)
	}
}

// decideLeave records that a node has shut down, once the node runs no group. Leaves go through the log so that two
// nodes cannot each hand their groups to the other. If only two nodes vote, the leaving node first gives up its vote,
// so that the remaining node keeps quorum. That step is skipped if the remaining voter is a witness.
func (ad *admission) decideLeave(node string, ns *state.Node, p *peer) {
	c := ad.coordinator
	s := c.log.State
	if p.leavingSince.IsZero() {
		p.leavingSince = c.Now
	}
	if !ad.runsNothing(node) || p.isDraining() || ad.waitForVoterChange() {
		return
	}
	if c.VoteNeeded(node) {
		return
	}
	if s.IsVoter(ns.RaftID) && len(s.Voters) == 2 && c.consensus.HasOtherNodeVoter(node) {
		ad.proposeVoters(consensus.ToLearner, ns.RaftID, node)
		return
	}
	if ns.Joined && c.hasProbedForLeave(node) {
		c.proposeOnce(&state.LeaveRecord{
			Node: node, Boot: ns.Boot, RunID: ns.RunID, Thaw: ns.ThawIndex,
			Reason: node + " shut down cleanly",
		})
	}
}

// VoteNeeded reports whether a leaving voter must stay for now, because the cluster would lose a quorum that is still
// needed. Quorum is needed in two cases:
//
//   - Another leaving node is still stopping groups, and has a watchdog or owns a prerequisite. Without quorum, a slow
//     stop would end in a watchdog reset, and nobody could tell that node when to stop the prerequisite.
//   - A group is about to start on a node that stays. A node may keep a group without quorum, but cannot start one.
//
// The timeouts of the stops and starts limit the wait.
func (c *Coordinator) VoteNeeded(node string) bool {
	s := c.log.State
	if len(s.Voters) == 2 || !s.IsVoter(s.Node(node).RaftID) {
		return false // with two voters, decideLeave takes the leaving node's vote instead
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

// isAboutToRun reports whether a group is not running yet, has a node to run on, and is not overdue. The time limit
// counts from since, the beginning of a shutdown. The limit covers the moves of the group and of its prerequisites, and
// the stops of the dependents that each of these moves waits for.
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

// mayAppendEntries reports whether the coordinator may append entries to the log. A coordinator that gives up its vote
// must not do so until a remaining voter has applied that change. Until then the remaining voter needs this node's vote
// to be elected, and raft does not vote for a candidate with a shorter log.
func (ad *admission) mayAppendEntries() bool {
	c := ad.coordinator
	if ad.demotionIndex == 0 {
		return !c.Leaving || !c.isProposed(aboutVoters) || len(c.log.State.Voters) != 2
	}
	for _, id := range c.log.State.Voters {
		if p := c.peers[c.log.State.NodeByID(id)]; p != nil && p.applied >= ad.demotionIndex {
			return true
		}
	}
	return false
}

// assignRaftID gives a node with an empty store a new raft id, as a learner. The old id cannot be reused, because the
// node has forgotten the votes and acknowledgments given under that id.
func (ad *admission) assignRaftID(node string) {
	c := ad.coordinator
	hello, known := c.consensus.RecentHello(node)
	emptyStore := known && hello.Lineage == ""
	if !emptyStore || ad.waitForVoterChange() {
		return
	}
	s := c.log.State
	ns := s.Node(node)
	if ns.Retired != nil {
		return // the node is being removed
	}
	if ad.mayBeStoringFirstState(&ns, hello) {
		return
	}
	// An assigned id is usable only while no entry has been acknowledged under that id.
	w := ad.welcomed[node]
	assigned := ns.RaftID != 0 && w.id == ns.RaftID && w.runID == hello.RunID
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
		ad.welcomed[node] = welcome{id: s.NextID, runID: hello.RunID}
		ad.proposeVoters(consensus.ToLearner, s.NextID, node)
	}
}

// mayBeStoringFirstState reports whether a founder may have accepted the cluster's first state since it reported an
// empty store. A founder sends no Hello during that write, whereas one that has missed the first state repeats its Hello.
func (ad *admission) mayBeStoringFirstState(ns *state.Node, hello consensus.LastHello) bool {
	c := ad.coordinator
	return c.log.State.IsVoter(ns.RaftID) && !ns.EverJoined && hello.ReceivedBefore(c.lead.ElectedAt)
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
			protocol.Message{Welcome: &protocol.Welcome{RaftID: w.id, Boot: from.Boot, RunID: w.runID}})
	}
}

// isJoinUrgent reports whether groups are waiting for the first answer of a joining node. After a fork, the groups of
// an awaited node cannot start before that answer. If the node was the coordinator of another lineage, groups may run
// on both sides until that answer arrives.
func (ad *admission) isJoinUrgent(node string, from consensus.LastHello) bool {
	c := ad.coordinator
	return c.consensus.HasForked() && c.presenceOf(node) == Awaited || from.Hello.Led
}

// AppliedByPeers reports whether at least one other node is in contact, and all nodes in contact have applied the
// entry. Those nodes will then not mistake this node's exit for a failure.
func (c *Coordinator) AppliedByPeers(index uint64) bool {
	known := false
	for _, n := range c.consensus.OtherNodes() {
		p := c.peers[n]
		if !p.hasAnswered() || c.isSilent(n) {
			continue
		}
		if p.applied < index {
			return false
		}
		known = true
	}
	return known
}

const aboutVoters = "voters"

// waitForVoterChange gives up a change of voters that has timed out, and reports whether a change is still pending.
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
		c.ScheduleHeartbeat() // the answers show which nodes have applied the change
	}
}

// decideThaw records that a node has applied the entry that ended a maintenance or an adoption, or a waiver.
func (ad *admission) decideThaw(node string, ns *state.Node, p *peer) {
	c := ad.coordinator
	index := ns.AwaitedEntry()
	if index == 0 || p.applied < index && node != c.Self {
		return
	}
	if c.stillReportsUnadopted(node, p) {
		return
	}
	c.proposeOnce(&state.ThawedRecord{Node: node, Prev: index})
}

// noteColdStart notes a node that is admitted with a new daemon, and has no group left running.
func (ad *admission) noteColdStart(node string, ns *state.Node, p *peer) {
	runs := p.hasGroup(func(s api.GroupState) bool { return s == api.GroupRunning })
	newCluster := !ns.EverJoined && node == ad.coordinator.Self // a new cluster has had no outage
	if !runs && !p.Rejoining && !newCluster {
		ad.coldStarted = append(ad.coldStarted, node)
	}
}

// decideOutage records an outage of the whole cluster if every present node has joined in this term with no group
// running. The decision is made once per term, after waiting up to deadtime for nodes that have not answered.
//
// No node can record an outage while the whole cluster is down. Owners keep their grants across a reboot, so the log
// would show no interruption either. The first coordinator after the outage therefore adds the record.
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
