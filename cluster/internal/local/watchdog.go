package local

import (
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// watchdog is the state of this node's watchdog, which resets the machine unless the driver feeds the device in time.
type watchdog struct {
	local *Node

	requested config.Watchdog        // the settings in the last Arm effect
	answer    protocol.WatchdogArmed // the driver's newest

	armRequested   bool          // the Arm effect has been emitted
	timeout        time.Duration // 0 if not armed
	fedUntil       clock.Instant // the deadline in the last Feed effect
	feedingStopped bool          // the Reset effect has been emitted

	test      uint64        // the entry of the test for which the Starve effect has been emitted, or 0
	starvedAt clock.Instant // when that was
}

// guarded reports whether other nodes may rely on an armed watchdog to end the group, even if the watchdog is no longer
// configured. A group that has only addresses is never guarded. Any other group is guarded if the group has storage, or
// requires quorum or fencing. Such a group is also guarded if the watchdog is the node's fence device, because a fenced
// node must run nothing.
func (w *watchdog) guarded(lg *localGroup) bool {
	ln := w.local
	if lg.def.AddressesOnly() {
		return false
	}
	if state.HasStorage(lg.def) || lg.def.Requires.NeedsProofOfStop() {
		return true
	}
	s := ln.consensus.KnownState()
	if s == nil {
		return state.WatchdogFenced(ln.consensus.Config(), ln.Self)
	}
	if g := s.Groups[lg.name]; g != nil && (g.Spec.Requires.NeedsProofOfStop() || s.NextRequires(g).NeedsProofOfStop()) {
		return true
	}
	return s.MayBeWatchdogFenced(ln.Self)
}

// UpdateWatchdog arms the watchdog before any exclusive resource can start, and then sets the time until which the
// driver may feed the watchdog. Every step must call UpdateWatchdog.
func (ln *Node) UpdateWatchdog() {
	w := &ln.watchdog
	cfg := ln.consensus.Config()
	if w.timeout == 0 {
		// A watchdog that the previous daemon armed is still running, and must be taken over at once.
		wanted := ln.Options.WatchdogOpen || w.configured(cfg) && ln.consensus.Log.HasState()
		corrected := w.answer.Reason != "" && w.configured(cfg) && cfg.Watchdog != w.requested
		if wanted && !w.armRequested || corrected {
			w.armRequested = true
			w.requested = cfg.Watchdog
			ln.Emit(protocol.Arm{Watchdog: cfg.Watchdog})
		}
		return
	}

	if w.feedingStopped {
		return
	}
	if w.mustSelfFence(cfg) {
		w.feedingStopped = true
		ln.Emit(protocol.Reset{})
		return
	}

	if w.updateTest() {
		return
	}

	until := w.limitForDisplaced(w.feedUntil())
	// A small extension of the deadline can wait. An earlier deadline is sent at once, because the other nodes are
	// about to rely on that deadline.
	if until.Boot > w.fedUntil.Boot+ln.consensus.Keepalive()/4 || until.Boot < w.fedUntil.Boot {
		w.fedUntil = until
		ln.Emit(protocol.Feed{Until: until})
	}
}

// updateTest begins and ends a test of the watchdog, and reports whether one is under way. The test begins only when
// another node is the coordinator, because that node times the reset.
func (w *watchdog) updateTest() bool {
	ln := w.local
	var test state.WatchdogTest
	if ln.consensus.Log != nil {
		test = ln.consensus.Log.State.Node(ln.Self).WatchdogTest
	}
	wanted := test.Outcome.IsOpen() && test.Boot == ln.Options.Boot && test.RunID == ln.Options.RunID
	if !wanted || test.Index != w.test {
		w.test = 0
	}
	hasObserver := ln.consensus.Lead == nil && ln.consensus.InContact()
	// After an earlier test, the deadline must be renewed first, or the driver would not feed once more.
	if wanted && w.test == 0 && hasObserver && !ln.Now.Reached(w.fedUntil) {
		w.test = test.Index
		w.starvedAt = ln.Now
		w.fedUntil = clock.Instant{}
		ln.Emit(protocol.Starve{})
	}
	return w.test != 0
}

// unfed returns for how long a test has kept the watchdog from being fed, or 0.
func (w *watchdog) unfed() time.Duration {
	if w.test == 0 {
		return 0
	}
	return w.local.Now.Shortest(w.starvedAt)
}

// configured reports whether this node should have a watchdog.
func (w *watchdog) configured(cfg *config.Cluster) bool {
	n, _ := cfg.Node(w.local.Self)
	return cfg.Watchdog.Enabled() && !n.Witness
}

// feedUntil returns the end of the node lease plus the stop time while a guarded group runs.
// Otherwise the watchdog is fed for as long as the daemon's loop runs.
func (w *watchdog) feedUntil() clock.Instant {
	ln := w.local
	alive := ln.Now.Add(3*ln.consensus.Keepalive() + time.Second)
	if ln.nodeLease.IsZero() {
		return alive // this node has had no lease in this boot, so no other node relies on a reset
	}
	if !ln.hadLog && len(ln.groups) == 0 && ln.inheritedLease() {
		return ln.nodeLease // the store is gone, so the previous daemon's groups are unknown
	}

	for lg := range ln.index.services.all() {
		if w.guarded(lg) && lg.active() && !ln.survivesLeaseExpiry(lg) && !ln.seeksStrayWithoutLease(lg) {
			return ln.nodeLease.Add(w.stopTime())
		}
	}
	return alive
}

// seeksStrayWithoutLease reports whether a new daemon has begun to probe a group only after the end of the lease, and
// has no sign that the group runs; see catchUp.trusts. No other node relies on a reset for such a group, because the
// watchdog has been fed past the lease already.
func (ln *Node) seeksStrayWithoutLease(lg *localGroup) bool {
	return !lg.held() && !ln.hasJoined() && lg.probingSince.After(ln.nodeLease)
}

// limitForDisplaced limits the feeding to stop_time after this node has learned that a running group was granted to
// another node. This node has a lease again, but its suspended storage would hold up the new owner until the stop times
// out.
func (w *watchdog) limitForDisplaced(until clock.Instant) clock.Instant {
	for lg := range w.local.index.services.all() {
		d := lg.displacement
		if limit := d.since.Add(w.stopTime()); d.phase == displacementStopping && limit.Boot < until.Boot {
			until = limit
		}
	}
	return until
}

// stopTime returns stop_time on this node. A daemon that has not joined yet uses the minimum, because the store or the
// configuration file may have an outdated, longer value for which no coordinator waits any more.
func (w *watchdog) stopTime() time.Duration {
	if !w.local.hasJoined() {
		return config.MinStopTime
	}
	return w.local.consensus.Log.State.StopTime()
}

// mustSelfFence reports whether the log wants this boot of the node fenced by its own
// watchdog.
func (w *watchdog) mustSelfFence(cfg *config.Cluster) bool {
	ln := w.local
	if ln.consensus.Log == nil {
		return false
	}
	ns := ln.consensus.Log.State.Nodes[ln.Self]
	if ns != nil && ns.ResetBoot == ln.Options.Boot {
		return true
	}
	if ns == nil || ns.Boot != ln.Options.Boot || !state.WatchdogFenced(cfg, ln.Self) {
		return false
	}
	// Fencing for silence causes no reset, because a node that receives the entry is not silent. A local failure alone
	// causes no reset either, because only the coordinator knows whether the cluster can do without the node.
	return ns.Fencing != nil && ns.Fencing.EvenIfOnline
}

// disarm closes the watchdog. The daemon must be exiting, and no group on this node may depend on the watchdog.
func (w *watchdog) disarm() {
	if w.timeout > 0 {
		w.timeout = 0
		w.local.Emit(protocol.Disarm{})
	}
}

// handleArmed records the result of an Arm effect, and tells the coordinator at once.
func (w *watchdog) handleArmed(ev protocol.WatchdogArmed) {
	ln := w.local
	w.timeout = ev.Timeout
	w.answer = ev
	if ev.Timeout == 0 {
		if w.isRequired() {
			ln.Note(api.LevelError, api.NoticeWatchdog, "", "",
				"failed to arm the watchdog: %s; groups with storage cannot start on this node", ev.Reason)
		} else if ln.consensus.Config().Watchdog.Enabled() {
			ln.Note(api.LevelWarn, api.NoticeWatchdog, "", "", "no watchdog is available: %s", ev.Reason)
		}
		w.armRequested = true // havend retries by itself, and only a change of [watchdog] causes another Arm effect
	} else {
		ln.Note(api.LevelInfo, api.NoticeWatchdog, "", "",
			"the watchdog is armed: it resets this node %v after havend stops feeding it", ev.Timeout)
	}
	ln.consensus.ContactNow(true)
	ln.Invalidate()
}

// isRequired reports whether groups that need a watchdog cannot start on this node without one.
func (w *watchdog) isRequired() bool {
	return w.local.consensus.Config().Watchdog.Mode == config.WatchdogRequired && !w.answer.OnlyUnreliable
}

// isArming reports whether a watchdog is configured, and the result of arming is not known yet.
func (w *watchdog) isArming() bool {
	return w.configured(w.local.consensus.Config()) && w.timeout == 0 && w.answer.Reason == ""
}

// blocksStart reports whether a group must not start on this node for lack of a watchdog. Other nodes rely on the
// watchdog timeout in the log, so the start also waits until the log has the current timeout.
func (w *watchdog) blocksStart(g *state.Group) bool {
	ln := w.local
	cfg := ln.consensus.Config()
	if !state.NeedsWatchdog(&g.Spec, ln.Self, cfg) {
		return false
	}
	ns := ln.consensus.Log.State.Nodes[ln.Self]
	if w.timeout > 0 {
		return ns == nil || ns.Watchdog != w.timeout
	}
	return w.isRequired() || w.armRequested && w.answer.Reason == ""
}
