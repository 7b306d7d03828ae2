package local

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/protocol"
)

// adoptable reports whether this node must leave the group alone if a probe finds it running. The stored log may be
// out of date, so the node must be sure that no daemon has run the group here under a grant.
func (ln *Node) adoptable(lg *localGroup) bool {
	if !ln.consensus.Log.HasState() {
		return lg.wasAdoptable() // a probe may end between giving up one log and receiving another
	}
	g := ln.consensus.Log.State.Groups[lg.name]
	if g == nil || !g.Adoption.OpenTo(ln.Self) || lg.ranAsOwner() {
		return false
	}
	if ln.SurvivedFencing() || ln.consensus.NameTaken() || ln.consensus.Removed() {
		return false
	}
	if lg.foreign() || !ln.inheritedLease() || g.Adoption.FoundOn(ln.Self) {
		return true
	}

	// The previous daemon may have had a grant. Only an up-to-date log rules that out.
	return ln.hasJoined() || ln.consensus.InContact() && ln.consensus.AppliedAllKnown()
}

// updateAdoption marks a group as foreign when it is found running, and clears the mark when the log has decided.
func (ln *Node) updateAdoption(lg *localGroup) {
	if !ln.adoptable(lg) {
		wasForeign := lg.foreign()
		lg.adoption.on(adoptionRuledOut)
		if wasForeign {
			ln.endAdoption(lg)
		}
		return
	}

	lg.adoption.on(adoptionAllowed)
	log := ln.consensus.Log
	recorded := log.HasState() && log.State.Groups[lg.name].Adoption.FoundOn(ln.Self)
	if recorded || lg.anyFound() {
		lg.adoption.on(adoptionFound)
	}
}

// endAdoption takes control of a group that was foreign: as its owner, or in order to stop the group.
func (ln *Node) endAdoption(lg *localGroup) {
	lg.leaseExpired = false // a lease that expired before the group was found does not count
	ln.InvalidateGroup(lg.name)
	if ln.leaseExpired && !ln.survivesLeaseExpiry(lg) {
		lg.markLeaseExpired() // CheckLease has spared the group
	}

	g := ln.consensus.Log.State.Groups[lg.name]
	ln.inheritStartedRole(lg, g)
	if g == nil || g.Owner != ln.Self {
		lg.presumeFullyRunning()
		return
	}
	// After a boot, the grant may be an old one that the store did not know to be committed.
	if lg.fullyRunning() && ln.mayKeep(lg) {
		ln.Emit(protocol.Announce{Group: lg.name})
		for _, lr := range lg.resources {
			if lr.phase == resourceStopped {
				lr.probe.on(restAdopted)
			} else {
				lr.probe.on(takeoverDropped)
			}
		}
	}
}

// fullyRunning reports whether all of the group runs here, as far as probes can tell.
func (lg *localGroup) fullyRunning() bool {
	return lg.anyIn(api.ResourceRunning) && !slices.ContainsFunc(lg.resources, func(lr *localResource) bool {
		return lr.phase != resourceRunning && (lr.phase != resourceStopped || !lr.probe.isUndetectable())
	})
}

// presumeFullyRunning counts the scripts without a usable status as running if all the rest runs, so that they are
// stopped too.
func (lg *localGroup) presumeFullyRunning() {
	if !lg.fullyRunning() {
		return
	}
	for _, lr := range lg.resources {
		if lr.phase == resourceStopped {
			lr.on(assumedRunning)
			lr.probe.on(restRejected)
		}
	}
}

// foreignMonitorEnded handles a monitor that began while the group was adoptable, and reports whether the monitor
// has found a change. What the other manager does is not a failure. But that manager may have moved the whole group,
// so all resources are probed again.
func (ln *Node) foreignMonitorEnded(lg *localGroup, lr *localResource, ev protocol.Result) bool {
	runs := ev.Outcome == api.Running || ev.Outcome == api.Soft || ev.Outcome == api.Unmonitored
	unchanged := runs == (lr.phase == resourceRunning)
	inconclusive := ev.Outcome == api.Unable && !lr.def.Address
	if unchanged || inconclusive {
		return false
	}
	if !ln.adoptable(lg) {
		lr.suspect = true // the next monitor counts; an owner's address is restored by then
		return true
	}

	for _, other := range lg.resources {
		if other.phase == resourceRunning || other.phase == resourceStopped {
			other.on(probeNeeded)
			other.next = ln.Now.Add(minRecheckInterval)
		}
	}
	if ev.Outcome == api.Failed {
		lr.on(probeFailed) // the monitor stands in for the probe, which runs no check and would pass again
		lr.reason = ev.Reason
		lr.output = ev.Output
	}
	ln.InvalidateGroup(lg.name)
	return true
}
