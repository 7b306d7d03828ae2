package consensus

import (
	"time"

	"haven/cluster/protocol"
	"haven/internal/clock"
)

// election is this node's state in elections. They use no random timeouts: a follower's raft
// is never ticked. Instead it is made to forget a silent leader, and to campaign after a
// delay that depends on its rank.
type election struct {
	replica *Member

	heard    clock.Instant // the leader's last heartbeat, or the start of the daemon
	Leader   string        // sender of that heartbeat
	answered clock.Instant // newest beat this node answered: its promise not to vote
	by       string        // the coordinator that has the promise
	daemon   messageSeq    // its boot and daemon start, and the number of that beat
	tried    clock.Instant // newest Campaign
	since    clock.Instant // when this node became a candidate, after the pre-vote
	start    clock.Instant // of this daemon, which does not know the previous daemon's promises

	complete bool // this daemon has caught up with the coordinator at least once
	fresh    bool // the lineage began under this daemon, so there are no earlier promises
	Forked   bool // this daemon has gone on alone itself

	KnownApplied appliedMark // newest entry that any node of this lineage has applied
}

// PreviousLeader returns the last other node that this one knew as the leader, or "".
func (r *Member) PreviousLeader() string { return r.Elect.Leader }

// restart counts the leader's silence from now.
func (e *election) restart() { e.heard = e.replica.Now }

// discountPause keeps a pause of this node from counting as the leader's silence.
func (e *election) discountPause(later func(clock.Instant) clock.Instant) { e.heard = later(e.heard) }

// logResumed is called when this node returns to a log that it had abandoned.
func (e *election) logResumed() {
	e.restart()
	e.KnownApplied = appliedMark{}
}

// logOpened is called for a new log, in which this node has promised nothing yet.
func (e *election) logOpened() {
	e.logResumed()
	e.answered = clock.Instant{}
	e.complete = false
}

// lineageBegins is called before this daemon stores the first state of a lineage.
func (e *election) lineageBegins() { e.fresh = true }

// tookLog is called when a witness has passed on its log. It will now vote for this node, which asks at once.
func (e *election) tookLog() { e.tried = clock.Instant{} }

// wentAlone is called when this daemon makes itself the only voter.
func (e *election) wentAlone() { e.Forked = true }

// replaces records the leader whose silence causes the next election.
func (e *election) replaces(leader string) { e.Leader = leader }

// promise counts a beat as the leader's heartbeat, and promises its sender not to vote for a
// while (mayVote).
func (e *election) promise(beat *protocol.Message) {
	e.heard = e.replica.Now
	e.Leader = beat.From
	e.answered = e.replica.Now
	e.by = beat.From
	e.daemon = messageSeq{beat.Boot, beat.Start, beat.Count}
}

// CaughtUp records that this node has applied everything that the newest beat announced. It
// also runs between beats, because the next one may never come.
func (e *election) CaughtUp() {
	r := e.replica
	if r.Follow.From != "" && r.Log.Applied >= r.Follow.goal {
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
	if r.DiskBehind() {
		return false // the vote could not be stored
	}
	if len(r.Config().Voters()) == 2 && len(r.Log.State.Voters) == 2 {
		return true
	}
	promise := r.promise()
	if r.Now.Shortest(e.start) < promise && !e.fresh && !r.Log.SoleVoter() {
		return false
	}
	return e.answered.IsZero() || r.Now.Shortest(e.answered) >= promise
}

// StepRaft passes a message to raft, unless it is about a vote that must be refused.
func (e *election) StepRaft(m *protocol.Message, late bool) {
	r := e.replica
	in, ok := r.Log.read(m)
	if !ok {
		return
	}
	switch in.kind {
	case raftAppendResponse:
		r.Stale = true // a learner may have caught up
		if !late && r.Log.lostBy(in) {
			r.Log.resetProgress(in.GetFrom())
		}
	case raftVote:
		r.handOverLog(m, in.candidate(r.Log))
		if !e.mayVote() || e.unelectable(in.candidate(r.Log)) {
			return
		}
		if r.Lead != nil && r.Lead.SaidBye {
			in.handOver()
		}
	case raftFromLeader:
		if in.GetTerm() >= r.Log.Term() && !late && !r.Follow.hadBye(m.From, in.GetTerm()) {
			e.heard = r.Now
			e.Leader = m.From
		}
	}
	if r.DiskBehind() {
		r.Log.skipCommitted(in)
	}
	if r.Log.contradicts(in) {
		r.Heal.logDiverged(m.From, in.GetIndex())
		return
	}
	r.Log.askForLost(in)
	if err := r.Log.step(in); err != nil {
		r.Fatal(err.Error())
	}
}

// Run does this node's part in electing a coordinator. The first matching row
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
func (e *election) Run() {
	r := e.replica
	l := r.Log
	if l != nil && r.Lead != nil && !l.IsLeader() {
		r.Deposed()
	}
	if l == nil || r.DiskBusy() || r.Removed() {
		return
	}
	switch {
	case l.IsLeader():
		if r.Lead == nil {
			r.Lead = &Leadership{Term: l.Term(), ElectedAt: r.Now, met: map[string]int64{}, Unstored: map[string]uint64{}}
			r.Observer.Won()
		}
	case !l.State.IsVoter(l.ID) || l.Ready != nil || l.OfWitness():
		// This node may be a voter without knowing it yet, and raft refuses to vote while
		// it believes in a leader.
		if l.Ready == nil && l.follows() && r.SurelyElapsed(e.heard, r.promise()) {
			l.forgetLeader()
		}
	case l.SoleVoter():
		e.campaignAlone()
	default:
		if l.State.IsLosingVote(r.Self) && !r.SurelyElapsed(e.heard, 3*r.Deadtime()) {
			return
		}
		e.campaignByRank()
	}
}

// campaignAlone elects the only voter, unless its peer may be deciding too.
func (e *election) campaignAlone() {
	r := e.replica
	if r.Twins.mayBeDisplaced() {
		return
	}
	for _, peer := range r.QuorumConfig().Voters() {
		if peer != r.Self && r.mustHear(peer) {
			return
		}
	}
	// A sole voter listens for deadtime after its start. Its peer may have gone on alone
	// meanwhile, and both would start the same groups.
	if len(r.QuorumConfig().Voters()) == 2 && !e.Forked && !r.SurelyElapsed(e.start, r.Deadtime()) {
		return
	}
	// A coordinator that gave up its vote may still have a leader lease from this node's answer,
	// until its Bye.
	if !e.answered.IsZero() && !r.SurelyElapsed(e.answered, r.promise()) {
		return
	}
	r.Log.campaign()
	r.ProcessReady()
}

// campaignByRank forgets a silent leader, and asks for votes when it is this node's turn.
func (e *election) campaignByRank() {
	r := e.replica
	l := r.Log
	k := r.Keepalive()
	pace := r.Pace()
	rank := time.Duration(r.Config().Rank(r.Self))
	if rank < 0 { // it is no longer configured
		rank = time.Duration(len(r.Config().Nodes))
	}
	if l.isCandidate() {
		// Let a running election finish. If messages were lost or the vote was split, the rank
		// decides which node retries first.
		if e.since.IsZero() {
			e.since = r.Now
		}
		if !r.SurelyElapsed(e.since, pace+r.Slack()/4+rank*pace/2) {
			return
		}
	}
	e.since = clock.Instant{}
	if !r.SurelyElapsed(e.heard, r.promise()) {
		return
	}
	if l.follows() {
		l.forgetLeader() // first, or raft would keep refusing to vote
	}
	if e.unelectable(l.end()) {
		return
	}
	if !r.SurelyElapsed(e.heard, r.Deadtime()+rank*pace/4) || !e.tried.IsZero() && !r.SurelyElapsed(e.tried, pace/2+rank*pace/4) {
		return
	}
	if !e.mayVote() {
		r.WakeIn(k / 4)
		return
	}
	e.tried = r.Now
	l.campaign()
	r.ProcessReady()
}

// ByeFrom handles a coordinator's announcement that it has stopped deciding.
func (e *election) ByeFrom(m *protocol.Message) {
	r := e.replica
	if m.Leave.Term >= r.Log.Term() && !r.Follow.hadBye(m.From, m.Leave.Term) { // a repetition would restart the ranks' delays
		if r.Follow.From == m.From {
			r.Follow.bye = true
		}
		e.releasePromise(m.From)
	}
}

// endsPromise reports whether m is a Bye that was sent after the beat that has this node's promise.
// That is true of it even if another message has overtaken it.
func (e *election) endsPromise(m *protocol.Message) bool {
	return m.Leave != nil && e.by == m.From && e.daemon.boot == m.Boot && e.daemon.start == m.Start && m.Count > e.daemon.count
}

// restarted ends the promise to a coordinator whose daemon has restarted. Starts are ordered
// only within one boot.
func (e *election) restarted(m *protocol.Message) {
	if e.by == m.From && e.daemon.boot == m.Boot && StartedBefore(e.daemon.start, m.Start) {
		e.releasePromise(m.From)
	}
}

// releasePromise ends the promise to a coordinator that has stopped echoing, and skips the wait for
// its silence.
func (e *election) releasePromise(coordinator string) {
	r := e.replica
	if e.by == coordinator {
		e.answered = clock.Instant{}
		e.by = ""
	}
	if e.Leader == coordinator && r.Lead == nil {
		r.Log.forgetLeader()
		// Just over deadtime plus the allowance for clock drift, so the ranks still apply.
		e.heard = r.Now.Add(-(r.Deadtime() + r.Deadtime()/98))
		e.tried = clock.Instant{}
	}
}
