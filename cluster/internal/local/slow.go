package local

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
)

// slowOperation is the time after which the status shows the duration of a start or stop, and after which an operator's
// request or a shutdown interrupts a start. An ordinary start has ended by then, and the service is stopped in the
// regular way.
const slowOperation = 10 * time.Second

// superviseOperation cancels the group's running start if the start must not continue, and notes when an operation has
// become slow.
func (ln *Node) superviseOperation(lg *localGroup) {
	b := ln.batches[lg.op]
	if b.action != api.Probe && !b.slow && ln.IsDue(b.began.Add(slowOperation)) {
		b.slow = true
		ln.InvalidateGroup(lg.name)
	}
	mayRunElsewhere := lg.leaseExpired || ln.ownedElsewhere(lg)
	if mayRunElsewhere || b.slow && ln.startIsUnwanted(lg, b) {
		ln.cancelStart(lg)
	}
}

// startIsUnwanted reports whether a start should be interrupted, because the resource would be stopped right
// afterwards. The start of storage or the promotion of a database may be repairing data, and is left to finish. The
// exception is a systemd unit with its own start timeout, which may take hours to start.
func (ln *Node) startIsUnwanted(lg *localGroup, b *batch) bool {
	lr := b.members[0] // only addresses start together
	if ln.isFrozen(lg) || lr.def.HasData() && !lr.def.OwnStartTimeout {
		return false
	}
	return !ln.mayKeep(lg) || ln.mustStopOnOwner(lr)
}

// stopIsUrgent reports whether the group stops because of a fault, rather than at an operator's request or for a
// shutdown.
func (ln *Node) stopIsUrgent(lg *localGroup) bool {
	isFaulty := func(lr *localResource) bool {
		return lr.isFailing() || lr.phase == resourceFailed || lr.phase == resourceStopFailed
	}
	if lg.leaseExpired || ln.ownedElsewhere(lg) || slices.ContainsFunc(lg.resources, isFaulty) {
		return true
	}
	g := ln.loggedGroup(lg)
	return g != nil && g.LastResortOn(ln.Self) != nil
}

// handleProgress records the progress of an operation. The status shows the progress once the operation is slow.
func (ln *Node) handleProgress(ev protocol.Progressed) {
	b := ln.batches[ev.ID]
	if b == nil || b.abandoned {
		return
	}
	b.progress = ev.Text
	ln.InvalidateGroup(b.group.name)
}

// slowSince returns ResourceStatus.Since.
func (ln *Node) slowSince(lg *localGroup, lr *localResource) int64 {
	b := ln.batches[lg.op]
	inProgress := slices.Contains(startingPhases, lr.phase) || lr.phase == resourceStopping
	if b == nil || !b.slow || !inProgress || !slices.Contains(b.members, lr) {
		return 0
	}
	return b.began.Wall
}
