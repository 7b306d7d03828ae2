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
	coordinator *Coordinator
	next        clock.Instant  // when the next heartbeat is due
	sent        clock.Instant  // newest heartbeat
	unchecked   time.Duration  // the intervals of the heartbeats since raft has checked its quorum
	announce    map[string]int // by group: heartbeats that still ask the owner to announce it
}

// LastHeartbeat returns when the newest heartbeat was sent.
func (c *Coordinator) LastHeartbeat() clock.Instant { return c.lease.sent }

// ScheduleHeartbeat makes the next heartbeat due.
func (c *Coordinator) ScheduleHeartbeat() { c.lease.next = c.Now }

// announceAgain has the next three heartbeats ask a group's owner to announce its addresses.
func (ls *leaderLease) announceAgain(group string) { ls.announce[group] = 3 }

// Heartbeat sends the heartbeat, once per keepalive.
func (c *Coordinator) Heartbeat() {
	ls := &c.lease
	if c.lead.Resigned && c.Leaving {
		return // the other nodes elect a successor
	}
	if !c.Now.Reached(ls.next) {
		c.WakeIn(max(ls.next.Boot-c.Now.Boot, 0))
		return
	}

	if c.consensus.DiskLags(c.consensus.Keepalive() / 2) { // raft sends no heartbeats while a write is pending
		ls.markVotersActive()
	}
	ls.unchecked += c.consensus.HeartbeatInterval()
	if ls.unchecked >= c.consensus.Deadtime() {
		ls.unchecked = 0
		c.log.CheckQuorum()
	}
	if !c.log.IsLeader() {
		c.consensus.StepDown()
		return
	}
	c.log.Tick()

	// Count from now on both clocks. If each kept its own schedule they would drift apart, and heartbeats come
	// early and late in turn.
	wait := c.consensus.HeartbeatInterval()
	if late := c.Now.Boot - ls.next.Boot; late > 0 && late < wait { // if later still: no burst to catch up
		wait -= late
	}
	ls.next = c.Now.Add(wait)
	c.WakeIn(max(ls.next.Boot-c.Now.Boot, time.Millisecond))

	if c.lead.Resigned {
		// It waits for a successor; raft steps down if there is none in time. The first resignation may be lost,
		// and without any message the successor would take this node for silent.
		c.consensus.SendLeave()
		return
	}
	c.watchCommit()
	c.SendHeartbeats()
	if c.testIndex > 0 {
		c.consensus.ResendEntries(c.canWrite) // the hand-over in HandOverIfDiskFails waits for them
	}
	c.consensus.StoreCommitIndex()
}

// SendHeartbeats asks every node for an answer now.
func (c *Coordinator) SendHeartbeats() {
	ls := &c.lease
	ls.sent = c.Now
	if deaf := ls.isDeaf(); deaf != c.lead.Deaf {
		c.consensus.SetDeaf(deaf)
		c.Invalidate()
	}
	announced := ls.takeAnnouncements()
	lag := c.lagStatus()
	for _, node := range c.consensus.OtherNodes() {
		b := &protocol.Heartbeat{
			Term: c.lead.Term, Sent: c.Now, Applied: c.log.Applied, View: c.views.ViewVersion(),
			Deaf: c.lead.Deaf, Lag: lag, Sample: c.placer.sample,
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
	for _, g := range announced {
		if g.Owner == c.Self {
			c.Emit(protocol.Announce{Group: g.Spec.Name})
		}
	}
	// The coordinator answers its own heartbeat like any other node.
	ls.echoLocally()
}

// takeAnnouncements returns the groups that their owners must announce with this heartbeat.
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
		} else if p := c.peers[node]; p != nil && p.boot != "" {
			times = append(times, p.answered)
		} else {
			times = append(times, clock.Instant{})
		}
	}
	if len(times) == 0 {
		return clock.Instant{}
	}
	slices.SortFunc(times, func(a, b clock.Instant) int { return cmp.Compare(b.Boot, a.Boot) })
	return times[len(times)/2]
}

// isDeaf reports whether no majority has answered for two keepalives. A coordinator that
// sends but cannot receive renews no node leases, so its heartbeats must not delay an election. Until
// it hears a majority again, its heartbeats only ask for answers, and raft sends nothing.
func (ls *leaderLease) isDeaf() bool {
	c := ls.coordinator
	hearing := 0
	for _, id := range c.log.State.Voters {
		if node := c.log.State.NodeByID(id); node == c.Self || ls.hears(node) {
			hearing++
		}
	}
	return hearing <= len(c.log.State.Voters)/2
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

// endDeafness ends deafness. Raft sent no heartbeats meanwhile and would step down at its
// next quorum check, so it is given the answers to the heartbeats. Otherwise a standby that was
// away for less than deadtime would make the coordinator's groups restart. A heartbeat goes out
// at once, because only its answers renew node leases.
func (ls *leaderLease) endDeafness() {
	c := ls.coordinator
	c.consensus.SetDeaf(false)
	ls.markVotersActive()
	c.SendHeartbeats()
	c.Invalidate()
}

// markVotersActive marks the voters that answer heartbeats as active in raft.
func (ls *leaderLease) markVotersActive() {
	c := ls.coordinator
	for _, id := range c.log.State.Voters {
		if node := c.log.State.NodeByID(id); node != c.Self && ls.hears(node) {
			c.log.AnsweredBy(id, c.lead.Term)
		}
	}
}

// LeaseExpired reports whether another coordinator may have been elected. A voter refuses to
// vote for its promise after the newest heartbeat it answered, so no election can succeed while a
// majority's answers are younger than that. One percent covers clock drift. Every echo
// checks this.
func (c *Coordinator) LeaseExpired() bool {
	heard := c.lease.heardMajority()
	if heard.IsZero() {
		return true
	}
	limit := c.consensus.Timing().Of(state.UseHeartbeats).Promise
	return c.Now.Longest(heard) > limit-limit/100
}

// echo returns a node's send time to it, which renews its lease. It also confirms the
// permissions that the node asks for.
func (ls *leaderLease) echo(node string, p *peer, a *protocol.Answer) {
	c := ls.coordinator
	if c.LeaseExpired() || c.lead.Resigned {
		return
	}
	e := &protocol.Echo{
		Term: c.lead.Term, Boot: p.boot, Start: p.start, Sent: a.Sent, Version: p.version,
		Stay: p.Leaving && c.VoteNeeded(node),
	}
	for _, g := range a.Ask {
		if i, ok := ls.confirm(g); ok {
			e.Grants = append(e.Grants, protocol.GrantIndex{For: g, Index: i})
		}
	}
	c.consensus.Send(node, protocol.Message{Echo: e})
}

// confirm returns the index of the entry that permits a start or a fencing. It confirms
// nothing while a newer entry is pending: a node must not start a group that is being
// granted to another, or while it is being recorded as fenced.
func (ls *leaderLease) confirm(p protocol.Permission) (uint64, bool) {
	c := ls.coordinator
	if p.Fence != "" {
		return c.fencer.confirmFencing(p.Fence)
	}
	group := p.Start
	g := c.log.State.Groups[group]
	if g == nil || c.pending(aboutGroup(group)) || c.pending(aboutNode(g.Owner)) {
		return 0, false
	}
	if c.log.State.Frozen(g) || !c.prerequisitesRun(g) {
		return 0, false
	}
	if g.Unproven {
		for _, n := range c.possibleHosts(group, g) {
			if ok, _ := c.knownStopped(group, g, n, c.requiredProof(g)); n != g.Owner && !ok {
				return 0, false
			}
		}
	}
	return g.Index, true
}

// echoLocally is the echo for the coordinator's own node. Its lease and its permissions to
// start count from the newest heartbeat that a majority has answered.
func (ls *leaderLease) echoLocally() {
	c := ls.coordinator
	if !c.lead.Active || c.LeaseExpired() || c.lead.Resigned {
		return
	}
	c.local.Contacted(ls.heardMajority(), ls.confirm)
}
