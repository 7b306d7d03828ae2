package local

import "haven/internal/clock"

// restartProgress is the progress of an exit after which the groups keep running; see state.Waiver.
type restartProgress struct {
	requested bool
	busyAt    clock.Instant // when an operation or a hook was last in progress
}

// BeginRestart has AdvanceRestart end the daemon.
func (ln *Node) BeginRestart() { ln.restart = restartProgress{requested: true, busyAt: ln.Now} }

// AdvanceRestart ends a daemon that is to restart, once its starts and stops are complete. The next daemon would have to
// end them, and a group that is half started would be down until then.
func (ln *Node) AdvanceRestart() {
	if !ln.restart.requested || ln.Exited {
		return
	}
	if ln.consensus.DiskBusy() && !ln.consensus.DiskBehind() {
		return
	}
	if ln.isOperating() {
		ln.restart.busyAt = ln.Now
		return
	}
	if (!ln.index.awaitingPermit.empty() || ln.awaitsLifetime()) && !ln.SurelyElapsed(ln.restart.busyAt, ln.consensus.Deadtime()) {
		return
	}
	needsNoLease := ln.isLeaseWaived() || ln.firstActiveGroup() == ""
	if needsNoLease && !ln.watchdog.feedingStopped {
		ln.watchdog.disarm()
	}
	ln.exit("it is restarting, and its groups keep running")
}

// isOperating reports whether a probe, a start, a stop or a hook is in progress.
func (ln *Node) isOperating() bool {
	for lg := range ln.index.active.all() {
		if lg.op != 0 {
			return true
		}
	}
	return !ln.index.runningHooks.empty()
}

// isLeaseWaived reports whether the log lets this node keep its groups without a lease.
func (ln *Node) isLeaseWaived() bool {
	return ln.consensus.Log.HasState() && ln.consensus.Log.State.Node(ln.Self).Waiver.IsInForce()
}

// awaitsLifetime reports whether an address that is to outlive the daemon may still have its short lifetime in the kernel.
func (ln *Node) awaitsLifetime() bool {
	for lg := range ln.index.permanent.all() {
		if !lg.lifetimeSet {
			return true
		}
	}
	return false
}
