package cluster

import (
	"slices"
	"time"
)

// beat sends the heartbeat, once per keepalive.
func (c *coordinator) beat() {
	if c.saidBye && c.leaving {
		return // the other nodes elect a successor
	}
	if !c.now.Reached(c.next) {
		c.wakeIn(max(c.next.Boot-c.now.Boot, 0))
		return
	}
	if c.replica.disk.lags(c.replica.keepalive() / 2) { // raft sends no heartbeats while a write is pending
		c.vouch()
	}
	c.log.tick()
	if !c.log.isLeader() { // no majority heard for an election timeout
		c.replica.deposed()
		return
	}
	c.next = c.next.Add(c.replica.keepalive())
	if c.now.Reached(c.next) { // late: no burst to catch up
		c.next = c.now.Add(c.replica.keepalive())
	}
	c.wakeIn(max(c.next.Boot-c.now.Boot, time.Millisecond))
	if c.saidBye {
		return // waiting for a successor; raft steps down if there is none in time
	}
	c.sendBeats()
	if c.tested > 0 {
		c.replica.resendEntries() // the hand-over in heedDisk waits for them
	}
	c.replica.keepCommit()
}

// sendBeats asks every node for an answer now.
func (c *coordinator) sendBeats() {
	c.sent = c.now
	if deaf := c.isDeaf(); deaf != c.deaf {
		c.deaf = deaf
		c.touch()
	}
	announced := c.announced()
	for _, node := range c.replica.roster.others() {
		b := &Beat{Term: c.term, Sent: c.now, Applied: c.log.applied, View: c.replica.viewSeq, Deaf: c.deaf}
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
	c.selfAnswer()
}

// announced returns the groups that their owners must announce with this beat.
func (c *coordinator) announced() (groups []*groupState) {
	if len(c.announce) == 0 {
		return nil
	}
	for _, g := range c.log.state.groups() {
		if left := c.announce[g.Group.Name]; left > 0 {
			groups = append(groups, g)
			c.announce[g.Group.Name]--
		}
	}
	if len(groups) == 0 {
		clear(c.announce)
	}
	return groups
}

// heardMajority returns the send time of the newest beat that a majority has answered in
// this term, or zero.
func (c *coordinator) heardMajority() Instant {
	times := make([]Instant, 0, 8) // stays on the stack; this runs in every Step
	for _, id := range c.log.state.Voters {
		node := c.log.state.nodeByID(id)
		if node == c.node {
			times = append(times, c.sent)
		} else if p := c.peers[node]; p != nil && p.boot != "" {
			times = append(times, p.answered)
		} else {
			times = append(times, Instant{})
		}
	}
	if len(times) == 0 {
		return Instant{}
	}
	slices.SortFunc(times, func(a, b Instant) int { return int(b.Boot - a.Boot) })
	return times[len(times)/2]
}

// isDeaf reports whether no majority has answered for two keepalives. A coordinator that
// sends but cannot receive renews no holds, so its beats must not delay an election. Until
// it hears a majority again, its beats only ask for answers, and raft sends nothing.
func (c *coordinator) isDeaf() bool {
	hearing := 0
	for _, id := range c.log.state.Voters {
		if node := c.log.state.nodeByID(id); node == c.node || c.hears(node) {
			hearing++
		}
	}
	return hearing <= len(c.log.state.Voters)/2
}

// hears reports whether a node has answered within two keepalives, or this coordinator was
// elected that recently.
func (c *coordinator) hears(node string) bool {
	last := c.led
	if p := c.peers[node]; p != nil && p.contact.Boot > last.Boot {
		last = p.contact
	}
	return c.now.Longest(last) <= 2*c.replica.keepalive()+c.replica.keepalive()/8
}

// hearsAgain ends deafness. Raft sent no heartbeats meanwhile and would step down at its
// next quorum check, so it is given the answers to the beats. Otherwise a standby that was
// away for less than deadtime would make the coordinator's groups restart. A beat goes out
// at once, because only its answers renew holds.
func (c *coordinator) hearsAgain() {
	c.deaf = false
	c.vouch()
	c.sendBeats()
	c.touch()
}

// vouch marks the voters that answer beats as active in raft.
func (c *coordinator) vouch() {
	for _, id := range c.log.state.Voters {
		if node := c.log.state.nodeByID(id); node != c.node && c.hears(node) {
			c.log.answeredBy(id, c.term)
		}
	}
}

// leaseExpired reports whether another coordinator may have been elected. A voter refuses to
// vote until D − k after the newest beat it answered, so no election can succeed while a
// majority's answers are younger than that. One percent covers clock drift. Every echo
// checks this.
func (c *coordinator) leaseExpired() bool {
	heard := c.heardMajority()
	if heard.IsZero() {
		return true
	}
	limit := c.replica.deadtime() - c.replica.keepalive()
	return c.now.Longest(heard) > limit-limit/100
}

// echo gives a node its own send time back, and the newest grant index of the
// groups it asks for.
func (c *coordinator) echo(node string, p *peer, a *Answer) {
	if c.leaseExpired() || c.saidBye {
		return
	}
	e := &Echo{Term: c.term, Boot: p.boot, Start: p.start, Sent: a.Sent, Version: p.version}
	for _, g := range a.Ask {
		if i, ok := c.confirm(g); ok {
			e.Grants = append(e.Grants, GrantIndex{g, i})
		}
	}
	c.replica.send(node, Message{Echo: e})
}

// confirm returns the index of the entry that permits a start or a fencing. It confirms
// nothing while a newer entry is pending: a node must not start a group that is being
// granted to another.
func (c *coordinator) confirm(p Permission) (uint64, bool) {
	if p.Fence != "" {
		return c.confirmFencing(p.Fence)
	}
	group := p.Start
	g := c.log.state.Groups[group]
	if g == nil || c.pending(aboutGroup(group)) || c.log.state.frozen(g) {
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

// selfAnswer is the echo for the coordinator's own node. Its hold and its permissions to
// start count from the newest beat that a majority has answered.
func (c *coordinator) selfAnswer() {
	if !c.active || c.leaseExpired() || c.saidBye {
		return
	}
	c.own.contacted(c.heardMajority(), c.confirm)
}
