package local

import (
	"cmp"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
)

// RenewReport updates this node's report, and returns whether it has changed.
func (ln *Node) RenewReport() bool {
	renewed := ln.report < ln.wholeSince
	for _, lg := range ln.advanced {
		ln.consensus.RecordServing(lg.name, lg.serves(), ln.NoPing && len(ln.consensus.Config().Ping) > 0)
		if rep := ln.reportOf(lg); !protocol.SameReport(&rep, &lg.Reported) {
			lg.Reported = rep
			lg.version = ln.report + 1
			renewed = true
			ln.Index.reported.set(lg, false) // move it to the end
			ln.Index.reported.set(lg, true)
		}
	}

	checks := ln.checkReports()
	if !renewed && slices.Equal(checks, ln.ReportedChecks) {
		return false
	}
	ln.ReportedChecks = checks
	ln.report++
	ln.Changed = true
	ln.Stale = true
	return true
}

// ReportAnew makes the next report a full one. An incremental report cannot tell that a group is gone.
func (ln *Node) ReportAnew() {
	ln.wholeSince = ln.report + 1
	ln.Stale = true
}

// ReportSince returns what has changed in the report after version base; 0 asks for all of it.
func (ln *Node) ReportSince(base uint64) protocol.Report {
	if base < ln.wholeSince {
		base = 0
	}
	r := protocol.Report{Version: ln.report, Base: base}
	if base == ln.report {
		return r
	}

	r.Checks = ln.ReportedChecks
	var changed []*localGroup // a GroupReport is too large to be copied while a slice grows
	for lg := range ln.Index.reported.backward() {
		if lg.version <= base {
			break
		}
		changed = append(changed, lg)
	}
	r.Groups = slices.Grow(r.Groups, len(changed))
	for _, lg := range slices.Backward(changed) {
		r.Groups = append(r.Groups, lg.Reported)
	}
	return r
}

func (ln *Node) reportOf(lg *localGroup) protocol.GroupReport {
	s := ln.consensus.Log.State
	rep := protocol.GroupReport{
		Group:     lg.name,
		State:     ln.stateOf(lg),
		Since:     lg.since,
		Failures:  slices.Clone(lg.failures),
		Foreign:   lg.Foreign || lg.unbound,
		Permanent: lg.lifetime == protocol.LifetimeForever && lg.lifetimeSet && !ln.consensus.DiskBusy(),
	}
	if g := s.Groups[lg.name]; g != nil {
		rep.Index = g.Index
		rep.Trimmed = lg.trimDone(g, ln.Self)
	}
	if ln.consensus.Rejoining() {
		served := ln.consensus.ServedSinceSplit(ln.Self, ln.consensus.Follow.From, rep)
		rep.Served = served.Total
		rep.Unpinged = served.Unpinged
		rep.OwnedAlone = ln.consensus.Rejoin().OwnedAlone[lg.name]
	}
	if inspection, ok := ln.inspections[lg.name]; ok && inspection.Digest == s.Digest {
		rep.Inspection = cmp.Or(inspection.Missing, protocol.InspectionOK)
		rep.InspectedDigest = inspection.Digest
		rep.Taken = inspection.Taken
	}

	ln.reportHooks(lg, &rep)
	rep.Database = ln.reportDatabase(lg)
	rep.Sampled = lg.sampled()
	rep.Interference = ln.interferenceOf(lg)

	rep.Resources = make([]api.ResourceStatus, 0, len(lg.resources))
	for _, lr := range lg.resources {
		if lr.lacks != "" && rep.Missing == "" {
			rep.Missing = lr.def.Name + ": " + lr.lacks
		}
		if lr.soft != "" && lr.def.Address {
			rep.Soft = true
		}
		rep.MergeCopyState(lr.def.Name, lr.copyState)
		if copyReport, ok := lr.copyOf(); ok {
			rep.Copies = append(rep.Copies, copyReport)
		}
		rep.Resources = append(rep.Resources, lr.status(ln.Self, lg.inMaintenance))
	}
	return rep
}

// status returns the resource's part of its group's report.
func (lr *localResource) status(node string, inMaintenance bool) api.ResourceStatus {
	running := lr.state == api.ResourceRunning
	addedOrRemoved := lr.arriving() || lr.trimmed && lr.def.Address
	return api.ResourceStatus{
		Name:        lr.def.Name,
		Agent:       lr.def.Agent,
		Node:        node,
		State:       lr.state,
		Reason:      cmp.Or(lr.soft, lr.lacks, lr.reason),
		Unchecked:   lr.soft != "" && lr.unchecked,
		Detail:      lr.copyState.Detail,
		Check:       lr.checkState(inMaintenance),
		Unmonitored: running && lr.noStatus && lr.def.Check == nil,
		Changing:    !running && addedOrRemoved,
	}
}

// checkState returns ResourceStatus.Check.
func (lr *localResource) checkState(inMaintenance bool) api.CheckState {
	switch {
	case lr.def.Check == nil:
		return ""
	case inMaintenance:
		return api.CheckUnknown
	case lr.failing:
		return api.CheckFailed
	case lr.state == api.ResourceRunning && lr.soft == "":
		return api.CheckOK
	}
	return api.CheckUnknown
}

// stateOf returns the state to report. A stopped group with an old definition is unknown,
// because its new resources are not probed yet.
func (ln *Node) stateOf(lg *localGroup) api.GroupState {
	result := lg.state(!lg.Foreign && ln.mayKeep(lg))
	g := ln.consensus.Log.State.Groups[lg.name]
	switch {
	case g == nil && lg.Foreign:
		return api.GroupUnknown // between two logs: whether all of it runs depends on the next one's definition
	case g == nil:
		return result
	case result == api.GroupStopped && !state.SameResources(lg.def.Resources, g.Spec.Resources):
		return api.GroupUnknown
	case lg.Foreign && lg.whole() && state.SameResources(lg.def.Resources, g.Spec.Resources):
		return api.GroupRunning
	}
	return result
}

// state returns the group's state for the report. The coordinator relies on "stopped": every
// resource is known to be stopped, and no start, stop or probe is running.
func (lg *localGroup) state(keeps bool) api.GroupState {
	switch {
	case lg.any(api.ResourceStopFailed), lg.any(api.ResourceBlocked):
		return api.GroupBlocked
	case lg.any(api.ResourceUnknown):
		return api.GroupUnknown
	case !lg.active() && !keeps:
		return api.GroupStopped
	case lg.all(api.ResourceRunning):
		if keeps {
			return api.GroupRunning
		}
		return api.GroupStopping
	case lg.any(api.ResourceFailed) && lg.Op == 0:
		return api.GroupFailed
	case !lg.active():
		return api.GroupStopped
	case keeps:
		return api.GroupStarting
	}
	return api.GroupStopping
}

// Inspected records what an inspection has found missing on this node for a group.
func (ln *Node) Inspected(ev protocol.Inspected) {
	if ln.inspections[ev.Group] != ev {
		ln.inspections[ev.Group] = ev
		ln.InvalidateGroup(ev.Group)
	}
}
