package local

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/consensus"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// answerState is what this node has sent to one coordinator.
type answerState struct {
	to           *consensus.Following
	lastSent     clock.Instant // when the newest answer was sent
	echoed       clock.Instant // when the newest echo arrived; at first, when this coordinator was first answered
	ackedVersion uint64        // newest report version that the coordinator has confirmed
	durableIndex uint64        // newest applied entry that would survive a crash
}

// syncAnswers resets the state of the answers if the coordinator is new, and returns that state.
func (ln *Node) syncAnswers() *answerState {
	if ln.answers.to != ln.consensus.Follow {
		ln.answers = answerState{to: ln.consensus.Follow, echoed: ln.Now}
	}
	return &ln.answers
}

// Answer replies to the coordinator's newest heartbeat, with this node's report and its requests for permission. The
// node must follow a coordinator.
func (ln *Node) Answer() {
	f := ln.consensus.Follow
	last := ln.syncAnswers()
	if !ln.consensus.DiskBusy() {
		last.durableIndex = ln.consensus.Log.KnownIndex() // all changes of voters up to this index are on disk
	}

	a := &protocol.Answer{
		Term:            f.Term,
		Heartbeat:       f.Heartbeat,
		NoMajority:      f.NoMajority,
		Sent:            ln.Now,
		Applied:         last.durableIndex,
		View:            f.View,
		WitnessProgress: ln.consensus.Log.WitnessProgress(),
		Busy:            ln.consensus.DiskLags(ln.consensus.Keepalive() / 2),
		Leaderless:      !ln.consensus.Log.HasLeader(),
		Extensions:      ln.consensus.Extensions(),
		MissedEcho:      ln.Now.Longest(last.echoed) > ln.consensus.Overdue(),
		Ask:             ln.wantedPermits(),
		Report:          ln.ReportSince(last.ackedVersion),
		Condition:       ln.Condition(),
	}
	if applied := ln.consensus.Log.KnownIndex(); applied > last.durableIndex {
		a.AppliedInMemory = applied
	}
	if ln.consensus.IsWitness(ln.Self) {
		// The coordinator would ignore the other fields, which could exceed the limits on a witness's packets.
		a = a.SanitizeWitness(ln.Self)
	}
	last.lastSent = ln.Now
	ln.consensus.Send(f.From, protocol.Message{Answer: a})
}

// Condition returns what this node tells the coordinator about itself, apart from its groups.
func (ln *Node) Condition() protocol.Condition {
	var hardware api.Hardware
	if !ln.hasJoined() && ln.hardware != nil {
		hardware = *ln.hardware
	}
	var formerStorage []state.Storage
	if !ln.hasJoined() {
		formerStorage = slices.Clone(ln.formerStorage)
	}
	failedDevices, stillFenceable := ln.fencer.failedDevices()
	return protocol.Condition{
		DuplicateNodes:   ln.consensus.DuplicateNodes(),
		BeganEmpty:       ln.consensus.BeganEmpty(),
		Hardware:         hardware,
		Mark:             ln.consensus.StoredMark(),
		Probed:           ln.readyToJoin(),
		Fencings:         ln.fencer.fenceReports(),
		FailedDevices:    failedDevices,
		RefusesDeviceFor: ln.fencer.refusedTargets(),
		StillFenceable:   stillFenceable,
		Watchdog:         ln.watchdog.timeout,
		Softdog:          ln.watchdog.answer.Softdog,
		EarliestReset:    ln.watchdog.answer.Earliest,
		Pausable:         ln.watchdog.answer.Pausable,
		OnlyUnreliable:   ln.watchdog.answer.OnlyUnreliable,
		WatchdogTest:     ln.watchdog.test,
		Unfed:            ln.watchdog.unfed(),
		NoPing:           ln.noPing,
		Disk:             ln.consensus.DiskState(),
		Shortage:         ln.shortage,
		Installing:       ln.installing,
		OldLease:         ln.hasOldLease(),
		Leaving:          ln.Leaving,
		Overruled:        ln.consensus.Rejoin().Overruled,
		Rejoining:        ln.consensus.Rejoining(),
		Dropped:          ln.consensus.Rejoin().Dropped,
		AbandonedLineage: ln.consensus.Rejoin().Lineage,
		FormerStorage:    formerStorage,
	}
}

// HandleEcho handles an echo from the coordinator. The lease then lasts for one grace period from the echoed send time.
// The time of receipt never counts.
func (ln *Node) HandleEcho(m *protocol.Message) {
	e := m.Echo
	f := ln.consensus.Follow
	fromCoordinator := ln.consensus.Lead == nil && e.Term == f.Term && m.From == f.From
	if !fromCoordinator || e.Term < ln.consensus.Log.Term() {
		return
	}
	if e.Boot != ln.Options.Boot || e.RunID != ln.Options.RunID {
		return // the echo is meant for a previous daemon
	}

	// After a partition, an echo can arrive before the first heartbeat. Record the coordinator's progress now, or the
	// new lease would make an outdated state look current.
	f.LeaderApplied = max(f.LeaderApplied, m.Applied.Index)

	answers := ln.syncAnswers()
	answers.ackedVersion = e.Version
	answers.echoed = ln.Now
	if e.Stay {
		ln.leave.waitingSince = ln.Now
	}
	index := map[protocol.Permission]uint64{}
	for _, g := range e.Grants {
		index[g.For] = g.Index
	}
	ln.Contacted(e.Sent, func(p protocol.Permission) (uint64, bool) {
		i, ok := index[p]
		return i, ok
	})
}

// Contacted renews the node lease and records permissions, after a coordinator has echoed a send
// time. index looks up the entry that the echo confirms for a permission.
func (ln *Node) Contacted(sent clock.Instant, index func(protocol.Permission) (uint64, bool)) {
	newer := ln.consensus.Follow.Echoed(sent)
	if newer {
		ln.renewLease(sent)
		ln.Stale = ln.Stale || ln.catchUp.behind
	}

	ln.fencer.recordPermits(sent, index)
	for lg := range ln.index.awaitingPermit.all() {
		if sent.Boot < lg.requestedAt.Boot {
			break // this group and all later groups have requested a permit after the echoed send time
		}
		if i, ok := index(lg.startPermission()); ok && sent.Boot >= lg.permitSent.Boot {
			lg.permitIndex = i
			lg.permitSent = sent
			ln.Stale = true
			ln.enqueue(lg)
		}
	}
}

// LastAnswer returns when this node last answered the current coordinator, or zero.
func (ln *Node) LastAnswer() clock.Instant {
	if ln.answers.to != ln.consensus.Follow {
		return clock.Instant{}
	}
	return ln.answers.lastSent
}

// acquireStartPermit requests a permit to start the next stage, and reports whether the permit has arrived. A permit is
// an echo that names the current grant and answers a message sent after the decision to start. Each permit is valid for
// one stage. A restart without a lease has no coordinator to ask, and only waits for the owner's check of its data.
func (ln *Node) acquireStartPermit(lg *localGroup) bool {
	if lg.phase != groupAwaitingPermit {
		ln.index.awaitingPermit.set(lg, false) // reindex adds the group again, at the end
		lg.on(groupPermitRequested)
		lg.requestedAt = ln.Now
		ln.newPermitRequest = true
	}
	ln.nameStart(lg)
	g := ln.consensus.Log.State.Groups[lg.name]
	if ln.watchdog.blocksStart(g) {
		return false
	}
	permitted := lg.permitIndex == g.Index && lg.permitSent.Boot >= lg.requestedAt.Boot
	if ln.leaseExpired {
		permitted = lg.start == "" || lg.probedFor() == lg.start
	}
	if permitted {
		lg.on(groupPermitArrived)
	}
	return permitted
}

// wantedPermits returns the starts and fencing attempts that wait for permission.
func (ln *Node) wantedPermits() []protocol.Permission {
	var ask []protocol.Permission
	for _, target := range ln.fencer.targets() {
		if ln.fencer.attempts[target].waiting() {
			ask = append(ask, protocol.Permission{Fence: target})
		}
	}
	for lg := range ln.index.awaitingPermit.all() {
		if lg.phase == groupAwaitingPermit {
			ask = append(ask, lg.startPermission())
		}
	}
	return ask
}
