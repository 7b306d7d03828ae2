package cluster

import (
	"slices"
	"time"
)

// meet is the meeting of two lineages.
//
// A node that cannot decide alone gives way to an active coordinator at once.
// Between two active coordinators one frozen pair decides: how long each has
// been coordinator since the fork, and its rank. Both see the same pair, so
// both judge the same. The loser saves its log aside, empties its store and
// joins as a learner; nobody stops anything before the winner's order, which
// is the record that takes the loser in (decide.go, adoptions).
func (r *replica) meet(m *Message) {
	h := m.Hello
	if r.outlived(m.Lineage) != "" {
		r.greet(m.From) // its store is an old one: it gives way
		return
	}
	if !h.Lead {
		switch {
		case r.active():
			r.greet(m.From) // so that it learns who decides here
		case h.Heir && r.log != nil && !r.keepsTo(m):
			// This store is from before the other's history began: neither can elect
			// anybody with the other's vote.
			r.surrender(m.From)
		}
		return
	}
	if r.log == nil {
		return
	}
	if !r.active() && r.log.soleVoter() {
		r.setOutdone(true)
	}
	if h.Meet != r.id.Lineage || h.MeetStart != r.opts.Start {
		r.greet(m.From) // what it says is about an earlier life of this node, or about none
		return
	}
	if len(r.conf().Voters()) > 2 && len(r.log.state.Voters) > 1 && !h.Heir {
		if h.Alone && r.sibling(m) {
			r.greet(m.From) // it went on alone when there were two, and gives way
			return
		}
		if r.undecided() {
			r.greet(m.From)
			r.surrender(m.From)
			return
		}
		// Three votes and more never fork: this is a node of another making.
		r.explain("%s belongs to another cluster's history, and the two are kept apart: empty the state directory of the node whose history is not wanted, to let it join the other", m.From)
		return
	}
	if !r.active() {
		if r.follow.from != "" && r.keepsTo(m) {
			return // there is a coordinator here: it will meet the other
		}
		r.surrender(m.From)
		return
	}
	if r.log.soleVoter() && h.Voters > 1 && r.sibling(m) {
		// The other one of two has gone on alone too, and has taken others in since
		// an operator said that this node was off: there is a majority there.
		r.greet(m.From)
		r.surrender(m.From)
		return
	}
	if alone := r.log.soleVoter(); alone != h.Alone {
		// Who has not gone on alone can commit nothing without the other, who has.
		r.greet(m.From)
		if !alone {
			r.surrender(m.From)
		}
		return
	}
	mine, theirs := r.ledAtMeeting(m.Lineage), h.Led
	if forks := r.log.state.Forks; forks > 0 && h.Forks > 0 && forks != h.Forks {
		// Between two forks there were two that decided: what they have confirmed counts more
		// than what one has decided alone, for however long.
		mine, theirs = int64(forks), int64(h.Forks)
	}
	if theirs > mine || theirs == mine && h.Rank < r.conf().Rank(r.node) {
		r.greet(m.From) // the last word of this lineage: the pair, for the winner
		r.surrender(m.From)
		return
	}
	r.greet(m.From)
}

// keepsTo reports whether this node stays with its coordinator though it has met another
// history. One that comes from its own began because that coordinator was silent: it is
// followed as soon as this node could vote for another one.
func (r *replica) keepsTo(m *Message) bool {
	h := m.Hello
	if h.Heir && m.From == r.follow.from {
		return false // its own coordinator has begun that history
	}
	return r.inContact() && !(h.Heir && r.due(r.elect.heard, r.deadtime()-r.keepalive()))
}

// outlived is the lineage if it was given up for this node's; else it is empty.
func (r *replica) outlived(lineage string) string {
	if r.log == nil || lineage == "" || !slices.Contains(r.log.state.Outlived, lineage) {
		return ""
	}
	return lineage
}

// setOutdone notes whether another history decides. It is stored: a daemon that begins
// anew before the other has taken this node in must not decide by its own log either.
func (r *replica) setOutdone(outdone bool) {
	if r.id.Outdone != outdone {
		r.id.Outdone = outdone
		id := r.id
		r.store(Store{Identity: &id})
	}
}

// sibling reports whether a Hello comes from a history that was forked from the
// same one as this node's, or from what has become of one.
func (r *replica) sibling(m *Message) bool {
	s, h := r.log.state, m.Hello
	if m.Lineage == r.id.Lineage || h.Heir || slices.Contains(s.Past, m.Lineage) {
		return false // the one comes from the other
	}
	return r.id.Parent != "" && m.Parent == r.id.Parent || h.Origin != "" && h.Origin == s.origin()
}

// origin is the lineage that this one comes from in the end: every fork keeps it.
func (s *state) origin() string {
	if len(s.Past) > 0 {
		return s.Past[0]
	}
	return s.Lineage
}

// pastKept is how many lineages a state remembers to have come from.
const pastKept = 20

// descend begins a new lineage.
func (s *state) descend(lineage string) {
	s.Past = append(slices.Clone(s.Past), s.Lineage)
	if len(s.Past) > pastKept {
		s.Past = slices.Delete(s.Past, 1, 2)
	}
	s.Parent, s.Lineage, s.Forks = s.Lineage, lineage, s.Forks+1
}

// ledAtMeeting is how long this node had been coordinator of its lineage when it
// first met the other, in nanoseconds.
func (r *replica) ledAtMeeting(lineage string) int64 {
	led, ok := r.lead.met[lineage]
	if !ok {
		led = int64(r.now.Shortest(r.lead.led) / time.Millisecond * time.Millisecond)
		r.lead.met[lineage] = led
	}
	return led
}

// expelled is a node whose raft id is no longer its own: it was taken for one
// without a store, or it came back with an old disk. What it may have promised
// under that id counts no longer, so it joins anew.
func (r *replica) expelled(by string) {
	r.note("warn", "rejoin", "", "", "the store of this node is no longer part of the cluster: it is set aside, and this node joins anew")
	r.restartEmpty(by)
}

// overruled is a node that has committed, after an entry, what the others have decided
// otherwise since: too many of them had lost it. They are the majority, so it joins anew.
func (r *replica) overruled(by string, after uint64) {
	if r.busy() || r.log.ready != nil {
		return // it will be said again
	}
	r.note("error", "rejoin", "", "", "decisions that are stored here were lost by the others, and %s decides without them: this node sets its log aside and joins anew", by)
	if s, err := r.log.stateAtEnd(func(*state) bool { return true }); err == nil {
		r.drop(s, func(n Notice) bool { return n.Index > after })
	}
	r.restartEmpty(by)
}

// drop keeps the orders of a history that is given up for the other one's.
func (r *replica) drop(s *state, lost func(Notice) bool) {
	r.healed, r.gaveUp, r.gaveUpWall = true, r.awake, r.now.Wall
	for _, n := range s.History {
		if n.Kind == "order" && lost(n) {
			r.dropped = append(r.dropped, n)
		}
	}
}

// surrender gives this node's lineage up for the other node's. What runs here
// goes on running.
func (r *replica) surrender(to string) {
	if r.busy() || r.log.ready != nil {
		return // the two will meet again in a moment
	}
	r.note("warn", "heal", "", "", "%s decides for the cluster: this node sets its own log aside and follows", to)
	if r.log.state.isVoter(r.log.id) { // without one that has no vote it may go on
		r.former = r.id.Lineage
	}
	forked := r.forkWall()
	r.drop(r.log.state, func(n Notice) bool { return n.Wall >= forked })
	// The store keeps the old log until the winner has taken this node in: if it
	// dies before that, nothing is lost.
	r.laid = &laidAside{log: r.log, id: r.id, to: to, at: r.now, kin: r.kin}
	r.forgetHistory()
	r.greet(to)
}

// laidAside is a history that this node has given up but still has stored.
type laidAside struct {
	log *raftLog
	id  Identity
	to  string // whom it gave way to
	at  Instant
	kin map[string]Instant
}

// takeBack returns to a history that was laid aside when the winner of the heal
// has fallen silent before it took this node in.
func (r *replica) takeBack() {
	l := r.laid
	if l == nil || r.busy() || r.log != nil && r.log.ready != nil {
		return
	}
	heard := l.at
	if h := r.heard[l.to]; h.Boot > heard.Boot {
		heard = h
	}
	if !r.due(heard, r.deadtime()) {
		return
	}
	r.note("warn", "heal", "", "", "%s has fallen silent before it took this node in: this node goes back to its own log", l.to)
	r.log, r.id, r.kin, r.laid, r.healed, r.dropped, r.former = l.log, l.id, l.kin, nil, false, nil, ""
	r.decided = decision{}
	r.unfollow()
	r.elect.restart(r.now)
	r.touch()
	r.up.opened()
}

// restartEmpty sets the store aside and says Hello without one.
func (r *replica) restartEmpty(to string) {
	r.forgetHistory()
	id := r.id
	r.after(Store{Aside: true, Reset: true, Identity: &id}, func() {
		r.greet(to)
	})
}

// forgetHistory leaves this node without a history, as far as it tells others.
func (r *replica) forgetHistory() {
	r.up.givenUp()
	r.endLead()
	r.log, r.view = nil, nil
	r.unfollow()
	r.id = Identity{Format: StoreFormat, Node: r.node}
	r.touch()
}

// forkWall is when this lineage began, for telling which orders are its own.
func (r *replica) forkWall() int64 {
	for _, n := range slices.Backward(r.log.state.History) {
		if n.Kind == "forked" {
			return n.Wall
		}
	}
	return 0
}

// alone reports whether an order stored here is stored nowhere else.
func (r *replica) alone() bool {
	return r.log != nil && len(r.log.state.Voters) == 1 && len(r.ruling().Voters()) == 2
}
