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

// handleCopyReport passes the state of this node's copy to each group that has the storage. That may be one which still
// runs it under an earlier configuration.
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

// logCopyChange logs when a copy's new state pins the group to this node or keeps it away, and when that ends.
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
			return // it is being stopped, or its state is unknown: no other node has caught up
		}
		logChange(api.NoticePinned, lr.copyState.Sole, next.Sole, "must stay on this node", "can be moved again")
	} else {
		logChange(api.NoticeUnfit, lr.copyState.Unfit, next.Unfit, "cannot start on this node", "can start on this node again")
	}
}

// updateCopyStateAfter notes which record of the newest copy is older than the state that has just arrived. That is the one
// known at the previous report: the storage may have been asked before a later record was made.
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

// copyReport returns the resource's CopyReport; ok is false if it could change no record.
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

// servesStorage reports whether the group has storage that runs and, if it has addresses, one with a
// carrier.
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
