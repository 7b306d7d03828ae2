package local

import (
	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
)

// copySample is the newest report on this node's copy of replicated storage.
type copySample struct {
	protocol.CopyState
	number int64 // see GroupReport.Sampled
}

// copyOf returns the newest sample of a resource's storage, or a zero sample. Samples belong to the storage, because no
// edit or regrouping changes the data.
func (ln *Node) copyOf(lr *localResource) copySample {
	if !state.ReportsCopies(lr.def) {
		return copySample{}
	}
	return ln.copies[lr.def.StorageName()]
}

// forgetUnusedCopies drops the samples of storage that no group on this node has. Such storage is no longer sampled, so a
// group that gets it later must not see the old state.
func (ln *Node) forgetUnusedCopies() {
	used := map[string]copySample{}
	for _, lg := range ln.sortedGroups() {
		for _, lr := range lg.resources {
			if state.ReportsCopies(lr.def) {
				used[lr.def.StorageName()] = ln.copyOf(lr)
			}
		}
	}
	ln.copies = used
}

// oldestSample returns GroupReport.Sampled: the number of the oldest sample among the group's replicated resources.
func (ln *Node) oldestSample(lg *localGroup) (number int64) {
	first := true
	for _, lr := range lg.resources {
		if sampled := ln.copyOf(lr).number; state.ReportsCopies(lr.def) && (first || sampled < number) {
			number = sampled
			first = false
		}
	}
	return number
}

// servesThroughPeer returns CopyState.ThroughPeer for a group: some storage has no disk, and all storage reaches a complete
// copy on the peer.
func (ln *Node) servesThroughPeer(lg *localGroup) (needed bool) {
	for _, lr := range lg.resources {
		sample := ln.copyOf(lr)
		if state.ReportsCopies(lr.def) && !sample.ThroughPeer && !sample.PeerUpToDate {
			return false
		}
		needed = needed || sample.ThroughPeer
	}
	return needed
}

// handleCopyReport records the state of this node's copy, and tells each group that has the storage, including a group
// that still runs the storage under an earlier configuration.
func (ln *Node) handleCopyReport(ev protocol.CopyReported) {
	next := copySample{CopyState: ev.CopyState, number: max(ev.Sample, 1)}
	for _, lg := range ln.sortedGroups() {
		for _, lr := range lg.resources {
			if state.ReportsCopies(lr.def) && lr.def.StorageName() == ev.Storage {
				ln.noteCopySample(lg, lr, next)
			}
		}
	}
	ln.copies[ev.Storage] = next
}

// noteCopySample logs what the next sample changes for a resource, and has the resource's group reported again.
func (ln *Node) noteCopySample(lg *localGroup, lr *localResource, next copySample) {
	ln.updateCopyStateAfter(lg, lr)
	last := ln.copyOf(lr)
	if next.number != last.number {
		ln.RevisitGroup(lg.name)
	}
	if next.CopyState != last.CopyState {
		ln.logCopyChange(lg, lr, last.CopyState, next.CopyState)
		ln.settleAfterSuspension(lg, last.CopyState, next.CopyState)
		ln.InvalidateGroup(lg.name)
	}
}

// logCopyChange logs when the state of a copy begins or ceases to pin the group to this node, or to keep the group off
// this node.
func (ln *Node) logCopyChange(lg *localGroup, lr *localResource, last, next protocol.CopyState) {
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
		logChange(api.NoticePinned, last.Sole, next.Sole, "must stay on this node", "can be moved again")
	} else {
		logChange(api.NoticeUnfit, last.Unfit, next.Unfit, "cannot start on this node", "can start on this node again")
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
func (lr *localResource) copyReport(copyState protocol.CopyState) (r protocol.CopyReport, ok bool) {
	r = protocol.CopyReport{
		Sole:       copyState.Sole != "" && lr.phase == resourceRunning,
		ServesPeer: copyState.ServesPeer,
		Blank:      copyState.Blank,
		After:      lr.copyStateAfter,
	}
	if copyState.PeerUpToDate {
		r.PeerUpToDateAt = r.After
	}
	if !r.Sole && !r.ServesPeer && !r.Blank && r.PeerUpToDateAt == 0 {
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
