package cluster

import (
	"cmp"
	"fmt"
	"time"

	"haven/config"
)

// fenceRace implements two_node = "fence": when two nodes lose contact, one fences the other
// and goes on alone. Neither has quorum, so this decision cannot be a log entry. It is safe
// because a node goes on only after its fencing has succeeded.
type fenceRace struct {
	replica *replica
	intent  Intent // as stored
	raceProgress
}

// raceProgress is the progress of a fence race. The zero value means that there is no race.
type raceProgress struct {
	since  Instant // start of the delay before fencing; zero: not started
	stored bool    // the intent is on disk
	op     uint64  // Fence under way
	tries  int     // failed attempts
	reason string
}

// fenceAndGoOn fences a silent peer, and goes on alone once the peer is off. The peer's
// silence must last for deadtime:
//
//	this daemon                         the silence counts from
//	has heard the peer in this lineage  the peer's last message
//	finds an intent of this boot        its own start: the previous daemon died while fencing
//	has boot_alone = "fence"            its own start, but it also waits for initdead
//	otherwise                           never: the peer may have decided more since
//
// Then the first matching row applies:
//
//	the peer                                   this node
//	is in maintenance, or has no fence device  waits
//	owns nothing, and leaves a group alone     waits
//	is being fenced from here for a log entry  waits for the result
//	was fenced from here, or is out            goes on alone
//	otherwise                                  fences it after its delay
func (fr *fenceRace) fenceAndGoOn(peer string) {
	r := fr.replica
	if fr.op != 0 || !r.log.hasState() {
		return
	}
	if _, ever := r.heardInLineage[peer]; (!r.log.state.isVoter(r.log.id) || r.elect.lacksDecisions()) && (ever || r.bootAlone() != config.BootFence) {
		return // a learner, or a node that lacks decisions, goes on only after booting alone
	}
	if r.forkForEmptyPeer(peer) {
		return
	}
	since, ever := r.heardInLineage[peer]
	intent := fr.intent
	unfinished := intent.Target == peer && intent.Boot == r.opts.Boot
	switch {
	case ever:
	case unfinished:
		since = r.started
	case r.bootAlone() == config.BootFence:
		if !r.surelyElapsed(r.started, r.initdead()) {
			return
		}
		since = r.started
	default:
		return
	}
	if heard, ok := r.heard[peer]; ok && heard.Boot > since.Boot {
		since = heard // the peer is up, even if in another lineage
	}
	if !r.surelyElapsed(since, r.deadtime()) {
		if _, heard := r.heard[peer]; heard {
			fr.end() // keep the intent only if this daemon has never heard the peer
		}
		return
	}
	fr.peerIsSilent(peer, since)
}

// peerIsSilent goes on alone if the peer is known to be off, and otherwise fences it.
func (fr *fenceRace) peerIsSilent(peer string, since Instant) {
	r := fr.replica
	ns := r.log.state.node(peer)
	if (r.log.state.Maintenance || ns.Maintenance || r.log.state.onlyFinds(peer)) && ns.mayBeRunning(ns.Boot) || len(r.quorumConfig().Devices(peer)) == 0 {
		return
	}
	if call := r.observer.fenceCallFor(peer); call != nil && (call.running || call.succeeded && !fr.bootedSince(peer)) {
		// This node has begun to fence the peer for a coordinator, which may have been the
		// peer itself.
		if !call.running {
			r.fork(peer, since, fmt.Sprintf("%s has been fenced (%s): this node goes on alone", peer, call.reason), true)
		}
		return
	}
	if _, ever := r.heardInLineage[peer]; ever && ns.EverJoined && !ns.In && r.log.applied == r.log.last() {
		// The peer said goodbye or is already fenced.
		r.fork(peer, since, fmt.Sprintf("%s is known to be off: this node goes on alone", peer), true)
		return
	}
	fr.fenceInTurn(peer)
}

// fenceInTurn waits for this node's delay, stores the intent, and then calls the devices.
func (fr *fenceRace) fenceInTurn(peer string) {
	r := fr.replica
	cfg, ns := r.quorumConfig(), r.log.state.node(peer)
	delay := r.log.state.raceDelay(r.node, r.opts.Boot, peer)
	if fr.since.IsZero() {
		fr.since = r.now
		if delay > 0 {
			r.note(LevelWarn, NoticeFencing, "", "",
				"%s has been silent for %v: it is to be fenced in %v, unless it answers, or fences this node first",
				peer, r.deadtime(), delay.Round(time.Millisecond))
		}
		r.touch()
	}
	// Each retry comes four units later, which keeps the two nodes' turns apart.
	if !r.surelyElapsed(fr.since, delay+time.Duration(fr.tries)*4*r.log.state.raceUnit()) {
		return
	}
	if !fr.stored {
		// Use the boot that was heard last; the log may know only an earlier one.
		it := Intent{Target: peer, TargetBoot: cmp.Or(r.lastMessage[peer].boot, ns.Boot), Boot: r.opts.Boot}
		fr.storeIntent(it, func() { fr.stored = true })
		return
	}
	r.opSeq++
	fr.op = r.opSeq
	why := fmt.Sprintf("it has been silent for %v, and must be off before the other node goes on alone", r.deadtime())
	r.note(LevelWarn, NoticeFencing, "", "", "fencing %s: %s", peer, why)
	r.emit(Fence{ID: fr.op, Target: peer, Devices: cfg.Devices(peer), Before: r.now.Add(r.deadtime()), Why: why})
	r.touch()
}

// storeIntent stores the intent and calls then. The zero value deletes it.
func (fr *fenceRace) storeIntent(it Intent, then func()) {
	fr.replica.disk.after(Store{Intent: &it}, func() {
		fr.intent = it
		then()
	})
}

// raceDelay is (2a + c) × fence_delay. a is 1 on the node that owns fewer groups; c is 1 on
// the node that comes later in [nodes]. One side gets 0 or 2 and the other 1 or 3, so they
// differ by at least one fence_delay, which is enough for the faster node to finish.
//
// During a change of timing the two may have different units and deadtimes. The first node then has
// 0 and the other one 3 of the longest unit, which keeps them apart whatever the peer knows.
func (s *state) raceDelay(self, boot, peer string) time.Duration {
	unit := s.raceUnit()
	mine, theirs := 0, 0
	for _, g := range s.Groups {
		switch g.Owner {
		case self:
			mine++
		case peer:
			theirs++
		}
	}
	factor := time.Duration(0)
	if job := s.node(self).Fencing; job != nil && job.Boot == boot {
		factor = 4 // the log wants this node fenced
	}
	later, fewer := s.Config.Rank(self) > s.Config.Rank(peer), mine < theirs
	if s.retiming() {
		fewer = later
	}
	if fewer {
		factor += 2
	}
	if later {
		factor++
	}
	return factor * unit
}

// raceUnit is the same on both nodes: it comes from the configuration alone. During a change of
// timing it is the longest since the change began.
func (s *state) raceUnit() time.Duration {
	unit := max(s.Config.FenceDelay, s.Config.Deadtime)
	if s.retiming() {
		return max(unit, s.OldRaceUnit)
	}
	return unit
}

// fenceEnded goes on alone if the peer was fenced. After a failure, fenceInTurn retries.
func (fr *fenceRace) fenceEnded(ev FenceResult) {
	r := fr.replica
	fr.op = 0
	r.touch()
	peer := fr.intent.Target
	if r.log == nil || r.log.soleVoter() && !r.mustHear(peer) || peer == "" {
		return
	}
	if !ev.Off {
		fr.tries++
		fr.reason = ev.Reason
		r.note(LevelError, NoticeFencing, "", "",
			"fencing of %s failed: %s; groups here keep running, no others start (if you have made sure that %s is off: `haven node confirm-fenced %s`)",
			peer, ev.Reason, peer, peer)
		return
	}
	if fr.bootedSince(peer) {
		fr.end()
		return
	}
	if !r.upToDate() && r.bootAlone() != config.BootFence {
		return
	}
	r.fork(peer, r.now.Add(-r.longestDeadtime()), fmt.Sprintf("%s has been fenced (%s): this node goes on alone", peer, ev.Reason), true)
}

// bootedSince reports whether the peer has been heard in another boot than the one that was
// to be fenced. If so, it is not off.
func (fr *fenceRace) bootedSince(peer string) bool {
	meant, heard := fr.intent.TargetBoot, fr.replica.lastMessage[peer].boot
	return meant != "" && heard != "" && heard != meant
}

// end ends the race, because the peer answers or is off.
func (fr *fenceRace) end() {
	r := fr.replica
	if fr.op != 0 || r.disk.busy() {
		return
	}
	if fr.raceProgress != (raceProgress{}) {
		fr.raceProgress = raceProgress{}
		r.touch()
	}
	if r.observer.fenceCallFor(fr.intent.Target) != nil {
		return // fencing ordered by the log needs the intent until its result is committed
	}
	if fr.intent != (Intent{}) {
		fr.storeIntent(Intent{}, func() {})
	}
}

// discountPause restarts the delay: a node never fences for a silence during its own pause.
func (fr *fenceRace) discountPause() { fr.since, fr.tries = Instant{}, 0 }
