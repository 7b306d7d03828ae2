package local

import (
	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
)

// sampled returns GroupReport.Sampled.
func (lg *localGroup) sampled() (number int64) {
	first := true
	for _, lr := range lg.resources {
		if state.ReportsCopies(lr.def) && (first || lr.sampled < number) {
			number, first = lr.sampled, false
		}
	}
	return number
}

// CopyReported records and logs the state of this node's copy of a resource's data.
func (ln *Node) CopyReported(ev protocol.CopyReported) {
	lg := ln.Groups[ev.Group]
	if lg == nil {
		return
	}
	for _, lr := range lg.resources {
		if lr.def.Name != ev.Resource {
			continue
		}
		ln.notePeerCopy(lr, ev.CopyState.PeerUpToDate)
		if number := max(ev.Sample, 1); number != lr.sampled {
			lr.sampled = number
			ln.RevisitGroup(lg.name)
		}
		if lr.copyState == ev.CopyState {
			continue
		}
		say := func(kind api.NoticeKind, before, now, begins, ends string) {
			switch {
			case before == "" && now != "":
				ln.Note(api.LevelWarn, kind, lg.name, lr.def.Name, "%s/%s "+begins+": %s", lg.name, lr.def.Name, now)
			case before != "" && now == "":
				ln.Note(api.LevelInfo, kind, lg.name, lr.def.Name, "%s/%s "+ends, lg.name, lr.def.Name)
			}
		}
		if lr.state == api.ResourceRunning {
			say(api.NoticePinned, lr.copyState.Sole, ev.CopyState.Sole, "must stay here", "may leave this node again")
		} else {
			say(api.NoticeUnfit, lr.copyState.Unfit, ev.CopyState.Unfit, "cannot start here", "could start here again")
		}
		lr.copyState = ev.CopyState
		ln.InvalidateGroup(lg.name)
	}
}
