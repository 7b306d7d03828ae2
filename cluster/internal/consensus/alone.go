package consensus

import (
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/config"
	"haven/internal/clock"
)

// ContinueWithoutPeer lets one of two voters continue without the other:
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
func (r *Member) ContinueWithoutPeer() {
	cfg := r.QuorumConfig()
	if r.Heal.abandoned != nil {
		r.Heal.resumeAbandoned()
		return
	}
	voters := cfg.Voters()
	if r.Leaving || r.DiskBusy() || len(voters) != 2 || !slices.Contains(voters, r.Self) || r.IsWitness(r.Self) || r.Twins.mayBeDisplaced() {
		return
	}
	peer := voters[1-slices.Index(voters, r.Self)]
	if r.Log != nil && r.Log.SoleVoter() && !r.mustHear(peer) {
		r.Race.end()
		return
	}
	if r.Log != nil && !r.Log.State.OnlyVoters(r.Self, peer) {
		return // a third voter may still connect the two
	}
	switch cfg.TwoNode {
	case config.Takeover:
		r.takeOver(peer)
	case config.TwoNodeFence:
		r.Race.fenceAndGoOn(peer)
	case config.StopAlone:
		// This daemon must have heard the peer, or it may lack entries that only the peer had.
		// The peer must have rebooted, because nothing else ends the groups it ran before.
		_, stayed := r.HeardInLineage[peer]
		if r.Log != nil && stayed && r.Log.State.IsVoter(r.Log.ID) && r.LastMessage[peer].boot != r.Log.State.Node(peer).Boot {
			r.forkForEmptyPeer(peer)
		}
	}
}

// forkForEmptyPeer goes on alone if the peer is up but has lost its store, and so its vote.
// It reports whether that is the case. The peer reports its running groups when it joins.
func (r *Member) forkForEmptyPeer(peer string) bool {
	since, ever := r.HeardInLineage[peer]
	f, ok := r.RecentHello(peer)
	if !ok || !f.Hello.Empty || !r.SurelyElapsed(r.Started, r.Deadtime()) || ever && !r.SurelyElapsed(since, r.Deadtime()) {
		return false
	}
	if r.Log.Pristine() {
		return true // it is about to get its first state
	}
	r.Fork(peer, r.Now.Add(-r.LongestDeadtime()), fmt.Sprintf("%s has an empty store: this node goes on alone, and lets it join", peer), false)
	return true
}

// takeOver implements the "takeover" rows of ContinueWithoutPeer.
func (r *Member) takeOver(peer string) {
	since, ever := r.HeardInLineage[peer]
	if ever && r.Log != nil && r.upToDate() {
		if !r.SurelyElapsed(since, r.Deadtime()) {
			return
		}
	} else if f, ok := r.RecentHello(peer); ok && r.Log != nil && f.Hello.Empty {
		// The peer has lost its store, so this one is the only copy. The exception is a
		// cluster that is being formed: the peer is about to get its first state.
		if !r.SurelyElapsed(r.Started, r.Deadtime()) || r.Log.Pristine() {
			return
		}
	} else {
		// This node booted alone, so its store may be older than the peer's. Its own
		// boot_alone setting decides.
		if r.bootAlone() != config.BootTakeover || !r.SurelyElapsed(r.Started, r.Initdead()) {
			return
		}
		if heard, ok := r.Heard[peer]; ok && !r.SurelyElapsed(heard, r.Deadtime()) {
			return // the peer is up, and the two will meet
		}
	}
	if r.Log == nil {
		if r.ID.Lineage == "" {
			r.Note(api.LevelWarn, api.NoticeAlone, "", "", "%s has not been heard for initdead: this node forms the cluster alone", peer)
			r.Formation.createAlone()
		}
		return
	}
	if !ever {
		since = r.Started
	}
	r.Fork(peer, since, fmt.Sprintf("%s has been silent for %v: this node goes on alone (two_node = \"takeover\")",
		peer, r.Deadtime().Round(time.Millisecond)), false)
}

// MayBeAloneToo returns the other of two voters if this node is alone and the other may be
// too, or "". The voters must not change meanwhile: two lineages heal only if both know
// that there are two voters (heal.go).
func (l *Log) MayBeAloneToo(self string) string {
	if !l.Alone() {
		return ""
	}
	for _, peer := range l.State.QuorumConfig().Voters() {
		if ns := l.State.Node(peer); peer != self && ns.MayBeRunning(ns.Boot) {
			return peer
		}
	}
	return ""
}

// Fork makes this node the only voter of a new lineage, in one transaction, and reports
// whether it did. It treats its whole log as committed, because the peer may have committed
// any of it. The log must then have no voters but this node and the peer; a learner also
// needs a complete copy. The snapshot is one entry and one term beyond the log, so a peer
// with the same log cannot mistake the fork for its own lineage.
//
// off means that the peer was fenced, or that an operator confirmed that it is off.
func (r *Member) Fork(peer string, since clock.Instant, why string, off bool) bool {
	l := r.Log
	if l.Applied == 0 || !r.upToDate() && !off && r.bootAlone() != config.BootTakeover {
		return false // a learner without a complete copy
	}
	s, err := l.StateAtEnd(func(s *state.State) bool { return off || len(s.QuorumConfig().Voters()) == 2 })
	switch {
	case err != nil:
		// The peer may have acted on the unreadable entry, so it cannot be skipped.
		r.WaitReason.explain(r.Context, "%s does not go on alone: %v", r.Self, err)
		return false
	case s == nil:
		return false // uncommitted entries change the number of voters
	}
	if !s.OnlyVoters(r.Self, peer) {
		return false
	}
	if s.PairIndex >= l.Applied && !off {
		return false // only a commit after that change proves that the peer knows of it
	}
	if off {
		s.ConfirmPeerOff(peer)
	}
	if s.Node(r.Self).Boot != r.Options.Boot || !r.upToDate() {
		s.AssumeStale(r.Self, peer)
		if _, met := r.RecentHello(peer); !met {
			s.PresumeNewest(l.Last()+1, peer)
		}
	}
	s.OutdateOtherLineages()
	r.forkFrom(s, peer, since, why)
	return true
}

// forkFrom goes on without the peer. s is the state at the end of this node's log.
func (r *Member) forkFrom(s *state.State, peer string, since clock.Instant, why string) {
	s.EvictPeer(peer)
	r.Note(api.LevelWarn, api.NoticeAlone, "", "", "%s", why)
	s.AppendHistory(api.Notice{Timestamp: r.Now.Wall, Level: api.LevelWarn, Kind: api.NoticeForked, Node: r.Self, Text: r.Self + " went on alone without " + peer + ": " + why})
	r.beginAlone(s, peer, func() {
		r.Elect.replaces(peer)
		r.Heard[peer] = since // its silence has lasted deadtime already
	})
}

// beginAlone begins a new lineage with s, in which this node is the only voter, and calls then once that is stored.
// absent is the other one of two nodes, or "".
func (r *Member) beginAlone(s *state.State, absent string, then func()) {
	l := r.Log
	id := max(l.ID, 1)
	s.Fork(hex.EncodeToString(r.Options.Random(16)), r.Self, id, absent)
	r.beginLineage(s, id, l.Last()+1, l.Term()+1, func() {
		r.Elect.wentAlone()
		then()
	})
}

// upToDate reports whether this node has every decision of its lineage, as far as it can
// tell. A learner may have been away since its goodbye, and a voter's store may have been
// rolled back.
func (r *Member) upToDate() bool {
	return r.Log.State.IsVoter(r.Log.ID) && !r.Elect.LacksDecisions() || r.Elect.complete
}

// Alone reports whether one of two nodes is the only voter, so orders are stored on one node
// only. l may be nil.
func (l *Log) Alone() bool {
	return l != nil && len(l.State.Voters) == 1 && len(l.State.QuorumConfig().Voters()) == 2
}

// mustHear reports whether this sole voter must hear or fence its peer before it decides.
// That is so if it has booted under boot_alone = "fence" (the peer may have fenced it and
// gone on), if it has heard the peer act as coordinator, or if the peer is the sole voter of
// another lineage and has booted too. Otherwise, under "wait", the peer never goes on alone.
func (r *Member) mustHear(peer string) bool {
	cfg := r.QuorumConfig()
	if len(cfg.Voters()) != 2 || cfg.TwoNode == config.Takeover || r.Log.Applied == 0 || r.Elect.Forked || r.IsWitness(peer) {
		return false
	}
	if _, follows := r.HeardInLineage[peer]; follows {
		return false // the peer follows this node's log
	}
	f, heard := r.RecentHello(peer)
	rival := heard && f.Hello.Alone && f.Lineage != r.ID.Lineage
	if !r.ID.RivalSeen && (r.inSinceBoot() || !rival && !(cfg.UsesTwoNodeFencing() && cfg.BootAlone == config.BootFence)) {
		return false
	}
	switch {
	case !heard:
		return true
	case f.Lineage == "":
		return false // the peer's store is empty
	case f.Hello.Lead || f.Hello.Voters == 0:
		return true // the peer is a coordinator and the two will meet, or it has sent no Hello yet
	case f.Hello.JoinedThisBoot:
		return true // only the peer's daemon restarted: its groups run, and it will decide again
	}
	// Both sole voters have just booted and run nothing, so the rank decides.
	return f.Hello.Alone && cfg.Rank(peer) < cfg.Rank(r.Self)
}

// inSinceBoot reports whether the log has taken this node in during its current boot.
func (r *Member) inSinceBoot() bool { return r.Log.State.Node(r.Self).Boot == r.Options.Boot }

// Retiring reports whether self is the only configured voter, while the peer, which is no
// longer configured, still has its vote.
func (l *Log) Retiring(self, peer string) bool {
	s := l.State
	voters := l.State.Config.Voters()
	ns := s.Nodes[peer]
	return l.Applied > 0 && len(voters) == 1 && voters[0] == self && len(s.Voters) == 2 &&
		s.IsVoter(l.ID) && ns != nil && ns.Retired != nil && s.IsVoter(ns.RaftID)
}

// isOneOfTwoVoters reports whether the rules for two nodes apply to this one.
func (r *Member) isOneOfTwoVoters() bool {
	voters := r.QuorumConfig().Voters()
	return len(voters) == 2 && slices.Contains(voters, r.Self)
}

// HasForked reports whether this daemon has ever made itself the only voter.
func (r *Member) HasForked() bool { return r.Elect.Forked }
