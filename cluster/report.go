package cluster

import (
	"cmp"
	"reflect"
	"slices"
)

// renewReport updates this node's report, and returns whether it has changed.
func (ln *localNode) renewReport() bool {
	renewed := ln.report < ln.wholeSince
	for _, lg := range ln.advanced {
		ln.replica.servingTimes.record(lg.name, lg.serves(), ln.noPing && len(ln.replica.conf().Ping) > 0)
		if rep := ln.reportOf(lg); !sameReport(&rep, &lg.reported) {
			lg.reported, lg.version, renewed = rep, ln.report+1, true
			ln.index.reported.set(lg, false)
			ln.index.reported.set(lg, true)
		}
	}
	checks := ln.checkReports()
	if !renewed && slices.Equal(checks, ln.reportedChecks) {
		return false
	}
	ln.reportedChecks = checks
	ln.report++
	ln.changed, ln.stale = true, true
	return true
}

// reportAnew makes the next version of the report a whole one. Only that can tell that a group is gone.
func (ln *localNode) reportAnew() { ln.wholeSince, ln.stale = ln.report+1, true }

// reportSince returns the report for a coordinator that has version base.
func (ln *localNode) reportSince(base uint64) Report {
	if base < ln.wholeSince {
		base = 0
	}
	r := Report{Version: ln.report, Base: base}
	if base == ln.report {
		return r
	}
	r.Checks = ln.reportedChecks
	var changed []*localGroup // a GroupReport is too large to be copied while a slice grows
	for lg := range ln.index.reported.backward() {
		if lg.version <= base {
			break
		}
		changed = append(changed, lg)
	}
	r.Groups = slices.Grow(r.Groups, len(changed))
	for _, lg := range slices.Backward(changed) {
		r.Groups = append(r.Groups, lg.reported)
	}
	return r
}

func (ln *localNode) reportOf(lg *localGroup) GroupReport {
	s := ln.replica.log.state
	rep := GroupReport{Group: lg.name, State: ln.stateOf(lg), Since: lg.since, Failures: slices.Clone(lg.failures), Foreign: lg.foreign || lg.unbound,
		Permanent: lg.lifetime == LifetimeForever && lg.lifetimeSet && !ln.replica.disk.busy()}
	if g := s.Groups[lg.name]; g != nil {
		rep.Index, rep.Trimmed = g.Index, lg.trimDone(g, ln.node)
	}
	if ln.replica.heal.pending {
		served := ln.replica.servingTimes.sinceSplit(ln.node, ln.replica.follow.from, rep)
		rep.Served, rep.Unpinged, rep.OwnedAlone = served.total, served.unpinged, ln.replica.heal.ownedAlone[lg.name]
	}
	if inspection, ok := ln.inspections[lg.name]; ok && inspection.Digest == s.Digest {
		rep.Inspection, rep.InspectedDigest, rep.Taken = cmp.Or(inspection.Lacks, inspectionOK), inspection.Digest, inspection.Taken
	}
	ln.reportHooks(lg, &rep)
	rep.Database, rep.Sampled = ln.reportDatabase(lg), lg.sampled()
	rep.Interference = ln.interferenceOf(lg)
	rep.Resources = make([]ResourceStatus, 0, len(lg.resources))
	for _, lr := range lg.resources {
		why := lr.reason
		if lr.lacks != "" {
			why, rep.Lacks = lr.lacks, cmp.Or(rep.Lacks, lr.def.Name+": "+lr.lacks)
		}
		if lr.soft != "" {
			why, rep.Soft = lr.soft, rep.Soft || lr.def.Address
		}
		rep.mergeCopyState(lr.def.Name, lr.copyState)
		if y, ok := lr.copyOf(); ok {
			rep.Copies = append(rep.Copies, y)
		}
		rep.Resources = append(rep.Resources, ResourceStatus{Name: lr.def.Name, Agent: lr.def.Agent, Node: ln.node, State: lr.state, Reason: why,
			Unchecked: lr.soft != "" && lr.unchecked, Detail: lr.copyState.Detail, Check: lr.checkState(lg.inMaintenance),
			Unmonitored: lr.noStatus && lr.def.Check == nil && lr.state == ResourceRunning,
			Changing:    lr.state != ResourceRunning && (lr.arriving() || lr.trimmed && lr.def.Address)})
	}
	return rep
}

// checkState returns ResourceStatus.Check.
func (lr *localResource) checkState(inMaintenance bool) CheckState {
	switch {
	case lr.def.Check == nil:
		return ""
	case inMaintenance:
	case lr.failing:
		return CheckFailed
	case lr.state == ResourceRunning && lr.soft == "":
		return CheckOK
	}
	return CheckUnknown
}

// stateOf returns the state to report. A stopped group with an old definition is unknown,
// because its new resources are not probed yet.
func (ln *localNode) stateOf(lg *localGroup) GroupState {
	state, g := lg.state(!lg.foreign && ln.mayKeep(lg)), ln.replica.log.state.Groups[lg.name]
	switch {
	case g == nil && lg.foreign:
		return GroupUnknown // between two logs: whether it is whole depends on the line in the next one
	case g == nil:
	case state == GroupStopped && !sameResources(lg.def.Resources, g.Group.Resources):
		return GroupUnknown
	case lg.foreign && lg.whole() && sameResources(lg.def.Resources, g.Group.Resources):
		return GroupRunning
	}
	return state
}

// state returns the group's state for the report. The coordinator relies on "stopped": every
// resource is known to be stopped, and no start, stop or probe is running.
func (lg *localGroup) state(keeps bool) GroupState {
	switch {
	case lg.any(ResourceStopFailed), lg.any(ResourceBlocked):
		return GroupBlocked
	case lg.any(ResourceUnknown):
		return GroupUnknown
	case lg.op == 0 && lg.allStopped() && !keeps:
		return GroupStopped
	case lg.all(ResourceRunning):
		if keeps {
			return GroupRunning
		}
		return GroupStopping
	case lg.any(ResourceFailed) && lg.op == 0:
		return GroupFailed
	case lg.allStopped() && lg.op == 0:
		return GroupStopped
	case keeps:
		return GroupStarting
	}
	return GroupStopping
}

// inspected records what this node lacks for a group.
func (ln *localNode) inspected(ev Inspected) {
	if ln.inspections[ev.Group] != ev {
		ln.inspections[ev.Group] = ev
		ln.touchGroup(ev.Group)
	}
}

//nolint:gocyclo // one comparison for each field
func sameReport(x, y *GroupReport) bool {
	return x.Group == y.Group && x.State == y.State && x.Index == y.Index && x.Since == y.Since && x.Served == y.Served &&
		x.Unpinged == y.Unpinged && x.Soft == y.Soft && x.Lacks == y.Lacks && x.Inspection == y.Inspection &&
		x.InspectedDigest == y.InspectedDigest && x.CopyState == y.CopyState && x.Permanent == y.Permanent && x.Trimmed == y.Trimmed &&
		x.AwaitHooks == y.AwaitHooks && x.Foreign == y.Foreign && slices.Equal(x.HookFailures, y.HookFailures) &&
		slices.Equal(x.Interference, y.Interference) && x.OwnedAlone == y.OwnedAlone && x.Taken == y.Taken && x.Sampled == y.Sampled &&
		slices.Equal(x.Resources, y.Resources) && slices.Equal(x.Copies, y.Copies) && slices.Equal(x.Failures, y.Failures) &&
		(x.Database == y.Database || reflect.DeepEqual(x.Database, y.Database))
}
