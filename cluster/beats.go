package cluster

import (
	"slices"
	"time"
)

// beat sends the life sign that every node answers, once a keepalive.
func (c *coordinator) beat() {
	if c.saidBye && c.leaving {
		return // its Bye has been said: the others elect without it
	}
	if !c.now.Reached(c.next) {
		c.wakeIn(max(c.next.Boot-c.now.Boot, 0))
		return
	}
	if c.replica.disk.lags(c.replica.keepalive() / 2) { // raft asks nobody before it is written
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
		return // another one is to be elected; raft steps down if nobody is in time
	}
	c.sendBeats()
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
	for _, node := range c.replica.others() {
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
	// The coordinator answers its own beat like everybody else.
	c.selfAnswer()
}

// announced are the groups whose owner has to announce them with this beat.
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

// heardMajority is when the newest beat was sent that a majority of the voters
// has answered in this term; zero when there is none.
func (c *coordinator) heardMajority() Instant {
	times := make([]Instant, 0, 8) // on the stack: every Step asks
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

// isDeaf reports whether no majority of the voters has answered anything for two
// keepalives. A coordinator that is heard and does not hear renews nobody's
// right, so its beats must not keep the others from electing another in time:
// until it hears a majority again it only asks for answers, and raft is silent.
func (c *coordinator) isDeaf() bool {
	hearing := 0
	for _, id := range c.log.state.Voters {
		if node := c.log.state.nodeByID(id); node == c.node || c.hears(node) {
			hearing++
		}
	}
	return hearing <= len(c.log.state.Voters)/2
}

// hears reports whether a node has answered within two keepalives; it is given
// the same time after this coordinator's election.
func (c *coordinator) hears(node string) bool {
	last := c.led
	if p := c.peers[node]; p != nil && p.contact.Boot > last.Boot {
		last = p.contact
	}
	return c.now.Longest(last) <= 2*c.replica.keepalive()+c.replica.keepalive()/8
}

// hearsAgain ends the deafness of this coordinator. Raft has asked nobody
// meanwhile, and would step down at its next count for want of answers, although
// a majority has answered: it is told of these. A standby that was away for less
// than deadtime must not cost the groups beside the coordinator a restart. A beat
// goes out at once, because only its answers renew rights.
func (c *coordinator) hearsAgain() {
	c.deaf = false
	c.vouch()
	c.sendBeats()
	c.touch()
}

// vouch tells raft of the voters that have answered this coordinator.
func (c *coordinator) vouch() {
	for _, id := range c.log.state.Voters {
		if node := c.log.state.nodeByID(id); node != c.node && c.hears(node) {
			c.log.answeredBy(id, c.term)
		}
	}
}

// leaseExpired reports whether this coordinator may have been deposed. Every voter
// refuses its vote until D − k after the newest beat it answered, so nobody
// else can have been elected while a majority's newest answer is younger than
// that; 0.99 covers the clocks. Checked at each echo.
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

// confirm is the newest index about a group's owner. While a newer one is on
// its way through the log nothing is confirmed: a node whose right is just
// being given to another must not start on the old one.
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

// selfAnswer renews the coordinator's own grants: its contact is the newest
// beat that a majority has answered, which is also the answer it needs before
// it starts something itself.
func (c *coordinator) selfAnswer() {
	if !c.active || c.leaseExpired() || c.saidBye {
		return
	}
	c.own.contacted(c.heardMajority(), c.confirm)
}
