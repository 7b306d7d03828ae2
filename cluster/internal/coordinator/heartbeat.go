package coordinator

import (
	"cmp"
	"slices"
	"time"

	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// leaderLease sends the coordinator's heartbeats, and echoes the answers for as long as no other
// coordinator can have been elected.
type leaderLease struct {
	coordinator   *Coordinator
	next          clock.Instant  // when the next heartbeat is due
	sent          clock.Instant  // when the newest heartbeat was sent to all nodes
	repeated      clock.Instant  // when the newest heartbeat was sent to any node; see repeatHeartbeats
	votersChanged clock.Instant  // when the voters last changed in this term
	unchecked     time.Duration  // sum of the heartbeat intervals since raft's last quorum check
	announce      map[string]int // by group: how many more heartbeats ask the owner to announce the addresses
}

// LastHeartbeat returns when the newest heartbeat was sent.
func (c *Coordinator) LastHeartbeat() clock.Instant { return c.lease.sent }

// ScheduleHeartbeat makes the next heartbeat due.
func (c *Coordinator) ScheduleHeartbeat() { c.lease.next = c.Now }

// Heartbeat sends the heartbeat, once per keepalive.
func (c *Coordinator) Heartbeat() {
	ls := &c.lease
	if c.lead.Resigned && c.Leaving {
		return // the other nodes elect a successor
	}
	c.timing.update()
	if !c.Now.Reached(ls.next) {
		c.WakeIn(max(ls.next.Boot-c.Now.Boot, 0))
		ls.repeatHeartbeats()
		return
	}
	if c.Now.Boot == ls.repeated.Boot {
		c.WakeIn(0) // a second heartbeat with this send time would be dropped as a duplicate
		return
	}

	ls.unchecked += c.timing.interval
	if ls.unchecked >= c.consensus.Deadtime() {
		ls.unchecked = 0
		ls.markVotersActive()
		c.log.CheckQuorum()
	}
	if c.lead.Resigned && c.LeaseExpired() {
		// The promises that a Leave would release have ended, and only a follower can have its lease extended.
		c.log.StopLeading()
	}
	if !c.log.IsLeader() {
		c.consensus.StepDown()
		return
	}
	if slices.ContainsFunc(c.consensus.OtherNodes(), ls.needsRaftHeartbeat) {
		c.log.Tick()
	}

	// Schedule the next heartbeat from now on both clocks. Separate schedules would drift apart, and heartbeats would
	// be alternately early and late.
	wait := c.timing.interval
	if late := c.Now.Boot - ls.next.Boot; late > 0 && late < wait { // a longer delay is not made up for, to avoid a burst
		wait -= late
	}
	ls.next = c.Now.Add(wait)
	c.WakeIn(max(ls.next.Boot-c.Now.Boot, time.Millisecond))

	if c.lead.Resigned {
		// This node is waiting for a successor. Repeat the resignation, because the first message may have been lost,
		// and the successor would otherwise take this node for silent.
		c.consensus.SendLeave()
		return
	}
	c.watchCommit()
	c.SendHeartbeats()
	c.requestProbes()
	ls.repeatHeartbeats()
	if c.testIndex > 0 {
		c.consensus.ResendEntries(c.canWrite) // HandOverIfDiskFails waits until the followers have stored these entries
	}
	// The grants of a failover follow right after the election, and must not queue behind this write. Storing the
	// grants also stores the commit index.
	justElected := c.Now.Longest(c.lead.ActiveAt) < c.timing.interval/2
	if c.lead.Active && !justElected {
		c.consensus.StoreCommitIndex()
	}
}

// needsRaftHeartbeat reports whether raft's own heartbeat may have something to tell a node: the term, the commit
// index, or that entries are missing. A node that is up to date needs no raft heartbeat: the coordinator's heartbeat
// restarts the node's election timer, and the answer counts for raft's quorum check (markVotersActive).
func (ls *leaderLease) needsRaftHeartbeat(node string) bool {
	c := ls.coordinator
	p := c.peers[node]
	if !p.hasAnswered() || p.answered.Boot < ls.sent.Boot {
		return true
	}
	last := c.log.Last()
	return p.appliedInMemory < last || c.log.Match(c.log.State.Node(node).RaftID) < last
}

// SendHeartbeats asks every node for an answer now.
func (c *Coordinator) SendHeartbeats() {
	ls := &c.lease
	ls.sent = c.Now
	announced := ls.takeAnnouncements()
	ls.sendHeartbeats(c.consensus.OtherNodes(), announced)
	for _, g := range announced {
		if g.Owner == c.Self {
			c.Emit(protocol.Announce{Group: g.Spec.Name})
		}
	}
	// The coordinator answers its own heartbeat like any other node.
	ls.echoLocally()
}

// repeatsPerKeepalive is how many heartbeats a node gets per keepalive while its answer or its echo is overdue.
const repeatsPerKeepalive = 8

// repeatHeartbeats keeps packet loss from looking like a failure. At 20 % loss a third of the round trips fail, so
// about once a minute all regular heartbeats within one deadtime would fail. No timer is set while no message is
// overdue.
func (ls *leaderLease) repeatHeartbeats() {
	c := ls.coordinator
	var overdue []string
	for _, n := range c.consensus.Nodes() {
		if n.Name != c.Self && ls.isOverdue(n.Name) {
			overdue = append(overdue, n.Name)
		}
	}
	if len(overdue) == 0 || c.lead.Resigned {
		return
	}
	interval := c.timing.interval / repeatsPerKeepalive
	if c.MaybeElapsed(ls.repeated, interval) {
		ls.sendHeartbeats(overdue, nil)
		c.WakeIn(interval)
	}
}

// isOverdue reports whether a joined node has missed a heartbeat or an echo, and is not silent yet. A node that is
// still heard, such as a daemon that has just restarted, is asked for longer: in a pair, its answer decides whether the
// owner keeps its lease.
func (ls *leaderLease) isOverdue(node string) bool {
	c := ls.coordinator
	last := c.lead.ElectedAt
	missedEcho := false
	if p := c.peers[node]; p != nil && !p.promised.IsZero() {
		last = p.promised
		missedEcho = p.missedEcho
	}
	waited := c.Now.Longest(last)
	if waited <= c.consensus.Overdue() && !missedEcho {
		return false
	}
	limit := c.consensus.LongestDeadtime()
	if c.consensus.Hears(node) {
		limit *= 2
	}
	return waited < limit && c.log.State.Node(node).Joined
}

// sendHeartbeats sends a heartbeat to the given nodes. The owner of each group in announced is asked to announce the
// group's addresses.
func (ls *leaderLease) sendHeartbeats(nodes []string, announced []*state.Group) {
	c := ls.coordinator
	ls.repeated = c.Now
	if noMajority := ls.hearsNoMajority(); noMajority != c.lead.NoMajority {
		c.consensus.SetNoMajority(noMajority)
		c.Invalidate()
	}
	lag := c.lagStatus()
	for _, node := range nodes {
		b := &protocol.Heartbeat{
			Term: c.lead.Term, Sent: c.Now, Applied: c.log.Applied,
			NoMajority: c.lead.NoMajority, Lag: lag, Sample: c.placer.sample,
		}
		if t := c.consensus.HeartbeatTiming(); t != c.log.State.LeaseTiming() {
			b.Timing = t
		}
		if ns := c.log.State.Nodes[node]; ns != nil {
			b.RaftID = ns.RaftID
		}
		for _, g := range announced {
			if g.Owner == node {
				b.Announce = append(b.Announce, g.Spec.Name)
			}
		}
		c.consensus.Send(node, protocol.Message{Heartbeat: b})
	}
}

// takeAnnouncements counts off and returns the groups that their owners must announce with this heartbeat.
func (ls *leaderLease) takeAnnouncements() (groups []*state.Group) {
	if len(ls.announce) == 0 {
		return nil
	}
	for _, g := range ls.coordinator.log.State.OrderedGroups() {
		if left := ls.announce[g.Spec.Name]; left > 0 {
			groups = append(groups, g)
			ls.announce[g.Spec.Name]--
		}
	}
	if len(groups) == 0 {
		clear(ls.announce)
	}
	return groups
}

// heardMajority returns the send time of the newest heartbeat that a majority has answered in
// this term, or zero.
func (ls *leaderLease) heardMajority() clock.Instant {
	c := ls.coordinator
	times := make([]clock.Instant, 0, 8) // stays on the stack; this runs in every Step
	for _, id := range c.log.State.Voters {
		node := c.log.State.NodeByID(id)
		if node == c.Self {
			times = append(times, ls.sent)
		} else if p := c.peers[node]; p != nil {
			times = append(times, p.answered)
		} else {
			times = append(times, clock.Instant{})
		}
	}
	return clock.ReachedByMajority(times)
}

// hearsNoMajority reports whether no majority has answered for two keepalives. A coordinator that can send but not
// receive renews no leases, and so must not delay an election. Until a majority answers again, the heartbeats only ask
// for answers, and raft sends nothing.
func (ls *leaderLease) hearsNoMajority() bool {
	c := ls.coordinator
	return !c.consensus.IsMajority(func(node string) bool { return node == c.Self || ls.hears(node) })
}

// hears reports whether a node has answered within two keepalives, or this coordinator was
// elected that recently.
func (ls *leaderLease) hears(node string) bool {
	c := ls.coordinator
	last := c.lead.ElectedAt
	if p := c.peers[node]; p != nil && p.contact.Boot > last.Boot {
		last = p.contact
	}
	return c.Now.Longest(last) <= 2*c.consensus.Keepalive()+c.consensus.Keepalive()/8
}

// markVotersActive tells raft's quorum check which voters have answered within deadtime. Raft's own heartbeats are
// unsuitable for the check, because they wait for slow disks, are dropped without a majority, and are not repeated
// after a loss.
func (ls *leaderLease) markVotersActive() {
	c := ls.coordinator
	for _, id := range c.log.State.Voters {
		node := c.log.State.NodeByID(id)
		if p := c.peers[node]; node != c.Self && p.hasAnswered() && c.Now.Longest(p.contact) < c.consensus.Deadtime() {
			c.log.AnsweredBy(id, c.lead.Term)
		}
	}
}

// LeaseExpired reports whether another coordinator may have been elected. By answering a heartbeat, a voter promises
// not to vote for a certain time. No election can succeed while the promises of a majority hold. A margin of one
// percent covers clock drift. Every echo is preceded by this check.
func (c *Coordinator) LeaseExpired() bool {
	return !c.lease.promiseHolds(c.lease.heardMajority())
}

// promiseHolds reports whether a voter that has answered the heartbeat sent at heard still refuses to vote. A zero time
// means that the voter has not answered.
func (ls *leaderLease) promiseHolds(heard clock.Instant) bool {
	c := ls.coordinator
	if heard.IsZero() {
		return false
	}
	limit := c.timing.promise
	return c.Now.Longest(heard) <= limit-limit/100
}

// lastExtension returns the latest time at which a node can have extended its lease without a coordinator. An extension
// needs the help of a majority (consensus.leaseExtension), so the result is the time since which a majority of the
// voters is known not to have helped. A voter whose promise has ended may be helping right now.
func (ls *leaderLease) lastExtension() clock.Instant {
	c := ls.coordinator
	times := make([]clock.Instant, 0, 8)
	for _, id := range c.log.State.Voters {
		node := c.log.State.NodeByID(id)
		switch p := c.peers[node]; {
		case node == c.Self:
			times = append(times, c.lead.ElectedAt)
		case p != nil && ls.promiseHolds(p.answered):
			times = append(times, p.extendedBy)
		default:
			times = append(times, c.Now)
		}
	}
	if len(times) == 0 {
		return c.Now
	}
	slices.SortFunc(times, earlierFirst)
	return times[len(times)/2]
}

func earlierFirst(a, b clock.Instant) int { return cmp.Compare(a.Boot, b.Boot) }

// echo renews a node's lease by sending back the send time of the node's answer. The echo also confirms the permissions
// that the node has asked for.
func (ls *leaderLease) echo(node string, p *peer, a *protocol.Answer) {
	c := ls.coordinator
	if c.LeaseExpired() || c.lead.Resigned {
		return
	}
	e := &protocol.Echo{
		Term: c.lead.Term, Boot: p.boot, RunID: p.runID, Sent: a.Sent, Version: p.version,
		Stay: p.Leaving && c.VoteNeeded(node),
	}
	for _, g := range a.Ask {
		if i, ok := ls.permit(g); ok {
			e.Grants = append(e.Grants, protocol.GrantIndex{For: g, Index: i})
		}
	}
	c.consensus.Send(node, protocol.Message{Echo: e})
}

// permit gives a permission if confirm allows that, and records it.
func (ls *leaderLease) permit(p protocol.Permission) (uint64, bool) {
	index, ok := ls.confirm(p)
	if ok {
		ls.coordinator.recordPermit(p.Start)
	}
	return index, ok
}

// confirm returns the index of the entry that permits a start or a fencing. Nothing is confirmed while a newer entry is
// pending: a node must not start a group while the group is being granted to another node, or while the node is being
// recorded as fenced.
func (ls *leaderLease) confirm(p protocol.Permission) (uint64, bool) {
	c := ls.coordinator
	if !c.lead.Active {
		return 0, false // a new coordinator may not know the newest decision yet
	}
	if p.Fence != "" {
		return c.fencer.confirmFencing(p.Fence)
	}
	group := p.Start
	g := c.log.State.Groups[group]
	if g == nil || c.isProposed(aboutGroup(group)) || c.isProposed(aboutNode(g.Owner)) {
		return 0, false
	}
	if c.log.State.IsLeftToOperator(g) || !c.prerequisitesRun(g) {
		return 0, false
	}
	if len(c.log.State.AwaitedAfterBoot(g)) > 0 {
		return 0, false // an owner keeps its grant over a reboot
	}
	if c.log.State.IsGated(g) && !c.passesGate(g, p.StartID) {
		return 0, false
	}
	return g.Index, true
}

// echoLocally is the echo for the coordinator's own node. The local lease and the permissions to start count from the
// newest heartbeat that a majority has answered.
func (ls *leaderLease) echoLocally() {
	c := ls.coordinator
	if c.LeaseExpired() || c.lead.Resigned {
		return
	}
	c.local.Contacted(ls.heardMajority(), ls.permit)
}
