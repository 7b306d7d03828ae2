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
	cfg := r.quorumConfig()
	if r.heal.abandoned != nil {
		r.heal.resumeAbandoned()
		return
	}
	voters := cfg.Voters()
	if r.leaving || r.disk.busy() || len(voters) != 2 || !slices.Contains(voters, r.node) || r.isWitness(r.node) || r.twins.mayBeDisplaced() {
		return
	}
	peer := voters[1-slices.Index(voters, r.node)]
	if r.log != nil && r.log.soleVoter() && !r.mustHear(peer) {
		r.race.end()
		return
	}
	if r.log != nil && !r.log.state.onlyVoters(r.node, peer) {
		return // a third voter may still connect the two
	}
	switch cfg.TwoNode {
	case config.Takeover:
		r.takeOver(peer)
	case config.TwoNodeFence:
		r.race.fenceAndGoOn(peer)
	case config.StopAlone:
		// This daemon must have heard the peer, or it may lack entries that only the peer had.
		// The peer must have rebooted, because nothing else ends the groups it ran before.
		_, stayed := r.heardInLineage[peer]
		if r.log != nil && stayed && r.log.state.isVoter(r.log.id) && r.lastMessage[peer].boot != r.log.state.node(peer).Boot {
			r.forkForEmptyPeer(peer)
		}
	}
}

// forkForEmptyPeer goes on alone if the peer is up but has lost its store, and so its vote.
// It reports whether that is the case. The peer reports its running groups when it joins.
func (r *replica) forkForEmptyPeer(peer string) bool {
	since, ever := r.heardInLineage[peer]
	f, ok := r.discovery.recent(peer)
	if !ok || !f.hello.Empty || !r.surelyElapsed(r.started, r.deadtime()) || ever && !r.surelyElapsed(since, r.deadtime()) {
		return false
	}
	if r.log.pristine() {
		return true // it is about to get its first state
	}
	r.fork(peer, r.now.Add(-r.longestDeadtime()), fmt.Sprintf("%s has an empty store: this node goes on alone, and lets it join", peer), false)
	return true
}

// takeOver implements the "takeover" rows of goOnAlone.
func (r *replica) takeOver(peer string) {
	since, ever := r.heardInLineage[peer]
	if ever && r.log != nil && r.upToDate() {
		if !r.surelyElapsed(since, r.deadtime()) {
			return
		}
	} else if f, ok := r.discovery.recent(peer); ok && r.log != nil && f.hello.Empty {
		// The peer has lost its store, so this one is the only copy. The exception is a
		// cluster that is being formed: the peer is about to get its first state.
		if !r.surelyElapsed(r.started, r.deadtime()) || r.log.pristine() {
			return
		}
	} else {
		// This node booted alone, so its store may be older than the peer's. Its own
		// boot_alone setting decides.
		if r.bootAlone() != config.BootTakeover || !r.surelyElapsed(r.started, r.initdead()) {
			return
		}
		if heard, ok := r.heard[peer]; ok && !r.surelyElapsed(heard, r.deadtime()) {
			return // the peer is up, and the two will meet
		}
	}
	if r.log == nil {
		if r.id.Lineage == "" {
			r.note(LevelWarn, NoticeAlone, "", "", "%s has not been heard for initdead: this node forms the cluster alone", peer)
			r.formation.createAlone()
		}
		return
	}
	if !ever {
		since = r.started
	}
	r.fork(peer, since, fmt.Sprintf("%s has been silent for %v: this node goes on alone (two_node = \"takeover\")",
		peer, r.deadtime().Round(time.Millisecond)), false)
}

// mayBeAloneToo returns the other of two voters if this node is alone and the other may be
// too, or "". The voters must not change meanwhile: two lineages heal only if both know
// that there are two voters (heal.go).
func (l *raftLog) mayBeAloneToo(self string) string {
	if !l.alone() {
		return ""
	}
	for _, peer := range l.state.quorumConfig().Voters() {
		if ns := l.state.node(peer); peer != self && ns.mayBeRunning(ns.Boot) {
			return peer
		}
	}
	return ""
}

// fork makes this node the only voter of a new lineage, in one transaction, and reports
// whether it did. It treats its whole log as committed, because the peer may have committed
// any of it. The log must then have no voters but this node and the peer; a learner also
// needs a complete copy. The snapshot is one entry and one term beyond the log, so a peer
// with the same log cannot mistake the fork for its own lineage.
//
// off means that the peer was fenced, or that an operator confirmed that it is off.
func (r *replica) fork(peer string, since Instant, why string, off bool) bool {
	l := r.log
	if l.applied == 0 || !r.upToDate() && !off && r.bootAlone() != config.BootTakeover {
		return false // a learner without a complete copy
	}
	s, err := l.stateAtEnd(func(s *state) bool { return off || len(s.quorumConfig().Voters()) == 2 })
	switch {
	case err != nil:
		// The peer may have acted on the unreadable entry, so it cannot be skipped.
		r.waitReason.explain(r.step, "%s does not go on alone: %v", r.node, err)
		return false
	case s == nil:
		return false // uncommitted entries change the number of voters
	}
	if !s.onlyVoters(r.node, peer) {
		return false
	}
	if s.PairIndex >= l.applied && !off {
		return false // only a commit after that change proves that the peer knows of it
	}
	if ps := s.node(peer); off && ps.mayBeRunning(ps.Boot) {
		s.markOff(peer, ps)
	}
	if s.node(r.node).Boot != r.opts.Boot || !r.upToDate() {
		s.assumeStale(r.node, peer)
		if _, met := r.discovery.recent(peer); !met {
			s.presumeNewest(l.last()+1, peer)
		}
	}
	s.outdateOtherLineages()
	r.forkFrom(s, peer, since, why)
	return true
}

// forkFrom goes on without the peer. s is the state at the end of this node's log.
func (r *replica) forkFrom(s *state, peer string, since Instant, why string) {
	s.node(peer).RaftID = 0
	s.node(peer).Start = "" // when the peer returns, it must join again and report its groups (keptGroups)
	r.note(LevelWarn, NoticeAlone, "", "", "%s", why)
	s.remember(Notice{Timestamp: r.now.Wall, Level: LevelWarn, Kind: NoticeForked, Node: r.node, Text: r.node + " went on alone without " + peer + ": " + why})
	r.beginAlone(s, peer, func() {
		r.elect.replaces(peer)
		r.heard[peer] = since // its silence has lasted deadtime already
	})
}

// beginAlone begins a new lineage with s, in which this node is the only voter, and calls then once that is stored.
// absent is the other one of two nodes, or "".
func (r *replica) beginAlone(s *state, absent string, then func()) {
	l := r.log
	id := max(l.id, 1)
	s.forkLineage(hex.EncodeToString(r.opts.Random(16)))
	s.node(r.node).RaftID = id
	s.Voters, s.Learners, s.PairIndex, s.AbsentPeer = []uint64{id}, nil, 0, absent
	r.beginLineage(s, id, l.last()+1, l.term()+1, func() {
		r.elect.wentAlone()
		then()
	})
}

// upToDate reports whether this node has every decision of its lineage, as far as it can
// tell. A learner may have been away since its goodbye, and a voter's store may have been
// rolled back.
func (r *replica) upToDate() bool {
	return r.log.state.isVoter(r.log.id) && !r.elect.lacksDecisions() || r.elect.complete
}

// onlyVoters reports whether there are no voters other than these two.
func (s *state) onlyVoters(one, other string) bool {
	return !slices.ContainsFunc(s.Voters, func(id uint64) bool {
		n := s.nodeByID(id)
		return n != one && n != other
	})
}

// assumeStale adjusts the state of a node that goes on alone after it was off, and so may have
// missed its peer's decisions. Nodes that were out may run anything now. Groups that this node
// owned have no owner. Groups of other nodes keep running, but may not start.
func (s *state) assumeStale(node, peer string) {
	for name, ns := range s.Nodes {
		ns.In = ns.In || ns.EverJoined && name != peer && name != node
	}
	for _, g := range s.Groups {
		g.doubtDatabase(peer)
		switch g.Owner {
		case "":
		case node:
			g.Last, g.Owner = node, ""
		default:
			g.Unproven = true
		}
	}
}

// alone reports whether one of two nodes is the only voter, so orders are stored on one node
// only. l may be nil.
func (l *raftLog) alone() bool {
	return l != nil && len(l.state.Voters) == 1 && len(l.state.quorumConfig().Voters()) == 2
}

// mustHear reports whether this sole voter must hear or fence its peer before it decides.
// That is so if it has booted under boot_alone = "fence" (the peer may have fenced it and
// gone on), if it has heard the peer act as coordinator, or if the peer is the sole voter of
// another lineage and has booted too. Otherwise, under "wait", the peer never goes on alone.
func (r *replica) mustHear(peer string) bool {
	cfg := r.quorumConfig()
	if len(cfg.Voters()) != 2 || cfg.TwoNode == config.Takeover || r.log.applied == 0 || r.elect.forked || r.isWitness(peer) {
		return false
	}
	if _, follows := r.heardInLineage[peer]; follows {
		return false // the peer follows this node's log
	}
	f, heard := r.discovery.recent(peer)
	rival := heard && f.hello.Alone && f.lineage != r.id.Lineage
	if !r.id.RivalSeen && (r.inSinceBoot() || !rival && !(cfg.TwoFence() && cfg.BootAlone == config.BootFence)) {
		return false
	}
	switch {
	case !heard:
		return true
	case f.lineage == "":
		return false // the peer's store is empty
	case f.hello.Lead || f.hello.Voters == 0:
		return true // the peer is a coordinator and the two will meet, or it has sent no Hello yet
	case f.hello.JoinedThisBoot:
		return true // only the peer's daemon restarted: its groups run, and it will decide again
	}
	// Both sole voters have just booted and run nothing, so the rank decides.
	return f.hello.Alone && cfg.Rank(peer) < cfg.Rank(r.node)
}

// inSinceBoot reports whether the log has taken this node in during its current boot.
func (r *replica) inSinceBoot() bool { return r.log.state.node(r.node).Boot == r.opts.Boot }

// retiring reports whether self is the only configured voter, while the peer, which is no
// longer configured, still has its vote.
func (l *raftLog) retiring(self, peer string) bool {
	s, voters := l.state, l.state.Config.Voters()
	ns := s.Nodes[peer]
	return l.applied > 0 && len(voters) == 1 && voters[0] == self && len(s.Voters) == 2 &&
		s.isVoter(l.id) && ns != nil && ns.Retired != nil && s.isVoter(ns.RaftID)
}
