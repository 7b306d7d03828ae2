package local

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// This file has both sides of the gate that the start of a group passes; package coordinator has the rule. The owner
// names its start, and the other nodes probe the group for that start. These probes are monitors of stopped resources.
// One that fails or hangs is no answer, and the node then finds out by other means; see resolveDoubt.

// nameStart gives the start of a gated group an ID, unless the start has one. A start lasts from the request of its
// first permit until the group runs, a resource is stopped, or the start is withdrawn.
//
// The coordinator asks less of the other nodes while the owner holds the group's data. An administrator may have moved
// the storage since its last monitor, so the owner monitors its data again.
func (ln *Node) nameStart(lg *localGroup) {
	s := ln.consensus.Log.State
	if lg.start != "" || !s.IsGated(s.Groups[lg.name]) {
		return
	}
	ln.startSeq++
	lg.start = fmt.Sprintf("%s/%s/%d", ln.Self, ln.Options.RunID, ln.startSeq)
	for _, lr := range lg.resources {
		if lr.def.HasData() && lr.phase == resourceRunning {
			lr.suspect = true
		}
	}
}

// startPermission returns what the group has to ask the coordinator for.
func (lg *localGroup) startPermission() protocol.Permission {
	return protocol.Permission{Start: lg.name, StartID: lg.start}
}

// probeRequest is the coordinator's request to probe a group that another node is starting. The zero value is no request.
type probeRequest struct {
	start    string        // see protocol.Start.ID
	received clock.Instant // when the request was last repeated
	probed   clock.Instant // when the resources were last made due
}

// probeInterval is the time between the probes for one start. A start can wait or last for minutes, and the answer must
// not be that old.
const probeInterval = time.Second

// HandleProbeRequest has the requested groups probed, even in maintenance.
func (ln *Node) HandleProbeRequest(request *protocol.ProbeRequest) {
	for _, start := range request.Starts {
		if lg := ln.groups[start.Group]; lg != nil {
			ln.probeFor(lg, start.ID)
			ln.enqueue(lg)
			ln.Stale = true
		}
	}
}

// probeFor makes the group's resources due for a monitor, unless they have just been monitored for the same start.
func (ln *Node) probeFor(lg *localGroup, start string) {
	r := &lg.probeRequest
	isNew := r.start != start
	if isNew || ln.Now.Longest(r.probed) >= probeInterval {
		r.probed = ln.Now
		for _, lr := range lg.resources {
			lr.suspect = true
			if isNew {
				ln.cancelMonitor(lr) // it cannot answer this request, and may hang
			}
		}
	}
	r.start = start
	r.received = ln.Now
}

// laterStarts stands for the starts that this node cannot be asked about, because it will have left the cluster.
const laterStarts = "leave"

// updateProbeRequest drops a request that is no longer repeated, because the start has ended or this node has lost contact.
// A node that is leaving probes of its own accord, because its shutdown will count as a proof that the group is stopped.
func (ln *Node) updateProbeRequest(lg *localGroup) {
	r := &lg.probeRequest
	if lg.isAskedToProbe() && r.start != laterStarts && ln.MaybeElapsed(r.received, ln.consensus.Deadtime()) {
		*r = probeRequest{}
		for _, lr := range lg.resources {
			lr.probedFor = ""
		}
	}
	if !ln.leave.requested || lg.isAskedToProbe() {
		return
	}
	if g := ln.loggedGroup(lg); g != nil && g.Owner != ln.Self && ln.consensus.Log.State.IsGated(g) {
		ln.probeFor(lg, laterStarts)
	}
}

func (lg *localGroup) isAskedToProbe() bool { return lg.probeRequest.start != "" }

// recordProbe records that a monitor in the batch b has answered the request that was in force when it began.
//
// The owner's check of its data counts only if the data is found, even if on_failure ignores the resource's failures.
func (ln *Node) recordProbe(b *batch, lr *localResource, ev protocol.Result) {
	lg := b.group
	inDoubt := ln.leavesDoubt(lg, lr, ev)
	if ev.Outcome != api.NoResult { // a rehearsal or a shortage was in the way, and the monitor itself may be sound
		lr.inDoubt = inDoubt && lr.phase == resourceStopped
	}
	isFound := ev.Outcome.CountsAsRunning()
	switch {
	case lg.start != "" && !isFound, inDoubt && lg.inMaintenance:
		lr.probedFor = ""
	case !inDoubt:
		lr.probedFor = b.forStart
	}
}

// leavesDoubt reports whether a monitor has failed to tell if a resource runs. A missing agent or program leaves no doubt.
func (ln *Node) leavesDoubt(lg *localGroup, lr *localResource, ev protocol.Result) bool {
	ev.Action = api.Probe
	if ev.Outcome == api.Unanswered {
		ev.Outcome = api.Failed
	}
	hasFailed := ev.Outcome == api.Failed || ev.Outcome == api.Unfinished || ev.Outcome == api.NoResult
	return hasFailed && !ln.presumedStopped(lg, lr, ev)
}

// resolveDoubt has a stopped resource of a gated group probed if its monitor has left doubt on a standby, and reports whether
// it does so. As after a restart of the daemon, the probe notices a missing program, and a stop follows if the probe fails
// too. So a broken monitor only delays a start. If the stop fails as well, the group is blocked, but nobody is fenced.
//
// A resource that has answered for the present start is left alone, so that a block does not interrupt that start.
func (ln *Node) resolveDoubt(lg *localGroup, lr *localResource, ev protocol.Result) bool {
	g := ln.loggedGroup(lg)
	if g == nil || g.Owner == ln.Self || !ln.consensus.Log.State.IsGated(g) || ln.isFrozen(lg) {
		return false
	}
	hasAnswered := lg.isAskedToProbe() && lr.probedFor == lg.probeRequest.start
	isFutile := ev.Outcome == api.NoResult || ev.Outcome == api.Unanswered && lr.missing != ""
	if lr.phase != resourceStopped || hasAnswered || isFutile || !ln.leavesDoubt(lg, lr, ev) {
		return false
	}
	lr.reprobe()
	ln.InvalidateGroup(lg.name)
	return true
}

// cannotProbe returns GroupReport.CannotProbe.
func (lg *localGroup) cannotProbe() bool {
	return slices.ContainsFunc(lg.resources, func(lr *localResource) bool { return lr.inDoubt })
}

// probedFor returns GroupReport.ProbedFor.
func (lg *localGroup) probedFor() string {
	start := lg.currentStart()
	isOutstanding := func(lr *localResource) bool { return lr.probedFor != start && (lg.start == "" || lr.def.HasData()) }
	if slices.ContainsFunc(lg.resources, isOutstanding) {
		return ""
	}
	return start
}

// currentStart returns the start for which a monitor that begins now is made: this node's own, or that of another node.
func (lg *localGroup) currentStart() string { return cmp.Or(lg.start, lg.probeRequest.start) }
