package status

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
)

// outageOf returns GroupStatus.Outage for the group at a position of the next view.
//
// The log does not record whether a group runs, and a retry clears the failure that caused it. So each view inherits the
// outage from the previous view, which an earlier coordinator may have built.
func (rep *Reporter) outageOf(g *api.GroupStatus, logged *state.Group, position int) *api.Outage {
	if g.State == api.GroupRunning || !g.ShouldRun() {
		return nil
	}
	before := rep.viewedGroup(g.Name, position)
	if f := newestFailure(g.Failures); f.Index > newestFailure(before.Failures).Index {
		return &api.Outage{Node: f.Node, Resource: f.Resource, Reason: f.Reason, Output: f.Output}
	}
	if before.Owner != "" && rep.coordinator.IsLost(before.Owner) {
		return &api.Outage{Node: before.Owner, Lost: true}
	}
	switch {
	case before.Outage != nil:
		return before.Outage
	case logged.Interrupted != "":
		return rep.prerequisiteOutage(g)
	case rep.stoppedUnplanned(g, logged, before):
		return &api.Outage{Node: g.Owner}
	}
	return nil
}

// prerequisiteOutage returns the outage of one of g's prerequisites, or nil if no prerequisite has an outage.
func (rep *Reporter) prerequisiteOutage(g *api.GroupStatus) *api.Outage {
	for _, name := range g.After {
		if o := rep.viewedGroup(name, 0).Outage; o != nil {
			return o
		}
	}
	return nil
}

// stoppedUnplanned reports whether a group that was last known to run on its owner has stopped without anyone asking for
// the stop. An expired lease, a loss of quorum and a quick reboot leave no record, so a stop counts as unplanned unless a
// request, a shutdown or a new configuration explains it.
func (rep *Reporter) stoppedUnplanned(g *api.GroupStatus, logged *state.Group, before *api.GroupStatus) bool {
	ran := before.State == api.GroupRunning && before.Grant == g.Grant
	// A node has no view after it has lost quorum as the coordinator, or after its own start.
	mayHaveRun := ran || rep.view == nil
	if g.Owner == "" || !mayHaveRun {
		return false
	}
	isChanging := func(r api.ResourceStatus) bool { return r.Changing }
	resized := ran && len(before.Resources) != len(g.Resources)
	reconfigured := logged.LineChanged() || resized || slices.ContainsFunc(g.Resources, isChanging)
	requested := logged.Restart || rep.consensus.Log.State.Frozen(logged) || rep.coordinator.IsLeaving(g.Owner)
	return !reconfigured && !requested
}

// viewedGroup returns the status of a group in the newest view, or a zero status. position is a hint that saves a search.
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
