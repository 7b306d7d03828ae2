package cluster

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
	cache     []cachedGroup       // see groups
	listed    uint64              // the change as of which they are
	lastView  []string            // the newest view, in JSON: first what is not about groups, then each of them
	proposed  stopwatches         // by subject: one decision about a thing at a time
	announce  map[string]int      // beats that still ask the owner to announce
	failovers map[string][]Instant
	retries   map[string]*retryState // groups that were down for failures alone
	welcomed  map[string]welcome     // raft ids given to nodes with empty stores in this term
	toFence   map[string]string      // silent nodes that keep a group from starting, and which
	timers    timers
	demoting  string // whose vote is being taken for that
	lost      string // who counts as silent: only of a copy, see without
}

func newCoordinator(r *replica, own *host) *coordinator {
	c := &coordinator{
		step: r.step, leadership: r.lead, replica: r, log: r.log, own: own,
		since: r.now, previous: r.elect.leader, next: r.now, peers: map[string]*peer{}, seen: map[string]presence{},
		announce: map[string]int{}, failovers: map[string][]Instant{},
		retries: map[string]*retryState{}, welcomed: map[string]welcome{},
	}
	if c.previous == c.node {
		c.previous = ""
	}
	c.previousHeard = r.heard[c.previous]
	me := &peer{boot: c.opts.Boot, start: c.opts.Start, version: own.report, report: map[string]GroupReport{}}
	for _, g := range own.reports() {
		me.report[g.Group] = g
	}
	c.takeChecks(c.node, me, own.reportedChecks)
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
	if ok && c.surelyElapsed(since, 2*c.replica.keepalive()) {
		delete(c.proposed, aboutVoters)
		return false
	}
	return ok
}

const aboutVoters = "voters"

// proposeOnce proposes a record, unless one about the same subject is pending. raft loses a
// proposal only together with the leadership.
func (c *coordinator) proposeOnce(subject string, r record) {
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
	case recordFence, recordSpare, recordArmed, recordThawed, recordRemove, recordLost:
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
