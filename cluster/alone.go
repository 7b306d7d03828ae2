package cluster

import (
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"haven/config"
)

// goOnAlone lets one of two voters continue without the other:
//
//	two_node  the peer                    this node
//	takeover  is silent for deadtime      forks; in a partition both do (heal.go)
//	takeover  has an empty store          forks, and takes the peer in
//	takeover  was never heard             forks after initdead, if boot_alone = "takeover"
//	fence     has an empty store          forks, and takes the peer in
//	fence     is silent                   fences the peer first (fence_race.go)
//	stop      booted with an empty store  forks, if this daemon knew the peer before
//	stop      is silent                   waits
//
// Under "takeover", a node that may lack decisions acts as if it had never heard the peer.
func (r *replica) goOnAlone() {
	cfg := r.ruling()
	if r.laid != nil {
		r.takeBack()
		return
	}
	voters := cfg.Voters()
	if r.leaving || r.disk.busy() || len(voters) != 2 || !slices.Contains(voters, r.node) {
		return
	}
	peer := voters[0]
	if peer == r.node {
		peer = voters[1]
	}
	if r.log != nil && r.log.soleVoter() && !r.mustHear(peer) {
		r.race.end()
		return
	}
	if r.log != nil && !r.log.state.onlyVote(r.node, peer) {
		return // a third still votes, and is all that the two hear of each other
	}
	switch cfg.TwoNode {
	case config.Takeover:
		r.takeOver(peer)
	case config.TwoNodeFence:
		r.race.fenceAndGoOn(peer)
	case config.StopAlone:
		// Only where this node has stayed: it may have what the peer has lost. And only
		// a peer that has booted: what its old life runs nobody else would end.
		_, stayed := r.heardInLineage[peer]
		if r.log != nil && stayed && r.log.state.isVoter(r.log.id) && r.newest[peer].boot != r.log.state.node(peer).Boot {
			r.forkForEmptyPeer(peer)
		}
	}
}

// forkForEmptyPeer goes on with a peer that lives and has lost its store: what is stored
// here is all there is, and an empty store has no vote. What the peer still runs
// it says when it is taken in.
func (r *replica) forkForEmptyPeer(peer string) bool {
	since, ever := r.heardInLineage[peer]
	f, ok := r.hellos[peer]
	if !ok || !f.hello.Empty || r.now.Longest(f.at) > r.deadtime() || !r.surelyElapsed(r.started, r.deadtime()) || ever && !r.surelyElapsed(since, r.deadtime()) {
		return false
	}
	r.fork(peer, r.now.Add(-r.deadtime()), fmt.Sprintf("%s has an empty store: this node goes on alone, and takes it in", peer), false)
	return true
}

func (r *replica) takeOver(peer string) {
	cfg := r.conf()
	since, ever := r.heardInLineage[peer]
	if ever && r.log != nil && r.upToDate() {
		if !r.surelyElapsed(since, r.deadtime()) {
			return
		}
	} else if f, ok := r.hellos[peer]; ok && r.log != nil && f.hello.Empty && r.now.Longest(f.at) <= r.deadtime() {
		// The peer has lost its store: what is stored here is all there is. Where two of
		// three form a cluster it is only about to have one.
		if !r.surelyElapsed(r.started, r.deadtime()) || r.log.pristine() && len(cfg.Voters()) > 2 {
			return
		}
	} else {
		// Booted alone: what is stored here may be older than what the peer has.
		// Whether to go on all the same is this node's own choice.
		if r.bootAlone() != config.BootTakeover || !r.surelyElapsed(r.started, cfg.Initdead) {
			return
		}
		if heard, ok := r.heard[peer]; ok && !r.surelyElapsed(heard, r.deadtime()) {
			return // it is there, and the two will find together
		}
	}
	if r.log == nil {
		if r.id.Lineage == "" {
			r.note("warn", "alone", "", "", "%s has not been heard for initdead: this node forms the cluster alone", peer)
			r.formation.createAlone()
		}
		return
	}
	if !ever {
		since = r.started
	}
	r.fork(peer, since, fmt.Sprintf("%s has been silent for %v: this node goes on alone (two_node = \"takeover\")", peer, r.deadtime().Round(time.Millisecond)), false)
}

// mayBeAloneToo names the other of two voters while this one decides without it
// and it may be doing the same. Two histories heal only while they know that they
// are two (heal.go): who votes must not be changed in one of them.
func (l *raftLog) mayBeAloneToo(self string) string {
	if !l.alone() {
		return ""
	}
	for _, peer := range l.state.ruling().Voters() {
		if ns := l.state.node(peer); peer != self && ns.mayLive(ns.Boot) {
			return peer
		}
	}
	return ""
}

// fork makes this node the only voter of a new lineage, in one transaction. It
// takes its whole log as committed first: the peer may have committed any of
// it. Only a node whose voters are then exactly itself and the peer may do
// this (or, as the learner of a sole voter, itself with a complete copy). The
// snapshot lies one entry and one term beyond the log, so that a peer whose
// log ends the same cannot mistake the fork for its own history.
//
// off says that the peer has been fenced, or that an operator vouches for it:
// in the life it was in it runs nothing any more.
func (r *replica) fork(peer string, since Instant, why string, off bool) bool {
	l := r.log
	if l.applied == 0 || !r.upToDate() && !off && r.bootAlone() != config.BootTakeover {
		return false // a learner without a complete copy
	}
	s, err := l.stateAtEnd(func(s *state) bool { return off || len(s.ruling().Voters()) == 2 })
	switch {
	case err != nil:
		// The peer may have acted on it: without it this would be another history.
		r.obstacle.explain(r.step, "%s does not go on alone: %v", r.node, err)
		return false
	case s == nil:
		return false // the end of the log makes it a cluster of another size
	}
	if !s.onlyVote(r.node, peer) {
		return false
	}
	if s.Pair >= l.applied && !off {
		return false // the peer may not know that they are two; what both have committed since would show it
	}
	s.descend(hex.EncodeToString(r.opts.Random(16)))
	id := max(l.id, 1)
	s.node(r.node).RaftID = id
	s.node(peer).RaftID = 0
	s.node(peer).Start = "" // when it returns it is taken in anew, with what it runs (adoptions)
	s.Voters, s.Learners, s.Pair, s.Peer = []uint64{id}, nil, 0, peer
	if ps := s.node(peer); off && ps.mayLive(ps.Boot) {
		s.markOff(peer, ps)
	}
	if s.node(r.node).Boot != r.opts.Boot || !r.upToDate() {
		s.doubt(r.node, peer)
		if f, met := r.hellos[peer]; !met || r.now.Longest(f.at) > r.deadtime() {
			s.presumeNewest(l.last()+1, peer)
		}
	}
	r.note("warn", "alone", "", "", "%s", why)
	s.remember(Notice{Wall: r.now.Wall, Level: "warn", Kind: "forked", Node: r.node, Text: r.node + " went on alone without " + peer + ": " + why})
	r.beginLineage(s, id, l.last()+1, l.term()+1, func() {
		// The peer's silence has lasted deadtime already.
		r.elect.leader, r.heard[peer], r.elect.forked = peer, since, true
	})
	return true
}

// upToDate reports whether this node has all that has been decided in its history, as
// far as it can know: a learner may have been away since its goodbye, and a voter's store
// may have gone back in time.
func (r *replica) upToDate() bool {
	return r.log.state.isVoter(r.log.id) && !r.lacksDecisions() || r.elect.complete
}

// onlyVote reports whether nobody votes but these two.
func (s *state) onlyVote(one, other string) bool {
	return !slices.ContainsFunc(s.Voters, func(id uint64) bool {
		n := s.nodeByID(id)
		return n != one && n != other
	})
}

// doubt is for a node that goes on alone after it was off, because it missed what its
// peer has decided meanwhile. Nodes that were out may run anything now. Groups that this
// node owned have no owner. Groups of other nodes keep running, but may not start.
func (s *state) doubt(node, peer string) {
	for name, ns := range s.Nodes {
		ns.In = ns.In || ns.Known && name != peer && name != node
	}
	for _, g := range s.Groups {
		switch g.Owner {
		case "":
		case node:
			g.Last, g.Owner = node, ""
		default:
			g.Unproven = true
		}
	}
}

// alone reports whether an order stored here is stored nowhere else.
func (l *raftLog) alone() bool {
	return l != nil && len(l.state.Voters) == 1 && len(l.state.ruling().Voters()) == 2
}

// mustHear reports whether this node, the last voter it knows of, has to hear
// its peer first, or to shoot first itself: it has booted under boot_alone = "fence",
// so the peer may have shot it and gone on; or it has heard the peer decide, or the
// peer is the last voter of another history and has booted as well. Otherwise, under
// "wait", the peer of a last voter never goes on by itself.
func (r *replica) mustHear(peer string) bool {
	cfg := r.ruling()
	if len(cfg.Voters()) != 2 || cfg.TwoNode == config.Takeover || r.log.applied == 0 || r.elect.forked {
		return false
	}
	if _, kin := r.heardInLineage[peer]; kin {
		return false // it follows this node's log
	}
	f, heard := r.hellos[peer]
	heard = heard && r.now.Longest(f.at) <= r.deadtime()
	rival := heard && f.hello.Alone && f.lineage != r.id.Lineage
	if !r.id.Outdone && (r.inSinceBoot() || !rival && !(cfg.TwoFence() && cfg.BootAlone == config.BootFence)) {
		return false
	}
	switch {
	case !heard:
		return true
	case f.lineage == "":
		return false // it has nothing
	case f.hello.Lead || f.hello.Voters == 0:
		return true // it decides, and the two are about to meet; or it has not said enough
	case f.hello.Lives:
		return true // only its daemon has begun anew: it will decide again, and its groups run
	}
	// Two last voters that have both just booted: nothing runs, one of them decides.
	return f.hello.Alone && cfg.Rank(peer) < cfg.Rank(r.node)
}

// inSinceBoot reports whether this node has been in since its machine has booted: only
// its daemon may have begun anew.
func (r *replica) inSinceBoot() bool { return r.log.state.node(r.node).Boot == r.opts.Boot }

// retiring reports whether this node stays alone of two: the other is no longer
// configured, and has died before its vote was taken.
func (l *raftLog) retiring(self, peer string) bool {
	s, voters := l.state, l.state.Config.Voters()
	ns := s.Nodes[peer]
	return l.applied > 0 && len(voters) == 1 && voters[0] == self && len(s.Voters) == 2 && s.isVoter(l.id) && ns != nil && ns.Gone != nil && s.isVoter(ns.RaftID)
}
