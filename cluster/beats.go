package cluster

import (
	"cmp"
	"slices"
	"time"
)

// leaderLease sends the coordinator's beats, and echoes the answers for as long as no other
// coordinator can have been elected.
type leaderLease struct {
	coordinator *coordinator
	next        Instant        // when the next beat is due
	sent        Instant        // newest beat
	unchecked   time.Duration  // the intervals of the beats since raft has checked its quorum
	announce    map[string]int // by group: beats that still ask the owner to announce it
}

// beatNow makes the next beat due.
func (ls *leaderLease) beatNow() { ls.next = ls.coordinator.now }

// announceAgain has the next three beats ask a group's owner to announce its addresses.
func (ls *leaderLease) announceAgain(group string) { ls.announce[group] = 3 }

// beat sends the heartbeat, once per keepalive.
func (ls *leaderLease) beat() {
	c := ls.coordinator
	if c.saidBye && c.leaving {
		return // the other nodes elect a successor
	}
	if !c.now.Reached(ls.next) {
		c.wakeIn(max(ls.next.Boot-c.now.Boot, 0))
		return
	}
	if c.replica.disk.lags(c.replica.keepalive() / 2) { // raft sends no heartbeats while a write is pending
		ls.markVotersActive()
	}
	if ls.unchecked += c.replica.beatInterval(); ls.unchecked >= c.replica.deadtime() {
		ls.unchecked = 0
		c.log.checkQuorum()
	}
	if !c.log.isLeader() {
		c.replica.deposed()
		return
	}
	c.log.tick()
	// Count from now on both clocks. If each kept its own schedule they would drift apart, and beats come early and late in turn.
	wait := c.replica.beatInterval()
	if late := c.now.Boot - ls.next.Boot; late > 0 && late < wait { // if later still: no burst to catch up
		wait -= late
	}
	ls.next = c.now.Add(wait)
	c.wakeIn(max(ls.next.Boot-c.now.Boot, time.Millisecond))
	if c.saidBye {
		// It waits for a successor; raft steps down if there is none in time. The first Bye may be lost,
		// and without any message the successor would take this node for silent.
		c.replica.sayBye()
		return
	}
	c.watchCommit()
	ls.sendBeats()
	if c.testIndex > 0 {
		c.replica.resendEntries(c.writes) // the hand-over in handOverIfDiskFails waits for them
	}
	c.replica.keepCommit()
}

// sendBeats asks every node for an answer now.
func (ls *leaderLease) sendBeats() {
	c := ls.coordinator
	ls.sent = c.now
	if deaf := ls.isDeaf(); deaf != c.deaf {
		c.deaf = deaf
		c.touch()
	}
	announced, lag := ls.announced(), c.lag()
	for _, node := range c.replica.roster.others() {
		b := &Beat{Term: c.term, Sent: c.now, Applied: c.log.applied, View: c.replica.viewSeq, Deaf: c.deaf, Lag: lag, Sample: c.placer.sample}
		if ns := c.log.state.Nodes[node]; ns != nil {
			b.RaftID = ns.RaftID
		}
		for _, g := range announced {
			if g.Owner == node {
				b.Announce = append(b.Announce, g.Group.Name)
			}
		}
		c.replica.send(node, Message{Beat: b})
	}
	for _, g := range announced {
		if g.Owner == c.node {
			c.emit(Announce{Group: g.Group.Name})
		}
	}
	// The coordinator answers its own beat like any other node.
	ls.selfAnswer()
}

// announced returns the groups that their owners must announce with this beat.
func (ls *leaderLease) announced() (groups []*groupState) {
	if len(ls.announce) == 0 {
		return nil
	}
	for _, g := range ls.coordinator.log.state.groups() {
		if left := ls.announce[g.Group.Name]; left > 0 {
			groups = append(groups, g)
			ls.announce[g.Group.Name]--
		}
	}
	if len(groups) == 0 {
		clear(ls.announce)
	}
	return groups
}

// heardMajority returns the send time of the newest beat that a majority has answered in
// this term, or zero.
func (ls *leaderLease) heardMajority() Instant {
	c := ls.coordinator
	times := make([]Instant, 0, 8) // stays on the stack; this runs in every Step
	for _, id := range c.log.state.Voters {
		node := c.log.state.nodeByID(id)
		if node == c.node {
			times = append(times, ls.sent)
		} else if p := c.peers[node]; p != nil && p.boot != "" {
			times = append(times, p.answered)
		} else {
			times = append(times, Instant{})
		}
	}
	if len(times) == 0 {
		return Instant{}
	}
	slices.SortFunc(times, func(a, b Instant) int { return cmp.Compare(b.Boot, a.Boot) })
	return times[len(times)/2]
}

// isDeaf reports whether no majority has answered for two keepalives. A coordinator that
// sends but cannot receive renews no node leases, so its beats must not delay an election. Until
// it hears a majority again, its beats only ask for answers, and raft sends nothing.
func (ls *leaderLease) isDeaf() bool {
	c := ls.coordinator
	hearing := 0
	for _, id := range c.log.state.Voters {
		if node := c.log.state.nodeByID(id); node == c.node || ls.hears(node) {
			hearing++
		}
	}
	return hearing <= len(c.log.state.Voters)/2
}

// hears reports whether a node has answered within two keepalives, or this coordinator was
// elected that recently.
func (ls *leaderLease) hears(node string) bool {
	c := ls.coordinator
	last := c.electedAt
	if p := c.peers[node]; p != nil && p.contact.Boot > last.Boot {
		last = p.contact
	}
	return c.now.Longest(last) <= 2*c.replica.keepalive()+c.replica.keepalive()/8
}

// hearsAgain ends deafness. Raft sent no heartbeats meanwhile and would step down at its
// next quorum check, so it is given the answers to the beats. Otherwise a standby that was
// away for less than deadtime would make the coordinator's groups restart. A beat goes out
// at once, because only its answers renew node leases.
func (ls *leaderLease) hearsAgain() {
	c := ls.coordinator
	c.deaf = false
	ls.markVotersActive()
	ls.sendBeats()
	c.touch()
}

// markVotersActive marks the voters that answer beats as active in raft.
func (ls *leaderLease) markVotersActive() {
	c := ls.coordinator
	for _, id := range c.log.state.Voters {
		if node := c.log.state.nodeByID(id); node != c.node && ls.hears(node) {
			c.log.answeredBy(id, c.term)
		}
	}
}

// expired reports whether another coordinator may have been elected. A voter refuses to
// vote for its promise after the newest beat it answered, so no election can succeed while a
// majority's answers are younger than that. One percent covers clock drift. Every echo
// checks this.
func (ls *leaderLease) expired() bool {
	c := ls.coordinator
	heard := ls.heardMajority()
	if heard.IsZero() {
		return true
	}
	limit := c.replica.timing().of(useBeats).Promise
	return c.now.Longest(heard) > limit-limit/100
}

// echo returns a node's send time to it, which renews its lease. It also confirms the
// permissions that the node asks for.
func (ls *leaderLease) echo(node string, p *peer, a *Answer) {
	c := ls.coordinator
	if ls.expired() || c.saidBye {
		return
	}
	e := &Echo{Term: c.term, Boot: p.boot, Start: p.start, Sent: a.Sent, Version: p.version, Stay: p.Leaving && c.admission.voteNeeded(node)}
	for _, g := range a.Ask {
		if i, ok := ls.confirm(g); ok {
			e.Grants = append(e.Grants, GrantIndex{g, i})
		}
	}
	c.replica.send(node, Message{Echo: e})
}

// confirm returns the index of the entry that permits a start or a fencing. It confirms
// nothing while a newer entry is pending: a node must not start a group that is being
// granted to another, or while it is being recorded as fenced.
func (ls *leaderLease) confirm(p Permission) (uint64, bool) {
	c := ls.coordinator
	if p.Fence != "" {
		return c.fencer.confirmFencing(p.Fence)
	}
	group := p.Start
	g := c.log.state.Groups[group]
	if g == nil || c.pending(aboutGroup(group)) || c.pending(aboutNode(g.Owner)) || c.log.state.frozen(g) || !c.prerequisitesRun(g) {
		return 0, false
	}
	if g.Unproven {
		for _, n := range c.mightRun(group, g) {
			if ok, _ := c.notElsewhere(group, g, n, c.required(g)); n != g.Owner && !ok {
				return 0, false
			}
		}
	}
	return g.Index, true
}

// selfAnswer is the echo for the coordinator's own node. Its lease and its permissions to
// start count from the newest beat that a majority has answered.
func (ls *leaderLease) selfAnswer() {
	c := ls.coordinator
	if !c.active || ls.expired() || c.saidBye {
		return
	}
	c.local.contacted(ls.heardMajority(), ls.confirm)
}
