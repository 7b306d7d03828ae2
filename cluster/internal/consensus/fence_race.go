package consensus

import (
	"cmp"
	"fmt"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// fenceRace implements two_node = "fence": when two nodes lose contact, one fences the other
// and goes on alone. Neither has quorum, so this decision cannot be a log entry. It is safe
// because a node goes on only after its fencing has succeeded.
type fenceRace struct {
	replica *Member
	Intent  protocol.FenceIntent // as stored
	raceProgress
}

// raceProgress is the progress of a fence race. The zero value means that there is no race.
type raceProgress struct {
	Since  clock.Instant // start of the delay before fencing; zero: not started
	stored bool          // the intent is on disk
	Op     uint64        // Fence under way
	Tries  int           // failed attempts
	Reason string
}

// FencingPeer reports whether this node's fence race is waiting for the result of a Fence.
func (r *Member) FencingPeer() bool { return r.Race.Op != 0 }

// HandleFenceResult takes the result of a Fence if it belongs to the fence race, and reports whether it does.
func (r *Member) HandleFenceResult(ev protocol.FenceResult) bool {
	if ev.ID == 0 || ev.ID != r.Race.Op {
		return false
	}
	r.Race.FenceEnded(ev)
	return true
}

// FenceIntent returns the stored intent to fence the peer, or the zero value.
func (r *Member) FenceIntent() protocol.FenceIntent { return r.Race.Intent }

// StoreFenceIntent stores the intent to fence the peer, so that a restarted daemon can finish that without quorum.
func (r *Member) StoreFenceIntent(intent protocol.FenceIntent) { r.Race.StoreIntent(intent, func() {}) }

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
	if fr.Op != 0 || !r.Log.HasState() {
		return
	}
	if _, ever := r.HeardInLineage[peer]; (!r.Log.State.IsVoter(r.Log.ID) || r.Elect.LacksDecisions()) && (ever || r.bootAlone() != config.BootFence) {
		return // a learner, or a node that lacks decisions, goes on only after booting alone
	}
	if r.forkForEmptyPeer(peer) {
		return
	}
	since, ever := r.HeardInLineage[peer]
	intent := fr.Intent
	unfinished := intent.Target == peer && intent.Boot == r.Options.Boot
	switch {
	case ever:
	case unfinished:
		since = r.Started
	case r.bootAlone() == config.BootFence:
		if !r.SurelyElapsed(r.Started, r.Initdead()) {
			return
		}
		since = r.Started
	default:
		return
	}
	if heard, ok := r.Heard[peer]; ok && heard.Boot > since.Boot {
		since = heard // the peer is up, even if in another lineage
	}
	if !r.SurelyElapsed(since, r.Deadtime()) {
		if _, heard := r.Heard[peer]; heard {
			fr.end() // keep the intent only if this daemon has never heard the peer
		}
		return
	}
	fr.peerIsSilent(peer, since)
}

// peerIsSilent goes on alone if the peer is known to be off, and otherwise fences it.
func (fr *fenceRace) peerIsSilent(peer string, since clock.Instant) {
	r := fr.replica
	ns := r.Log.State.Node(peer)
	if (r.Log.State.Maintenance || ns.Maintenance || r.Log.State.HasOnlyUnadopted(peer)) && ns.MayBeRunning(ns.Boot) || len(r.QuorumConfig().Devices(peer)) == 0 {
		return
	}
	if call := r.Observer.FenceAttempt(peer); call != nil && (call.Running || call.Succeeded && !fr.bootedSince(peer)) {
		// This node has begun to fence the peer for a coordinator, which may have been the
		// peer itself.
		if !call.Running {
			r.Fork(peer, since, fmt.Sprintf("%s has been fenced (%s): this node goes on alone", peer, call.Reason), true)
		}
		return
	}
	if _, ever := r.HeardInLineage[peer]; ever && ns.EverJoined && !ns.Joined && r.Log.Applied == r.Log.Last() {
		// The peer said goodbye or is already fenced.
		r.Fork(peer, since, fmt.Sprintf("%s is known to be off: this node goes on alone", peer), true)
		return
	}
	fr.fenceInTurn(peer)
}

// fenceInTurn waits for this node's delay, stores the intent, and then calls the devices.
func (fr *fenceRace) fenceInTurn(peer string) {
	r := fr.replica
	cfg := r.QuorumConfig()
	ns := r.Log.State.Node(peer)
	delay := r.Log.State.RaceDelay(r.Self, r.Options.Boot, peer)
	if fr.Since.IsZero() {
		fr.Since = r.Now
		if delay > 0 {
			r.Note(api.LevelWarn, api.NoticeFencing, "", "",
				"%s has been silent for %v: it is to be fenced in %v, unless it answers, or fences this node first",
				peer, r.Deadtime(), delay.Round(time.Millisecond))
		}
		r.Invalidate()
	}
	// Each retry comes four units later, which keeps the two nodes' turns apart.
	if !r.SurelyElapsed(fr.Since, delay+time.Duration(fr.Tries)*4*r.Log.State.RaceUnit()) {
		return
	}
	if !fr.stored {
		// Use the boot that was heard last; the log may know only an earlier one.
		it := protocol.FenceIntent{Target: peer, TargetBoot: cmp.Or(r.LastMessage[peer].boot, ns.Boot), Boot: r.Options.Boot}
		fr.StoreIntent(it, func() { fr.stored = true })
		return
	}
	r.OpSeq++
	fr.Op = r.OpSeq
	why := fmt.Sprintf("it has been silent for %v, and must be off before the other node goes on alone", r.Deadtime())
	r.Note(api.LevelWarn, api.NoticeFencing, "", "", "fencing %s: %s", peer, why)
	r.Emit(protocol.Fence{ID: fr.Op, Target: peer, Devices: cfg.Devices(peer), Before: r.Now.Add(r.Deadtime()), Reason: why})
	r.Invalidate()
}

// StoreIntent stores the intent and calls then. The zero value deletes it.
func (fr *fenceRace) StoreIntent(it protocol.FenceIntent, then func()) {
	fr.replica.Disk.After(protocol.Store{Intent: &it}, func() {
		fr.Intent = it
		then()
	})
}

// FenceEnded goes on alone if the peer was fenced. After a failure, fenceInTurn retries.
func (fr *fenceRace) FenceEnded(ev protocol.FenceResult) {
	r := fr.replica
	fr.Op = 0
	r.Invalidate()
	peer := fr.Intent.Target
	if r.Log == nil || r.Log.SoleVoter() && !r.mustHear(peer) || peer == "" {
		return
	}
	if !ev.Off {
		fr.Tries++
		fr.Reason = ev.Reason
		r.Note(api.LevelError, api.NoticeFencing, "", "",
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
	r.Fork(peer, r.Now.Add(-r.LongestDeadtime()), fmt.Sprintf("%s has been fenced (%s): this node goes on alone", peer, ev.Reason), true)
}

// bootedSince reports whether the peer has been heard in another boot than the one that was
// to be fenced. If so, it is not off.
func (fr *fenceRace) bootedSince(peer string) bool {
	meant := fr.Intent.TargetBoot
	heard := fr.replica.LastMessage[peer].boot
	return meant != "" && heard != "" && heard != meant
}

// end ends the race, because the peer answers or is off.
func (fr *fenceRace) end() {
	r := fr.replica
	if fr.Op != 0 || r.DiskBusy() {
		return
	}
	if fr.raceProgress != (raceProgress{}) {
		fr.raceProgress = raceProgress{}
		r.Invalidate()
	}
	if r.Observer.FenceAttempt(fr.Intent.Target) != nil {
		return // fencing ordered by the log needs the intent until its result is committed
	}
	if fr.Intent != (protocol.FenceIntent{}) {
		fr.StoreIntent(protocol.FenceIntent{}, func() {})
	}
}

// discountPause restarts the delay: a node never fences for a silence during its own pause.
func (fr *fenceRace) discountPause() {
	fr.Since = clock.Instant{}
	fr.Tries = 0
}
