package local

import (
	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
)

// oldestSample returns GroupReport.Sampled: the number of the oldest sample among the group's replicated resources.
func (lg *localGroup) oldestSample() (number int64) {
	first := true
	for _, lr := range lg.resources {
		if state.ReportsCopies(lr.def) && (first || lr.sampled < number) {
			number = lr.sampled
			first = false
		}
	}
	return number
}

// handleCopyReport passes the state of this node's copy to each group that has the storage, including a group that
// still runs the storage under an earlier configuration.
func (ln *Node) handleCopyReport(ev protocol.CopyReported) {
	for _, lg := range ln.sortedGroups() {
		for _, lr := range lg.resources {
			if state.ReportsCopies(lr.def) && lr.def.StorageName() == ev.Storage {
				ln.updateCopyState(lg, lr, ev)
			}
		}
	}
}

// updateCopyState records and logs the state of this node's copy of a resource's data.
func (ln *Node) updateCopyState(lg *localGroup, lr *localResource, ev protocol.CopyReported) {
	ln.updateCopyStateAfter(lg, lr)
	if number := max(ev.Sample, 1); number != lr.sampled {
		lr.sampled = number
		ln.RevisitGroup(lg.name)
	}
	if lr.copyState != ev.CopyState {
		ln.logCopyChange(lg, lr, ev.CopyState)
		lr.copyState = ev.CopyState
		ln.InvalidateGroup(lg.name)
	}
}

// logCopyChange logs when the state of a copy begins or ceases to pin the group to this node, or to keep the group off
// this node.
func (ln *Node) logCopyChange(lg *localGroup, lr *localResource, next protocol.CopyState) {
	logChange := func(kind api.NoticeKind, before, now, begins, ends string) {
		switch {
		case before == "" && now != "":
			ln.noteResource(api.LevelWarn, kind, lg, lr, " "+begins+": "+now)
		case before != "" && now == "":
			ln.noteResource(api.LevelInfo, kind, lg, lr, " "+ends)
		}
	}
	if lr.phase == resourceRunning {
		if next.Sole == "" && !next.PeerUpToDate {
			// No other node has caught up. The storage is merely being stopped, or is in an unknown state.
			return
		}
		logChange(api.NoticePinned, lr.copyState.Sole, next.Sole, "must stay on this node", "can be moved again")
	} else {
		logChange(api.NoticeUnfit, lr.copyState.Unfit, next.Unfit, "cannot start on this node", "can start on this node again")
	}
}

// updateCopyStateAfter notes which log record of the newest copy is certainly older than the copy state that has just
// arrived. Only the record that was known at the previous report qualifies, because the agent may have queried the
// storage before a later record was written.
func (ln *Node) updateCopyStateAfter(lg *localGroup, lr *localResource) {
	if lr.copyStateAfter != lr.newestAtReport {
		lr.copyStateAfter = lr.newestAtReport
		ln.InvalidateGroup(lg.name)
	}
	lr.newestAtReport = 0
	if g := ln.loggedGroup(lg); g != nil {
		lr.newestAtReport = ln.consensus.Log.State.NewestOf(g, lr.def).Index
	}
}

// copyReport returns the resource's CopyReport. ok is false if the report could not change any record in the log.
func (lr *localResource) copyReport() (r protocol.CopyReport, ok bool) {
	r = protocol.CopyReport{
		Sole:       lr.copyState.Sole != "" && lr.phase == resourceRunning,
		ServesPeer: lr.copyState.ServesPeer,
		After:      lr.copyStateAfter,
	}
	if lr.copyState.PeerUpToDate {
		r.PeerUpToDateAt = r.After
	}
	if !r.Sole && !r.ServesPeer && r.PeerUpToDateAt == 0 {
		return r, false
	}
	r.Storage = lr.def.StorageName()
	return r, true
}

// servesStorage reports whether clients can use the group's storage on this node. The group must have storage, and all
// storage must run. If the group has addresses, at least one address must run and have a carrier.
func (lg *localGroup) servesStorage() bool {
	var storage, addressed, carrier bool
	for _, lr := range lg.resources {
		running := lr.phase == resourceRunning
		switch {
		case lr.def.Address:
			addressed = true
			carrier = carrier || running && lr.softFailure == ""
		case lr.def.Exclusive || lr.def.Replicated:
			if !running {
				return false
			}
			storage = true
		}
	}
	return storage && (carrier || !addressed)
}
