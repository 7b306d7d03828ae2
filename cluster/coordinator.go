package cluster

import (
	"maps"
	"slices"
	"time"
)

// coordinator decides what runs where, and knows what a leader knows beside the
// log. It is made when an election is won and forgotten with the leadership:
// nothing in it is taken over from an earlier term, because what runs where is
// asked of the nodes.
type coordinator struct {
	*step
	*leadership
	replica *replica
	log     *raftLog // the one it was elected in
	own     *host    // of this node; it is asked and answered as the others are

	since         Instant // own election
	previous      string  // the leader whose silence made the election,
	previousHeard Instant // and its last sign of life
	next          Instant // when the next beat is due
	resigned      uint64  // entry by which this node has no vote any more
	tested        uint64  // entry that tells who can write while this node cannot
	sent          Instant // newest beat
	peers         map[string]*peer

	seen      map[string]presence // as of the newest look
	matters   []matter            // see groups
	listed    uint64              // the change as of which they are
	told      []string            // the newest view, in JSON: first what is not about groups, then each of them
	proposed  stopwatches         // by subject: one decision about a thing at a time
	announce  map[string]int      // beats that still ask the owner to announce
	failovers map[string][]Instant
	retries   map[string]*again  // groups that were down for failures alone
	welcomed  map[string]welcome // raft ids given to nodes with empty stores in this term
	blamed    map[string]string  // silent nodes that keep a group from starting, and which
	timers    timers
	uncounted string // whose vote is being taken for that
	lost      string // who counts as silent: only of a copy, see without
}

func newCoordinator(r *replica, own *host) *coordinator {
	c := &coordinator{
		step: r.step, leadership: r.lead, replica: r, log: r.log, own: own,
		since: r.now, previous: r.elect.leader, next: r.now, peers: map[string]*peer{}, seen: map[string]presence{},
		announce: map[string]int{}, failovers: map[string][]Instant{},
		retries: map[string]*again{}, welcomed: map[string]welcome{},
	}
	if c.previous == c.node {
		c.previous = ""
	}
	c.previousHeard = r.heard[c.previous]
	me := &peer{boot: c.opts.Boot, start: c.opts.Start, version: own.report, report: map[string]GroupReport{}}
	for _, g := range own.reports() {
		me.report[g.Group] = g
	}
	c.takeChecks(c.node, me, own.proved)
	c.peers[c.node] = me
	return c
}

// sleptThrough moves what silences are counted from by a pause of this node.
func (c *coordinator) sleptThrough(later func(Instant) Instant) {
	c.since, c.previousHeard = later(c.since), later(c.previousHeard)
	for _, p := range c.peers {
		p.unheard = later(p.unheard)
	}
}

// peer is a node as the coordinator sees it in its own term.
type peer struct {
	Condition
	boot, start string
	count       uint64
	contact     Instant // receipt of the newest answer
	answered    Instant // send time of the newest own beat it answered
	unheard     Instant // the same, but for pauses of this node: the begin of its silence
	applied     uint64  // and stored
	knows       uint64  // newest entry that it acts on
	takenIn     uint64  // entry by which it was taken in
	version     uint64
	report      map[string]GroupReport
	checks      map[string]CheckReport // by name
	out         bool                   // its goodbye, or its fencing, in this life, is in the log
	lives       bool                   // it has answered after it was fenced
	late        int
	isLate      bool
	wasSilent   bool
	starts      []Instant // of its daemon in this boot, beside the first, within a minute
	unsteady    bool      // it ends and starts again
	ahead       int64     // milliseconds that its clock for people is ahead of this node's
}

// clockTolerance is by how much two nodes' clocks may differ before that is shown.
const clockTolerance = 5 * time.Second

// unsteady is a daemon that has started so often within a minute, as long as the newest
// start has not lasted.
const (
	unsteadyStarts = 5
	steadyAfter    = 5 * time.Second
)

// beat sends the life sign that every node answers, once a keepalive.
func (c *coordinator) beat() {
	if c.silenced && c.leaving {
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
	if c.silenced {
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

// answered takes a node's answer. It counts only in the term of a beat of this
// leader, and echoes go out at once.
func (c *coordinator) answered(m *Message) {
	a := m.Answer
	if !c.active || a.Term != c.term {
		return
	}
	p := c.sender(m)
	if p == nil || m.Count <= p.count {
		return // overtaken by a newer one of the same life
	}
	p.count = m.Count
	c.heardFrom(p, m)
	p.applied, p.knows = a.Applied, max(a.Applied, a.Ahead)
	c.stale = c.stale || c.resigned > 0 // decisions wait for what the heir knows
	if p.otherThan(&a.Condition) || len(a.Shots) > 0 {
		c.touch()
	}
	p.Condition = a.Condition
	p.Healed = p.Healed && p.knows >= p.takenIn // else the word is on its way
	if a.Version != p.version && a.Report != nil {
		c.takeReport(m.From, p, a.Version, a.Report, a.Checks)
	}
	if ns := c.log.state.Nodes[m.From]; a.Busy && ns != nil && c.log.state.isVoter(ns.RaftID) {
		c.log.answeredBy(ns.RaftID, c.term)
	}
	c.echo(m.From, p, a)
	c.selfAnswer()
	if a.View < c.replica.viewSeq && c.replica.view != nil {
		c.replica.send(m.From, Message{View: c.replica.view})
	}
}

// sender returns the peer that sent m; each start of a daemon is a new peer. It returns nil
// for a late message of a previous daemon.
func (c *coordinator) sender(m *Message) *peer {
	p := c.peers[m.From]
	if p == nil || p.boot != m.Boot || p.start != m.Start {
		if p != nil && p.boot == m.Boot && earlier(m.Start, p.start) {
			return nil
		}
		fresh := &peer{boot: m.Boot, start: m.Start, report: map[string]GroupReport{}}
		if p != nil {
			fresh.unheard = p.unheard // the first beat that a new daemon answers may be a recorded one
		}
		if p != nil && p.boot == m.Boot {
			past := func(t Instant) bool { return c.now.Longest(t) > time.Minute }
			fresh.starts, fresh.unsteady = append(slices.DeleteFunc(p.starts, past), c.now), p.unsteady
		}
		p = fresh
		c.peers[m.From] = p
		c.touch()
	}
	return p
}

// heardFrom records an answer as a heartbeat of its sender.
func (c *coordinator) heardFrom(p *peer, m *Message) {
	a := m.Answer
	p.contact = c.now
	p.isLate = false
	c.compareClocks(p, a)
	if c.deaf && !c.silenced && !c.isDeaf() {
		c.hearsAgain()
	}
	if ns := c.log.state.Nodes[m.From]; p.out && !p.lives && ns != nil && !ns.In && ns.Fenced == m.Boot {
		p.lives = true
		c.note("error", "fencing", "", "", "%s counts as fenced and still answers: check its fence devices", m.From)
		c.touch()
	}
	if a.Beat.Boot > p.answered.Boot {
		p.answered = a.Beat
	}
	for _, heard := range []Instant{a.Beat, a.Deaf} {
		if heard.Boot > p.unheard.Boot {
			p.unheard = heard
		}
	}
	if p.wasSilent && !c.isSilent(m.From) {
		p.wasSilent = false
		c.note("info", "returned", "", "", "%s answers again", m.From)
		c.touch()
	}
}

// compareClocks notes when a node's clock for people differs. Nothing is decided upon it. An
// answer that took long says nothing.
func (c *coordinator) compareClocks(p *peer, a *Answer) {
	ahead := a.Sent.Wall - c.now.Wall
	if max(ahead, -ahead) <= clockTolerance.Milliseconds() {
		ahead = 0
	}
	if c.now.Longest(a.Beat) < time.Second && max(ahead-p.ahead, p.ahead-ahead) > clockTolerance.Milliseconds()/2 {
		p.ahead = ahead
		c.touch()
	}
}

// takeReport replaces what is known of a node. When a group has stopped on a
// node that does not own it, its owner announces its addresses once more:
// neighbours may have learnt the other node's last.
func (c *coordinator) takeReport(node string, p *peer, version uint64, rep []GroupReport, checks []CheckReport) {
	c.takeChecks(node, p, checks)
	p.version = version
	for i := range rep {
		r := &rep[i]
		was, known := p.report[r.Group]
		if known && sameReport(&was, r) {
			continue
		}
		p.report[r.Group] = *r
		g := c.log.state.Groups[r.Group]
		if g != nil && g.Owner != "" && g.Owner != node && r.State == GroupStopped && known && was.State != GroupStopped {
			c.announce[r.Group] = 3
		}
		c.touchGroup(r.Group)
	}
	if len(rep) < len(p.report) {
		maps.DeleteFunc(p.report, func(group string, _ GroupReport) bool {
			return !slices.ContainsFunc(rep, func(r GroupReport) bool { return r.Group == group })
		})
		c.touch()
	}
	c.changed, c.stale = true, true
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

// mute reports whether this coordinator may have been deposed. Every voter
// refuses its vote until D − k after the newest beat it answered, so nobody
// else can have been elected while a majority's newest answer is younger than
// that; 0.99 covers the clocks. Checked at each echo.
func (c *coordinator) mute() bool {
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
	if c.mute() || c.silenced {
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
		return c.confirmShot(p.Fence)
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
	if !c.active || c.mute() || c.silenced {
		return
	}
	c.own.contacted(c.heardMajority(), c.confirm)
}

// silentSince is the begin of a node's silence: the send time of the newest
// beat it has answered in this term. A node that is heard but does not hear
// counts as silent, because nobody can renew its grants. The leader whose
// silence caused the election is counted from its last sign of life; everybody
// else is given a full deadtime to answer the new coordinator.
func (c *coordinator) silentSince(node string) Instant {
	p := c.peers[node]
	switch {
	case p != nil && p.unheard.Boot > c.since.Boot:
		return p.unheard
	case node == c.previous && !c.previousHeard.IsZero() && (p == nil || p.answered.IsZero()):
		return c.previousHeard
	}
	return c.since
}

// isSilent reports whether a node has answered nothing for deadtime: on no link,
// and through no other node, since the membership layer sends through them what
// does not arrive directly. A node never heard since this daemon started is
// given initdead.
func (c *coordinator) isSilent(node string) bool {
	defer func(open int) { c.open = open }(c.open) // that is a change when it comes (heedPeers)
	if c.lost != "" && node == c.lost {
		return true
	}
	if node == c.node || !c.due(c.silentSince(node), c.replica.deadtime()) {
		return false
	}
	if _, ever := c.replica.heard[node]; !ever {
		return c.due(c.started, c.replica.conf().Initdead)
	}
	// A node of another history, or of none, is about to be taken in: it is
	// there, and may still have a right of that history to what it runs.
	if f, ok := c.replica.hellos[node]; ok && c.now.Longest(f.at) <= c.replica.deadtime() {
		return c.due(c.since, c.replica.grace()+c.replica.deadtime())
	}
	return true
}

// see is the presence of a node for placement.
func (c *coordinator) see(node string) presence {
	s := c.log.state
	ns := s.Nodes[node]
	if c.lost != "" && node == c.lost {
		return silent
	}
	if node == c.node {
		switch {
		case c.leaving, c.own.survived():
			return absent
		case ns.here(c.opts.Boot, c.opts.Start):
			return present
		}
		return awaited
	}
	p := c.peers[node]
	switch {
	case p != nil && p.Leaving:
		return absent
	case c.isOut(node):
		return absent
	case c.isSilent(node):
		return silent
	case p != nil && ns != nil && ns.Fenced != "" && p.boot == ns.Fenced:
		return absent // it counts as fenced and answers: nothing waits for it
	case p != nil && !p.contact.IsZero() && ns.here(p.boot, p.start):
		return present
	}
	return awaited
}

// isOut reports whether a node runs nothing: it has said goodbye, or counts as
// fenced, and nothing has been heard of a later life of it; or it has no vote, has
// never been part of this cluster, and is not heard. One with a vote may have gone on
// alone and run everything.
func (c *coordinator) isOut(node string) bool {
	ns, p := c.log.state.Nodes[node], c.peers[node]
	if ns == nil || ns.In {
		return false
	}
	if !ns.Known {
		n, configured := c.replica.conf().Node(node)
		return configured && n.Votes == 0 && ns.RaftID == 0 && c.isSilent(node)
	}
	if p == nil || p.contact.IsZero() || p.out && !p.lives {
		return true
	}
	// A later life, of the machine or of its daemon alone, that fell silent before it
	// was taken in has started nothing. Only one that lives though it counts as
	// fenced may have something left.
	return p.boot != ns.Fenced && c.isSilent(node)
}

// heedPeers notes silences as they begin.
func (c *coordinator) heedPeers() {
	if !c.active {
		return
	}
	for _, node := range c.replica.others() {
		if now := c.see(node); now != c.seen[node] {
			c.seen[node] = now
			c.changes.toAll()
		}
		p := c.peers[node]
		if p == nil {
			p = &peer{report: map[string]GroupReport{}}
			c.peers[node] = p
		}
		ns := c.log.state.Nodes[node]
		if unsteady := len(p.starts) >= unsteadyStarts && !c.due(p.starts[len(p.starts)-1], steadyAfter); unsteady != p.unsteady {
			p.unsteady = unsteady
			c.touch()
			if unsteady {
				c.note("error", "unsteady", "", "", "the daemon of %s ends and starts again: %d times within a minute", node, len(p.starts))
			}
		}
		if ns != nil && ns.In && !p.contact.IsZero() && !p.isLate && c.over(p.contact, c.replica.conf().Warntime) {
			p.isLate = true
			p.late++
			c.note("warn", "late", "", "", "%s has been silent for %v (warntime)", node, c.replica.conf().Warntime)
		}
		if c.isSilent(node) && !p.wasSilent {
			p.wasSilent = true
			c.touch()
			delete(c.timers.ready, node)
			if ns != nil && ns.In {
				c.note("error", "silent", "", "", "%s is silent: unheard for %v on every link", node, c.replica.deadtime())
			}
		}
	}
}

func aboutGroup(g string) string { return "group " + g }
func aboutNode(n string) string  { return "node " + n }

// pending reports whether a decision about the subject is on its way.
func (c *coordinator) pending(subject string) bool {
	_, ok := c.proposed[subject]
	return ok
}

// changing reports whether a change of voters is on its way. raft drops one
// silently that comes too early in its term, so it is waited for only so long.
func (c *coordinator) changing() bool {
	since, ok := c.proposed[aboutVoters]
	if ok && c.due(since, 2*c.replica.keepalive()) {
		delete(c.proposed, aboutVoters)
		return false
	}
	return ok
}

const aboutVoters = "voters"

// decided proposes a record, unless one about the same subject is pending. raft loses a
// proposal only together with the leadership.
func (c *coordinator) decided(subject string, r record) {
	c.open++
	if c.pending(subject) || !c.heirKnows() || c.undecidable() != "" {
		return // what waits for a disk would come true when it may be right no longer
	}
	if c.replica.propose(r) {
		c.proposed.set(subject, c.now)
	}
}

// proposeVoters proposes a new role for a raft id, and reports whether raft took the proposal.
func (c *coordinator) proposeVoters(to roleChange, id uint64, node, why string) bool {
	ok := c.replica.proposeChange(to, id, node, why)
	if ok {
		c.proposed.set(aboutVoters, c.now)
	}
	return ok
}

// recordApplied is told of each committed record: what was on its way is there.
func (c *coordinator) recordApplied(rec *record, ok bool) {
	switch rec.Kind {
	case recordGrant, recordRelease, recordForget:
		delete(c.proposed, aboutGroup(rec.Group))
		if rec.Kind == recordGrant && ok {
			c.failovers[rec.Group] = append(c.failovers[rec.Group], c.now)
		}
	case recordStopped:
		delete(c.proposed, aboutStopped(rec.Group, rec.Node))
	case recordIn, recordOut:
		delete(c.proposed, aboutNode(rec.Node))
		if p := c.peers[rec.Node]; p != nil {
			p.Healed = false
			if rec.Kind == recordIn {
				p.out, p.lives, p.takenIn = false, false, c.log.applied
			}
			if rec.Kind == recordOut && ok && p.Leaving {
				p.out = true // a later life is a new peer
			}
		}
		for _, a := range rec.Adopt {
			delete(c.proposed, aboutGroup(a.Group))
		}
	case recordShoot, recordSpare, recordArmed, recordThawed, recordRemove, recordLost:
		delete(c.proposed, aboutNode(rec.Node))
	case recordFenced:
		delete(c.proposed, aboutNode(rec.Node))
		c.countedOff(rec.Node)
	case recordActivate:
		delete(c.proposed, aboutConfig)
	case recordFailure, recordExpire:
		delete(c.proposed, aboutFailure(rec))
	case recordNewest:
		delete(c.proposed, aboutNewest(rec.Group, rec.Resource))
	case recordOrder:
		delete(c.proposed, "order "+rec.Order.ID)
		switch rec.Order.Verb {
		case OrderNewest:
			delete(c.proposed, aboutNewest(rec.Order.Group, rec.Order.Resource))
		case OrderConfirm, OrderForget:
			c.countedOff(rec.Order.Node)
		}
	}
}

// votersChanged is told of each committed change of voters.
func (c *coordinator) votersChanged() {
	delete(c.proposed, aboutVoters)
	c.resigned = 0
	if !c.log.state.isVoter(c.log.id) {
		c.resigned = c.log.applied
		c.next = c.now // the answer to a beat says who knows it
	}
}
