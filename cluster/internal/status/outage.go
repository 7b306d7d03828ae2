package status

import (
	"haven/cluster/api"
)

// outageOf returns GroupStatus.Outage for the group at a position of the next view.
//
// The log does not know when a group runs, and a retry clears the failure that it follows. So each view takes the
// outage over from the one before it, which may be that of the previous coordinator.
func (rep *Reporter) outageOf(g *api.GroupStatus, position int) *api.Outage {
	if g.State == api.GroupRunning || !g.ShouldRun() {
		return nil
	}
	before := rep.viewedGroup(g.Name, position)
	if f := newestFailure(g.Failures); f.Index > newestFailure(before.Failures).Index {
		return &api.Outage{Node: f.Node, Resource: f.Resource, Reason: f.Reason}
	}
	if before.Owner != "" && rep.coordinator.IsLost(before.Owner) {
		return &api.Outage{Node: before.Owner}
	}
	return before.Outage
}

// viewedGroup returns a group as it is in the newest view, or a zero status. It is probably at that position.
func (rep *Reporter) viewedGroup(name string, position int) *api.GroupStatus {
	if rep.view == nil {
		return &api.GroupStatus{}
	}
	groups := rep.view.Groups
	if position < len(groups) && groups[position].Name == name {
		return &groups[position]
	}
	for i := range groups {
		if groups[i].Name == name {
			return &groups[i]
		}
	}
	return &api.GroupStatus{}
}

// newestFailure returns the failure with the newest log entry, or a zero Failure.
func newestFailure(failures []api.Failure) (newest api.Failure) {
	for _, f := range failures {
		if f.Index > newest.Index {
			newest = f
		}
	}
	return newest
}
