package consensus

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// fenceRace implements two_node = "fence": when two nodes lose contact, one fences the other and continues alone.
// Neither has quorum, so this decision cannot be a log entry. The race is safe because a node continues only after its
// fencing has succeeded.
type fenceRace struct {
	member  *Member
	intent  protocol.FenceIntent     // as stored
	storing bool                     // a write of the intent is pending
	checks  map[string]time.Duration // by device: how long its last successful health check took

	absence    absencePhase
	returnedAt clock.Instant // in absenceEnded: when this daemon first heard the peer
	contactAt  clock.Instant // when this daemon last heard the peer; unlike Member.heard, not shifted by pauses
	pausedAt   clock.Instant // the end of this daemon's last pause

	raceProgress
}

// absencePhase says whether the peer may have begun to fence this node before this daemon started.
type absencePhase int

const (
	absenceNone    absencePhase = iota // this daemon has started with a valid lease, or not as a member
	absenceOngoing                     // this daemon has started as a member without a lease, and has not heard the peer
	absenceEnded                       // this daemon has heard the peer since such a start
)

// raceProgress is the progress of a fence race. The zero value means that there is no race.
type raceProgress struct {
	since  clock.Instant // start of the delay before fencing; zero: not started
	stored bool          // the intent is on disk
	op     uint64        // Fence in progress
	tries  int           // failed attempts
	missed int           // turns that began while the disk had failed
	reason string
	output api.Output

	calledAt  clock.Instant // when that Fence began
	cancelled bool
}

// callsPerFencing is how many health checks take as long as fencing: an agent reads the power state, switches the
// power off, and reads the state again.
const callsPerFencing = 3

// RecordFenceCheck records how long a successful health check of a fence device has taken.
func (m *Member) RecordFenceCheck(device string, took time.Duration) {
	if m.fenceRace.checks == nil {
		m.fenceRace.checks = map[string]time.Duration{}
	}
	m.fenceRace.checks[device] = took
}

// RaceDelay returns how long a node in that boot waits before it fences its peer.
func (m *Member) RaceDelay(node, boot, peer string) time.Duration {
	return m.Log.State.RaceDelay(node, boot, peer, m.fenceRace.fencingTakes())
}

// fencingTakes estimates how long fencing takes. The slowest device that this node checks stands for the peer's too.
func (fr *fenceRace) fencingTakes() time.Duration {
	var longest time.Duration
	for _, d := range fr.member.Log.State.Config.Fencing {
		longest = max(longest, min(callsPerFencing*fr.checks[d.Name], d.Timeout))
	}
	return longest
}

// ownDelay returns how long this node waits after silentAt. A node that has only just returned does not fence at once,
// because a device may still act on a command that the peer gave during the absence. The node takes the turn after
// the peer's instead, since a shorter wait could end during the peer's turn.
func (fr *fenceRace) ownDelay(peer string, silentAt clock.Instant) time.Duration {
	m := fr.member
	delay := m.RaceDelay(m.Self, m.Options.Boot, peer)
	if fr.absence != absenceEnded {
		return delay
	}
	turn := fr.turnLength()
	if silentAt.Shortest(fr.returnedAt) >= turn-m.Deadtime() {
		return delay
	}
	return cmp.Or(delay, 2*turn)
}

// turnLength returns how far apart the turns of the two nodes must be.
func (fr *fenceRace) turnLength() time.Duration {
	m := fr.member
	return max(m.Log.State.RaceUnit(), m.Deadtime()+fr.fencingTakes())
}

// waitAfterPause returns how much later than now this node's delay begins. A pause postpones this node's turn but not the
// peer's, so the two could coincide. The nodes' turns alternate, and therefore stay apart if the postponement is rounded
// up to an even number of turns. The length of a turn allows for an offset of up to deadtime.
func (fr *fenceRace) waitAfterPause() time.Duration {
	m := fr.member
	if fr.contactAt.IsZero() || !fr.pausedAt.After(fr.contactAt) {
		return 0
	}
	round := 2 * fr.turnLength()
	offset := (m.Now.Shortest(fr.contactAt) - m.Deadtime()) % round
	if offset <= m.Deadtime() {
		return 0
	}
	return round - offset
}

// recordContact records a message of the peer in this node's lineage.
func (fr *fenceRace) recordContact() {
	fr.contactAt = fr.member.Now
	if fr.absence == absenceOngoing {
		fr.absence = absenceEnded
		fr.returnedAt = fr.member.Now
	}
}

// FencingPeer reports whether this node's fence race is waiting for the result of a Fence.
func (m *Member) FencingPeer() bool { return m.fenceRace.op != 0 }

// HandleFenceResult takes the result of a Fence if it belongs to the fence race, and reports whether it does.
func (m *Member) HandleFenceResult(ev protocol.FenceResult) bool {
	if ev.ID == 0 || ev.ID != m.fenceRace.op {
		return false
	}
	m.fenceRace.handleResult(ev)
	return true
}

// FenceIntent returns the stored intent to fence the peer, or the zero value.
func (m *Member) FenceIntent() protocol.FenceIntent { return m.fenceRace.intent }

// StoreFenceIntent stores the intent to fence the peer, so that a restarted daemon can finish the fencing without
// quorum. While an earlier intent is being written, it does nothing: the core reconciles again after that write.
func (m *Member) StoreFenceIntent(intent protocol.FenceIntent) {
	if m.fenceRace.storing {
		return
	}
	m.fenceRace.storeIntent(intent, func() {})
}

// run fences a silent peer, and continues alone once the peer is off. The peer's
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
//	restarts its daemon, and answers pings     waits
//	owns nothing, but runs an unadopted group  waits
//	is an owner, and this node in maintenance  waits
//	is being fenced from here for a log entry  waits for the result
//	was fenced from here, or is out            continues alone
//	otherwise                                  fences it after its delay
func (fr *fenceRace) run(peer string) {
	m := fr.member
	if fr.op != 0 {
		fr.cancelIfInContact()
		return
	}
	if !m.Log.HasState() {
		return
	}
	since, ever := m.heardInLineage[peer]
	incomplete := !m.Log.State.IsVoter(m.Log.ID) || m.election.missesDecisions()
	if incomplete && (ever || m.bootAlone() != config.BootFence) {
		return // a learner, or a node that misses decisions, continues only after booting alone
	}
	peerIsEmpty := m.forkForEmptyPeer(peer)
	if peerIsEmpty {
		return
	}

	intent := fr.intent
	unfinished := intent.Target == peer && intent.Boot == m.Options.Boot
	switch {
	case ever:
	case unfinished:
		since = m.Started
	case m.bootAlone() == config.BootFence:
		if !m.SurelyElapsed(m.Started, m.Initdead()) {
			return
		}
		since = m.Started
	default:
		return
	}
	if heard := m.heard[peer]; heard.Boot > since.Boot {
		since = heard // the peer is up, even if in another lineage
	}
	if !m.SurelyElapsed(since, m.Deadtime()) {
		if _, heard := m.heard[peer]; heard {
			fr.end() // keep the intent only if this daemon has never heard the peer
		}
		return
	}
	fr.handleSilentPeer(peer, since)
}

// handleSilentPeer continues alone if the peer is known to be off, and otherwise fences it.
func (fr *fenceRace) handleSilentPeer(peer string, since clock.Instant) {
	m := fr.member
	ns := m.Log.State.Node(peer)
	inMaintenance := m.Log.State.Maintenance || ns.Maintenance
	exempt := inMaintenance || m.MayBeRestarting(peer) || m.Log.State.HasOnlyUnadopted(peer) || fr.wouldRaceAlone(peer)
	leftOrFenced := ns.EverJoined && !ns.Joined
	if exempt && !leftOrFenced {
		return
	}
	if len(m.Config().Devices(peer)) == 0 {
		return
	}

	// This node may have begun to fence the peer for a coordinator, which may have been the peer itself.
	if attempt := m.observer.FenceAttempt(peer); attempt != nil {
		if attempt.Running {
			return
		}
		if attempt.Succeeded && !fr.bootedSince(peer, attempt.TargetBoot) {
			fr.forkAfterFencing(peer, since, attempt.Reason)
			return
		}
	}

	_, ever := m.heardInLineage[peer]
	if ever && leftOrFenced && !ns.Unconfirmed && m.Log.Applied == m.Log.Last() {
		m.fork(peer, since, fmt.Sprintf("%s is confirmed to be powered off: this node continues without it", peer), true)
		return
	}
	fr.fenceAfterDelay(peer, since.Add(m.Deadtime()))
}

// wouldRaceAlone reports whether this node is in maintenance, and the peer owns a group. The peer does not fence a node in
// maintenance, so this node would always win against a healthy owner, and could not even start the group afterwards.
func (fr *fenceRace) wouldRaceAlone(peer string) bool {
	s := fr.member.Log.State
	isPeers := func(g *state.Group) bool { return g.Owner == peer }
	return s.Node(fr.member.Self).Maintenance && slices.ContainsFunc(s.OrderedGroups(), isPeers)
}

// forkAfterFencing continues without a peer that this node has fenced. result is the fence agent's report.
func (fr *fenceRace) forkAfterFencing(peer string, since clock.Instant, result string) {
	reason := fmt.Sprintf("%s has been fenced (%s): this node continues without it", peer, result)
	fr.member.fork(peer, since, reason, true)
}

// fenceAfterDelay waits for this node's delay, stores the intent, and then calls the devices. silentAt is when the
// peer's silence reached deadtime.
func (fr *fenceRace) fenceAfterDelay(peer string, silentAt clock.Instant) {
	m := fr.member
	cfg := m.Config()
	ns := m.Log.State.Node(peer)
	delay := fr.ownDelay(peer, silentAt)
	if fr.since.IsZero() {
		wait := fr.waitAfterPause()
		fr.since = m.Now.Add(wait)
		if m.disk.recoveredAt.Boot > silentAt.Boot {
			fr.since = silentAt // the peer has not waited for this node's disk
		} else if wait+delay > 0 {
			m.Note(api.LevelWarn, api.NoticeFencing, "", "",
				"no heartbeat from %s for %v: fencing it in %v, unless it responds or fences this node first",
				peer, m.Deadtime(), (wait + delay).Round(time.Millisecond))
		}
		m.Invalidate()
	}

	// A node that cannot write misses its turn. An immediate attempt afterwards could coincide with the peer's turn.
	for m.disk.recoveredAt.Boot > fr.since.Add(fr.nextTurn(delay)).Boot {
		fr.missed++
	}
	if !m.SurelyElapsed(fr.since, fr.nextTurn(delay)) {
		return
	}
	if !fr.stored {
		// Use the boot that was heard last; the log may know only an earlier one.
		boot := cmp.Or(m.lastMessage[peer].boot, ns.Boot)
		intent := protocol.FenceIntent{Target: peer, TargetBoot: boot, Boot: m.Options.Boot}
		fr.storeIntent(intent, func() { fr.stored = true })
		return
	}

	m.OpSeq++
	fr.op = m.OpSeq
	fr.calledAt = m.Now
	fr.cancelled = false
	reason := fmt.Sprintf("no heartbeat for %v; it must be powered off before the other node can continue alone", m.Deadtime())
	m.Note(api.LevelWarn, api.NoticeFencing, "", "", "fencing %s: %s", peer, reason)
	m.Emit(protocol.Fence{ID: fr.op, Target: peer, Devices: cfg.Devices(peer), Before: m.Now.Add(m.Deadtime()), Reason: reason})
	m.Invalidate()
}

// nextTurn returns how long after the start of the race this node may fence. Its turns are four units apart, which
// keeps them apart from the peer's.
func (fr *fenceRace) nextTurn(delay time.Duration) time.Duration {
	return delay + time.Duration(fr.tries+fr.missed)*4*fr.member.Log.State.RaceUnit()
}

// cancelIfInContact cancels the running Fence once the two nodes have quorum again. It is not enough to hear the peer:
// if the peer does not hear this node, the peer's delay runs on, and a new attempt by this node could coincide with the
// peer's turn.
//
// A device may act all the same. That is safe: the peer counts as off only if the devices have confirmed it.
func (fr *fenceRace) cancelIfInContact() {
	m := fr.member
	inContact := m.Follow.Contact.Boot > fr.calledAt.Boot && !m.Log.Alone() // a sole voter always has quorum
	if fr.cancelled || !inContact {
		return
	}
	fr.cancelled = true
	m.Note(api.LevelWarn, api.NoticeFencing, "", "", "%s is reachable again: fencing canceled", fr.intent.Target)
	m.Emit(protocol.Cancel{ID: fr.op})
}

// storeIntent stores the intent and calls then. The zero value deletes it.
func (fr *fenceRace) storeIntent(intent protocol.FenceIntent, then func()) {
	fr.storing = true
	fr.member.disk.storeThen(protocol.Store{Intent: &intent}, func() {
		fr.storing = false
		fr.intent = intent
		then()
	})
}

// handleResult continues alone if the peer was fenced. After a failure, fenceAfterDelay retries.
func (fr *fenceRace) handleResult(ev protocol.FenceResult) {
	m := fr.member
	fr.op = 0
	m.Invalidate()
	peer := fr.intent.Target
	if m.Log == nil || m.continuesWithout(peer) {
		return
	}

	if fr.cancelled && !ev.Off {
		fr.raceProgress = raceProgress{}
		return
	}
	if !ev.Off {
		fr.tries++
		fr.reason = ev.Reason
		fr.output = ev.Output
		m.Publish(api.Notice{Level: api.LevelError, Kind: api.NoticeFencing, Output: ev.Output},
			"fencing of %s failed: %s; running groups continue, but no others can start (if you have verified that %s is "+
				"powered off: `haven node confirm-fenced %s`)",
			peer, ev.Reason, peer, peer)
		return
	}
	if fr.bootedSince(peer, fr.intent.TargetBoot) {
		fr.end()
		return
	}
	if !m.upToDate() && m.bootAlone() != config.BootFence {
		return
	}
	fr.forkAfterFencing(peer, m.Now.Add(-m.LongestDeadtime()), ev.Reason)
}

// bootedSince reports whether the peer has been heard in another boot than target, the one that was
// to be fenced. If so, the peer is not off.
func (fr *fenceRace) bootedSince(peer, target string) bool {
	heard := fr.member.lastMessage[peer].boot
	return target != "" && heard != "" && heard != target
}

// end ends the race, because the peer answers or is off.
func (fr *fenceRace) end() {
	m := fr.member
	if fr.op != 0 || m.DiskBusy() {
		return
	}
	if fr.raceProgress != (raceProgress{}) {
		fr.raceProgress = raceProgress{}
		m.Invalidate()
	}
	if m.observer.FenceAttempt(fr.intent.Target) != nil {
		return // fencing requested by the log needs the intent until its result is committed
	}
	if fr.intent != (protocol.FenceIntent{}) {
		fr.storeIntent(protocol.FenceIntent{}, func() {})
	}
}

// discountPause restarts the delay: a node never fences for a silence during its own pause.
func (fr *fenceRace) discountPause() {
	fr.pausedAt = fr.member.Now
	fr.since = clock.Instant{}
	fr.tries = 0
	fr.missed = 0
}
