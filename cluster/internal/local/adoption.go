package local

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/protocol"
)

// adoptable reports whether this node must leave the group alone if a probe finds the group running. The stored log may
// be out of date, so the node must be sure that none of its daemons has run the group under a grant.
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

	// The previous daemon may have had a grant. Only an up-to-date log can show that no such grant exists.
	return ln.hasJoined() || ln.consensus.InContact() && ln.consensus.AppliedAllKnown()
}

// updateAdoption marks an adoptable group that is found running as foreign, and clears the mark once the log has
// decided on the adoption.
func (ln *Node) updateAdoption(lg *localGroup) {
	if !ln.adoptable(lg) {
		wasForeign := lg.foreign()
		lg.onAdoption(adoptionRuledOut)
		if wasForeign {
			ln.endAdoption(lg)
		}
		return
	}

	lg.onAdoption(adoptionAllowed)
	log := ln.consensus.Log
	recorded := log.HasState() && log.State.Groups[lg.name].Adoption.FoundOn(ln.Self)
	if recorded || lg.anyFound() {
		lg.onAdoption(adoptionFound)
	}
}

// endAdoption takes control of a group that was foreign: as its owner, or in order to stop the group.
func (ln *Node) endAdoption(lg *localGroup) {
	lg.leaseExpired = false // a lease that expired before the group was found does not count
	ln.InvalidateGroup(lg.name)
	if ln.leaseExpired && !ln.survivesLeaseExpiry(lg) {
		lg.markLeaseExpired() // CheckLease skipped the group while the group was foreign
	}

	g := ln.consensus.Log.State.Groups[lg.name]
	ln.inheritStartedRole(lg, g)
	if g == nil || g.Owner != ln.Self {
		lg.presumeFullyRunning()
		return
	}
	// After a boot, the grant may be an old entry that the store did not know to be committed, so mayKeep must agree.
	if lg.fullyRunning() && ln.mayKeep(lg) {
		ln.Emit(protocol.Announce{Group: lg.name})
		for _, lr := range lg.resources {
			if lr.phase == resourceStopped {
				lr.onProbe(restAdopted)
			} else {
				lr.onProbe(takeoverDropped)
			}
		}
	}
}

// fullyRunning reports whether all resources of the group run on this node, as far as probes can tell.
func (lg *localGroup) fullyRunning() bool {
	return lg.anyIn(api.ResourceRunning) && !slices.ContainsFunc(lg.resources, func(lr *localResource) bool {
		return lr.phase != resourceRunning && (lr.phase != resourceStopped || !lr.probe.isUndetectable())
	})
}

// presumeFullyRunning counts the resources without a usable status as running if all other resources run. The node then
// stops those resources too.
func (lg *localGroup) presumeFullyRunning() {
	if !lg.fullyRunning() {
		return
	}
	for _, lr := range lg.resources {
		if lr.phase == resourceStopped {
			lr.on(assumedRunning)
			lr.onProbe(restRejected)
		}
	}
}

// foreignMonitorEnded handles a monitor that began while the group was adoptable, and reports whether the monitor has
// found a change. A start or stop by another cluster manager is not a failure. But that manager may have moved the
// whole group, so all resources are probed again.
func (ln *Node) foreignMonitorEnded(lg *localGroup, lr *localResource, ev protocol.Result) bool {
	runs := ev.Outcome.CountsAsRunning() || ev.Outcome == api.Restarting
	unchanged := runs == (lr.phase == resourceRunning)
	inconclusive := ev.Outcome == api.Unable && !lr.def.Address
	if unchanged || inconclusive {
		return false
	}
	if !ln.adoptable(lg) {
		// Let the next monitor decide. By then, an owner has restored the address.
		lr.suspect = true
		return true
	}

	for _, other := range lg.resources {
		if other.phase == resourceRunning || other.phase == resourceStopped {
			other.on(probeNeeded)
			other.next = ln.Now.Add(minRecheckInterval)
		}
	}
	if ev.Outcome == api.Failed {
		// Treat the monitor as a failed probe. A real probe runs no health check, and would succeed again.
		lr.on(probeFailed)
		lr.reason = ev.Reason
		lr.output = ev.Output
	}
	return true
}
