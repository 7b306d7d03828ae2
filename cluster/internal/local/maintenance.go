package local

// isFrozen reports whether this node must neither start nor stop a group, because the group is in maintenance,
// unmanaged, or not adopted yet.
func (ln *Node) isFrozen(lg *localGroup) bool {
	frozen, _ := ln.freezeState(lg)
	return frozen
}

// freezeState reports whether a group is frozen, and whether the group is in maintenance, which suspends the monitors
// too.
func (ln *Node) freezeState(lg *localGroup) (frozen, inMaintenance bool) {
	if !ln.consensus.Log.HasState() {
		// Between two lineages, the last known policy applies.
		return lg.policy.Frozen || lg.foreign(), lg.policy.InMaintenance
	}
	s := ln.consensus.Log.State
	g := s.Groups[lg.name]
	if g == nil {
		return s.Maintenance, s.Maintenance
	}
	ns := s.Nodes[ln.Self]
	nodeMaintenance := ns != nil && ns.Maintenance
	inMaintenance = s.Maintenance || g.Maintenance || nodeMaintenance
	return inMaintenance || g.Unmanaged || lg.foreign(), inMaintenance
}

// reprobeAfterMaintenance schedules new probes of a group whose maintenance has just ended. On a standby, an unmanaged
// group counts as in maintenance, because its monitors there cannot tell a failure from a stop.
func (ln *Node) reprobeAfterMaintenance(lg *localGroup, inMaintenance bool) {
	if g := ln.loggedGroup(lg); g != nil && g.Unmanaged && g.Owner != ln.Self {
		inMaintenance = true
	}
	if lg.inMaintenance && !inMaintenance {
		if lg.database != nil {
			lg.database.maintenanceEnded = true
		}
		for _, lr := range lg.resources {
			if lr.phase != resourceStopFailed {
				lr.reprobe()
			}
		}
		ln.InvalidateGroup(lg.name)
	}
	lg.inMaintenance = inMaintenance
}

// recheckFailed schedules an immediate monitor of each resource that failed while unmanaged, and reports whether the
// group has such a resource. Until the result arrives, the resource counts as running and nothing is started. Then
// on_failure applies as usual. An expired address is restored first, because the monitor waits for the address.
func (ln *Node) recheckFailed(lg *localGroup) bool {
	waits := false
	for _, lr := range lg.resources {
		if lr.health == healthFailingUnmanaged && lr.phase == resourceRunning && !lg.followsExpiredAddress(lr) {
			lr.suspect = lr.suspect || lr.monitor == 0
			waits = true
		}
	}
	return waits
}
