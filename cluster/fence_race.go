package cluster

import (
	"cmp"
	"fmt"
	"time"

	"haven/config"
)

// fenceRace is how two_node = "fence" ends a silence: of two nodes that have lost
// each other one shoots the other and then goes on alone. Neither has a
// majority, so this is the one decision that is not an entry of the log; what
// makes it safe is that only the node whose shot succeeded goes on.
type fenceRace struct {
	replica *replica
	intent  Intent // as stored
	raceProgress
}

// raceProgress is how far a fence race has come. The zero value means that there is none.
type raceProgress struct {
	since  Instant // the delay before the shot counts from here; zero: not yet
	stored bool    // the intent is
	op     uint64  // Fence under way
	tries  int     // that failed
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
//	is being fenced from here for a log entry  waits for the result
//	was fenced from here, or is out            goes on alone
//	otherwise                                  fences it after its delay
func (fr *fenceRace) fenceAndGoOn(peer string) {
	r := fr.replica
	cfg := r.ruling()
	if fr.op != 0 || !r.log.hasState() {
		return
	}
	if _, ever := r.heardInLineage[peer]; (!r.log.state.isVoter(r.log.id) || r.lacksDecisions()) && (ever || r.bootAlone() != config.BootFence) {
		return // a learner goes on alone only where it has booted alone; so does who has forgotten something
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
		if !r.surelyElapsed(r.started, cfg.Initdead) {
			return
		}
		since = r.started
	default:
		return
	}
	if heard, ok := r.heard[peer]; ok && heard.Boot > since.Boot {
		since = heard // it lives, even if it is of another history by now
	}
	if !r.surelyElapsed(since, r.deadtime()) {
		if _, heard := r.heard[peer]; heard {
			fr.end() // it answers; only a silence from the start on leaves the intent as it is
		}
		return
	}
	fr.peerIsSilent(peer, since)
}

// peerIsSilent goes on alone if the peer is known to be off, and otherwise fences it.
func (fr *fenceRace) peerIsSilent(peer string, since Instant) {
	r := fr.replica
	ns := r.log.state.node(peer)
	if (r.log.state.Maintenance || ns.Maintenance) && ns.mayLive(ns.Boot) || len(r.ruling().Devices(peer)) == 0 {
		return
	}
	if call := r.up.fenceCallFor(peer); call != nil && (call.op != 0 || call.done && call.result.Off && !fr.bootedSince(peer)) {
		// This node has shot it already while there was a coordinator, perhaps the
		// peer itself.
		if call.op == 0 {
			r.fork(peer, since, fmt.Sprintf("%s has been fenced (%s): this node goes on alone", peer, call.result.Reason), true)
		}
		return
	}
	if _, ever := r.heardInLineage[peer]; ever && ns.Known && !ns.In && r.log.applied == r.log.last() {
		// It said goodbye, or has been fenced already: there is nobody to shoot.
		r.fork(peer, since, fmt.Sprintf("%s is known to be off: this node goes on alone", peer), true)
		return
	}
	fr.fenceInTurn(peer)
}

// fenceInTurn waits for this node's delay, stores the intent, and then calls the devices.
func (fr *fenceRace) fenceInTurn(peer string) {
	r := fr.replica
	cfg, ns := r.ruling(), r.log.state.node(peer)
	delay := r.log.state.raceDelay(r.node, r.opts.Boot, peer)
	if fr.since.IsZero() {
		fr.since = r.now
		if delay > 0 {
			r.note("warn", "fencing", "", "", "%s has been silent for %v: it is to be fenced in %v, unless it answers, or fences this node first", peer, r.deadtime(), delay.Round(time.Millisecond))
		}
		r.touch()
	}
	// Each further try keeps its place in the order, four units later.
	if !r.surelyElapsed(fr.since, delay+time.Duration(fr.tries)*4*raceUnit(r.conf())) {
		return
	}
	if !fr.stored {
		// The life that was heard last: the log may know an earlier one only.
		it := Intent{Target: peer, TargetBoot: cmp.Or(r.newest[peer].boot, ns.Boot), Boot: r.opts.Boot}
		fr.storeIntent(it, func() { fr.stored = true })
		return
	}
	r.opSeq++
	fr.op = r.opSeq
	why := fmt.Sprintf("it has been silent for %v, and one of two goes on alone only when the other is off", r.deadtime())
	r.note("warn", "fencing", "", "", "fencing %s: %s", peer, why)
	r.emit(Fence{ID: fr.op, Target: peer, Devices: cfg.Devices(peer), Before: r.now.Add(r.deadtime()), Why: why})
	r.touch()
}

// storeIntent stores what shot this node is about to fire; the zero value: none.
func (fr *fenceRace) storeIntent(it Intent, then func()) {
	fr.replica.disk.after(Store{Intent: &it}, func() {
		fr.intent = it
		then()
	})
}

// raceDelay is (2a + c) × fence_delay: a is 1 for the side whose groups weigh
// less, c is 1 for the node that is not the first in [nodes]. One side has 0 or
// 2, the other 1 or 3: they are never equal, and differ by at least one
// fence_delay, in which the faster shot is over.
func (s *state) raceDelay(self, boot, peer string) time.Duration {
	unit := raceUnit(&s.Config)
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
		factor = 4 // it is to be shot itself
	}
	if mine < theirs {
		factor += 2
	}
	if s.Config.Rank(self) > s.Config.Rank(peer) {
		factor++
	}
	return factor * unit
}

// raceUnit is the same on both nodes: it comes from the configuration alone.
func raceUnit(cfg *config.Cluster) time.Duration {
	return max(cfg.FenceDelay, cfg.Deadtime)
}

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
		r.note("error", "fencing", "", "", "fencing of %s failed: %s; what runs here runs on, nothing else starts (if you have made sure that %s is off: `haven node confirm-fenced %s`)", peer, ev.Reason, peer, peer)
		return
	}
	if fr.bootedSince(peer) {
		fr.end()
		return
	}
	if !r.upToDate() && r.bootAlone() != config.BootFence {
		return
	}
	r.fork(peer, r.now.Add(-r.deadtime()), fmt.Sprintf("%s has been fenced (%s): this node goes on alone", peer, ev.Reason), true)
}

// bootedSince reports whether the peer has been heard in another life than the one
// that this node's shot was meant for: it is not off for that.
func (fr *fenceRace) bootedSince(peer string) bool {
	meant, heard := fr.intent.TargetBoot, fr.replica.newest[peer].boot
	return meant != "" && heard != "" && heard != meant
}

// end forgets the shot: the peer answers, or is off.
func (fr *fenceRace) end() {
	r := fr.replica
	if fr.op != 0 || r.disk.busy() {
		return
	}
	if fr.raceProgress != (raceProgress{}) {
		fr.raceProgress = raceProgress{}
		r.touch()
	}
	if r.up.fenceCallFor(fr.intent.Target) != nil {
		return // a shot of the log needs it as well, until its result is in there
	}
	if fr.intent != (Intent{}) {
		fr.storeIntent(Intent{}, func() {})
	}
}
