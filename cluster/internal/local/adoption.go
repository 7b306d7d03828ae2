package local

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/protocol"
)

// adoptable reports whether this node is to leave alone what it finds of the group. The log in its store may
// be old, so it must be sure that no daemon has run the group here under a grant.
func (ln *Node) adoptable(lg *localGroup) bool {
	r := ln.consensus
	if !r.Log.HasState() {
		return lg.wasAdoptable // a probe may end between giving up one log and receiving another
	}
	g := r.Log.State.Groups[lg.name]
	if g == nil || !g.Adoption.OpenTo(ln.Self) || lg.ranAsOwner || ln.SurvivedFencing() || r.Displaced() || r.Removed() {
		return false
	}
	return lg.Foreign || ln.Options.NodeLease.IsZero() || g.Adoption.FoundOn(ln.Self) || ln.isIn() ||
		r.InContact() && r.AppliedAllKnown()
}

// followAdoption begins and ends the time in which this node leaves a group alone.
func (ln *Node) followAdoption(lg *localGroup) {
	adoptable := ln.adoptable(lg)
	lg.wasAdoptable = adoptable
	if lg.Foreign == adoptable {
		return
	}
	log := ln.consensus.Log
	if adoptable {
		lg.Foreign = log.HasState() && log.State.Groups[lg.name].Adoption.FoundOn(ln.Self) ||
			slices.ContainsFunc(lg.resources, func(lr *localResource) bool {
				return lr.state != api.ResourceStopped && lr.state != api.ResourceUnknown
			})
		return
	}
	g := log.State.Groups[lg.name]
	lg.Foreign, lg.unbound = false, true
	lg.lapsed = false // a lapse before it was found does not count
	ln.InvalidateGroup(lg.name)
	if ln.Lapsed && !ln.survivesLapse(lg) {
		lg.expire() // CheckLapse has spared it
	}
	if g == nil || g.Owner != ln.Self {
		lg.watchUntil = ln.Now.Add(interferenceLasts)
		lg.presumeWhole()
	} else if lg.whole() && ln.mayKeep(lg) { // after a boot, the grant may be an old one that the store did not know to be decided
		ln.Emit(protocol.Announce{Group: lg.name})
		for _, lr := range lg.resources {
			lr.adopted = lr.state == api.ResourceStopped
		}
	}
}

// whole reports whether all of the group runs here, as far as probes can tell.
func (lg *localGroup) whole() bool {
	return lg.any(api.ResourceRunning) && !slices.ContainsFunc(lg.resources, func(lr *localResource) bool {
		return lr.state != api.ResourceRunning && (lr.state != api.ResourceStopped || !lr.blind)
	})
}

// presumeWhole lets the scripts without a usable status count as running if all the rest does, so that they are stopped too.
func (lg *localGroup) presumeWhole() {
	if !lg.whole() {
		return
	}
	for _, lr := range lg.resources {
		if lr.state == api.ResourceStopped {
			lr.state, lr.noStatus = api.ResourceRunning, true
		}
	}
}

// monitoredForeign handles a monitor that began while the group could be adopted, and reports whether it has. What
// the other manager does is no failure. But it may have moved the whole group, so all of that is probed again.
func (ln *Node) monitoredForeign(lg *localGroup, lr *localResource, ev protocol.Result) bool {
	runs := ev.Outcome == api.Running || ev.Outcome == api.Soft || ev.Outcome == api.Unmonitored
	if !lr.foreign || runs == (lr.state == api.ResourceRunning) || ev.Outcome == api.Unable && !lr.def.Address {
		return false
	}
	if !ln.adoptable(lg) {
		lr.suspect = true // the next monitor counts; an owner's address is restored by then
		return true
	}
	for _, other := range lg.resources {
		if other.state == api.ResourceRunning || other.state == api.ResourceStopped {
			other.state, other.next = api.ResourceUnknown, ln.Now.Add(recheckMin)
		}
	}
	if ev.Outcome == api.Failed {
		lr.state, lr.reason = api.ResourceFailed, ev.Reason // a probe runs no check, and would pass again
	}
	ln.InvalidateGroup(lg.name)
	return true
}
