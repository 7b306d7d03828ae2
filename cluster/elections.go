package cluster

import "time"

// election is this node's state in elections. They use no random timeouts: a follower's raft
// is never ticked. Instead it is made to forget a silent leader, and to campaign after a
// delay that depends on its rank.
type election struct {
	replica *replica

	heard    Instant    // the leader's last heartbeat, or the start of the daemon
	leader   string     // sender of that heartbeat
	answered Instant    // newest beat this node answered: its promise not to vote
	by       string     // the coordinator that has the promise
	daemon   messageSeq // its boot and daemon start, and the number of that beat
	tried    Instant    // newest Campaign
	since    Instant    // when this node became a candidate, after the pre-vote
	start    Instant    // of this daemon, which does not know the previous daemon's promises

	complete bool // this daemon has caught up with the coordinator at least once
	fresh    bool // the lineage began under this daemon, so there are no earlier promises
	forked   bool // this daemon has gone on alone itself

	knownApplied appliedMark // newest entry that any node of this lineage has applied
}

// restart counts the leader's silence from now.
func (e *election) restart() { e.heard = e.replica.now }

// discountPause keeps a pause of this node from counting as the leader's silence.
func (e *election) discountPause(later func(Instant) Instant) { e.heard = later(e.heard) }

// logResumed is called when this node returns to a log that it had abandoned.
func (e *election) logResumed() {
	e.restart()
	e.knownApplied = appliedMark{}
}

// logOpened is called for a new log, in which this node has promised nothing yet.
func (e *election) logOpened() {
	e.logResumed()
	e.answered, e.complete = Instant{}, false
}

// lineageBegins is called before this daemon stores the first state of a lineage.
func (e *election) lineageBegins() { e.fresh = true }

// tookLog is called when a witness has passed on its log. It will now vote for this node, which asks at once.
func (e *election) tookLog() { e.tried = Instant{} }

// wentAlone is called when this daemon makes itself the only voter.
func (e *election) wentAlone() { e.forked = true }

// replaces records the leader whose silence causes the next election.
func (e *election) replaces(leader string) { e.leader = leader }

// promise counts a beat as the leader's heartbeat, and promises its sender not to vote for a
// while (mayVote).
func (e *election) promise(beat *Message) {
	e.heard, e.leader = e.replica.now, beat.From
	e.answered, e.by, e.daemon = e.replica.now, beat.From, messageSeq{beat.Boot, beat.Start, beat.Count}
}

// caughtUp records that this node has applied everything that the newest beat announced. It
// also runs between beats, because the next one may never come.
func (e *election) caughtUp() {
	r := e.replica
	if r.follow.from != "" && r.log.applied >= r.follow.goal {
		e.complete = true
	}
}

// mayVote keeps the voter's promise. It refuses votes and pre-votes for deadtime less a keepalive after the newest
// beat that this node answered, because the leader lease rests on that answer. It also
// refuses them for as long after the daemon's start, because the previous daemon's answers are
// unknown.
//
// With only two voters the promise is unnecessary: an election needs both, and neither votes
// while it leads.
func (e *election) mayVote() bool {
	r := e.replica
	if r.disk.unsaved() {
		return false // the vote could not be stored
	}
	if len(r.conf().Voters()) == 2 && len(r.log.state.Voters) == 2 {
		return true
	}
	promise := r.promise()
	if r.now.Shortest(e.start) < promise && !e.fresh && !r.log.soleVoter() {
		return false
	}
	return e.answered.IsZero() || r.now.Shortest(e.answered) >= promise
}

// stepRaft passes a message to raft, unless it is about a vote that must be refused.
func (e *election) stepRaft(m *Message, late bool) {
	r := e.replica
	in, ok := r.log.read(m)
	if !ok {
		return
	}
	switch in.kind {
	case raftAppendResponse:
		r.stale = true // a learner may have caught up
		if !late && r.log.lostBy(in) {
			r.log.resetProgress(in.GetFrom())
		}
	case raftVote:
		r.handOverLog(m, in.candidate(r.log))
		if !e.mayVote() || e.unelectable(in.candidate(r.log)) {
			return
		}
		if r.lead != nil && r.lead.saidBye {
			in.handOver()
		}
	case raftFromLeader:
		if in.GetTerm() >= r.log.term() && !late && !r.follow.hadBye(m.From, in.GetTerm()) {
			e.heard, e.leader = r.now, m.From
		}
	}
	if r.disk.unsaved() {
		r.log.skipCommitted(in)
	}
	if r.log.contradicts(in) {
		r.heal.logDiverged(m.From, in.GetIndex())
		return
	}
	r.log.askForLost(in)
	if err := r.log.step(in); err != nil {
		r.fatal(err.Error())
	}
}

// run does this node's part in electing a coordinator. The first matching row
// applies; docs/internals/design.md explains the times.
//
//	this node                       does
//	has won                         becomes coordinator
//	has no vote, or raft is saving  never campaigns; forgets a leader that is silent for the promise
//	is a witness                    the same
//	is the only voter               elects itself, unless its peer may be deciding too
//	is no longer configured         leaves the election to the others for three deadtimes
//	is a candidate                  gives the election time to finish
//	lacks a known decision          forgets the leader after the promise, and does not campaign
//	otherwise                       forgets it too, and campaigns after deadtime + rank × pace/4
func (e *election) run() {
	r := e.replica
	l := r.log
	if l != nil && r.lead != nil && !l.isLeader() {
		r.deposed()
	}
	if l == nil || r.disk.busy() || r.removal.toldBy != "" {
		return
	}
	switch {
	case l.isLeader():
		if r.lead == nil {
			r.lead = &leadership{term: l.term(), electedAt: r.now, met: map[string]int64{}, unstored: map[string]uint64{}}
			r.observer.won()
		}
	case !l.state.isVoter(l.id) || l.ready != nil || l.ofWitness():
		// This node may be a voter without knowing it yet, and raft refuses to vote while
		// it believes in a leader.
		if l.ready == nil && l.follows() && r.surelyElapsed(e.heard, r.promise()) {
			l.forgetLeader()
		}
	case l.soleVoter():
		e.campaignAlone()
	default:
		if l.state.givesWay(r.node) && !r.surelyElapsed(e.heard, 3*r.deadtime()) {
			return
		}
		e.campaignByRank()
	}
}

// campaignAlone elects the only voter, unless its peer may be deciding too.
func (e *election) campaignAlone() {
	r := e.replica
	if r.twins.mayBeDisplaced() {
		return
	}
	for _, peer := range r.quorumConfig().Voters() {
		if peer != r.node && r.mustHear(peer) {
			return
		}
	}
	// A sole voter listens for deadtime after its start. Its peer may have gone on alone
	// meanwhile, and both would start the same groups.
	if len(r.quorumConfig().Voters()) == 2 && !e.forked && !r.surelyElapsed(e.start, r.deadtime()) {
		return
	}
	// A coordinator that gave up its vote may still have a leader lease from this node's answer,
	// until its Bye.
	if !e.answered.IsZero() && !r.surelyElapsed(e.answered, r.promise()) {
		return
	}
	r.log.campaign()
	r.processReady()
}

// campaignByRank forgets a silent leader, and asks for votes when it is this node's turn.
func (e *election) campaignByRank() {
	r := e.replica
	l := r.log
	k := r.keepalive()
	pace := r.pace()
	rank := time.Duration(r.conf().Rank(r.node))
	if rank < 0 { // it is no longer configured
		rank = time.Duration(len(r.conf().Nodes))
	}
	if l.isCandidate() {
		// Let a running election finish. If messages were lost or the vote was split, the rank
		// decides which node retries first.
		if e.since.IsZero() {
			e.since = r.now
		}
		if !r.surelyElapsed(e.since, pace+r.slack()/4+rank*pace/2) {
			return
		}
	}
	e.since = Instant{}
	if !r.surelyElapsed(e.heard, r.promise()) {
		return
	}
	if l.follows() {
		l.forgetLeader() // first, or raft would keep refusing to vote
	}
	if e.unelectable(l.end()) {
		return
	}
	if !r.surelyElapsed(e.heard, r.deadtime()+rank*pace/4) || !e.tried.IsZero() && !r.surelyElapsed(e.tried, pace/2+rank*pace/4) {
		return
	}
	if !e.mayVote() {
		r.wakeIn(k / 4)
		return
	}
	e.tried = r.now
	l.campaign()
	r.processReady()
}

// byeFrom handles a coordinator's announcement that it has stopped deciding.
func (e *election) byeFrom(m *Message) {
	r := e.replica
	if m.Bye.Term >= r.log.term() && !r.follow.hadBye(m.From, m.Bye.Term) { // a repetition would restart the ranks' delays
		if r.follow.from == m.From {
			r.follow.bye = true
		}
		e.releasePromise(m.From)
	}
}

// endsPromise reports whether m is a Bye that was sent after the beat that has this node's promise.
// That is true of it even if another message has overtaken it.
func (e *election) endsPromise(m *Message) bool {
	return m.Bye != nil && e.by == m.From && e.daemon.boot == m.Boot && e.daemon.start == m.Start && m.Count > e.daemon.count
}

// restarted ends the promise to a coordinator whose daemon has restarted. Starts are ordered
// only within one boot.
func (e *election) restarted(m *Message) {
	if e.by == m.From && e.daemon.boot == m.Boot && startedBefore(e.daemon.start, m.Start) {
		e.releasePromise(m.From)
	}
}

// releasePromise ends the promise to a coordinator that has stopped echoing, and skips the wait for
// its silence.
func (e *election) releasePromise(coordinator string) {
	r := e.replica
	if e.by == coordinator {
		e.answered, e.by = Instant{}, ""
	}
	if e.leader == coordinator && r.lead == nil {
		r.log.forgetLeader()
		// Just over deadtime plus the allowance for clock drift, so the ranks still apply.
		e.heard = r.now.Add(-(r.deadtime() + r.deadtime()/98))
		e.tried = Instant{}
	}
}
