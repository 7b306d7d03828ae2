package local

import (
	"cmp"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/problem"
)

// UpdateReport updates this node's report, and returns whether the report has changed.
func (ln *Node) UpdateReport() bool {
	changed := ln.reportVersion < ln.oldestReportBase
	for _, lg := range ln.advanced {
		ln.consensus.RecordServing(&lg.def, lg.servesStorage(), ln.noPing && len(ln.consensus.Config().Ping) > 0)
		if rep := ln.reportOf(lg); !protocol.SameReport(&rep, &lg.reported) {
			lg.reported = rep
			lg.version = ln.reportVersion + 1
			changed = true
			ln.index.reported.set(lg, false) // move the group to the end
			ln.index.reported.set(lg, true)
		}
	}

	checks := ln.configuredChecks()
	if !changed && slices.Equal(checks, ln.reportedChecks) && slices.Equal(ln.problems, ln.reportedProblems) {
		return false
	}
	ln.reportedChecks = checks
	ln.reportedProblems = ln.problems
	ln.reportVersion++
	ln.Changed = true
	ln.Stale = true
	return true
}

// forceFullReport makes the next report a full report. An incremental report cannot express that a group is gone.
func (ln *Node) forceFullReport() {
	ln.oldestReportBase = ln.reportVersion + 1
	ln.Stale = true
}

// ReportSince returns what has changed in the report after version base. A base of 0 asks for the full report.
func (ln *Node) ReportSince(base uint64) protocol.Report {
	if base < ln.oldestReportBase {
		base = 0
	}
	r := protocol.Report{Version: ln.reportVersion, Base: base}
	if base == ln.reportVersion {
		return r
	}

	r.Checks = ln.reportedChecks
	r.Problems = ln.reportedProblems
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

func (ln *Node) reportOf(lg *localGroup) protocol.GroupReport {
	s := ln.consensus.Log.State
	rep := protocol.GroupReport{
		Group:     lg.name,
		State:     ln.stateOf(lg),
		Since:     lg.runningSince,
		Evidence:  ln.evidence[lg.name],
		Failures:  slices.Clone(lg.failures),
		Start:     lg.start,
		ProbedFor: lg.probedFor(),

		CannotProbe: lg.cannotProbe(),
		OnlyInDoubt: ln.isOnlyInDoubt(lg),
		Foreign:     lg.reportedAsForeign(),
		Permanent:   lg.lifetime == protocol.LifetimeForever && lg.lifetimeSet && !ln.consensus.DiskBusy(),
	}
	if g := s.Groups[lg.name]; g != nil {
		rep.Index = g.Index
		rep.Trimmed = lg.trimDone(g, ln.Self)
		rep.Withheld = lg.withheldEntry(g, ln.Self)
	}
	if ln.consensus.Rejoining() {
		served := ln.consensus.ServedSinceSplit(ln.Self, ln.consensus.Follow.From, &lg.def, rep)
		rep.Served = served.Total
		rep.Unpinged = served.Unpinged
		rep.OwnedAlone = ln.consensus.Rejoin().OwnedAlone[lg.name]
	}
	if inspection, ok := ln.inspections[lg.name]; ok && inspection.Digest == s.Digest {
		rep.Inspection = cmp.Or(inspection.Missing, protocol.InspectionOK)
		rep.InspectedDigest = inspection.Digest
		rep.InspectionOverdue = inspection.Overdue
		rep.MissingPart = inspection.Part
	}

	ln.reportHooks(lg, &rep)
	rep.SelfFencing = lg.selfFencing.finding
	rep.SelfFencingConfig = lg.selfFencing.revision.Config
	rep.Upgrading = slices.ContainsFunc(lg.resources, (*localResource).isUpgrading)
	rep.Draining = ln.drainingResources(lg)
	rep.Forwarding = ln.forwarding[lg.name]
	rep.NoLink = lg.link.unusable
	rep.Disk = lg.disk.DiskReport
	rep.Database = ln.reportDatabase(lg)
	rep.Sampled = ln.oldestSample(lg)
	rep.CopyState.ThroughPeer = ln.servesThroughPeer(lg)
	rep.Interference = ln.interferenceOf(lg)
	rep.StrayStorage = lg.strayStorage()

	rep.Resources = make([]api.ResourceStatus, 0, len(lg.resources))
	for _, lr := range lg.resources {
		if lr.missing != "" && rep.Missing == "" {
			rep.Missing = lr.def.Name + ": " + lr.missing
			rep.MissingPart = cmp.Or(rep.MissingPart, lr.def.Name)
		}
		if lr.softFailure != "" && lr.def.Address && !lg.inMaintenance { // in maintenance, no monitor would notice the end of the failure
			rep.Soft = true
		}
		copyState := ln.copyOf(lr).CopyState
		rep.MergeCopyState(lr.def.Name, copyState)
		if copyReport, ok := lr.copyReport(copyState); ok {
			rep.Copies = append(rep.Copies, copyReport)
		}
		status := lr.status(ln.Self, lg.inMaintenance)
		status.Detail = copyState.Detail
		status.Since = ln.slowSince(lg, lr)
		if status.Since != 0 {
			status.Progress = ln.batches[lg.op].progress
		}
		rep.Resources = append(rep.Resources, status)
	}
	return rep
}

// status returns the resource's part of its group's report.
func (lr *localResource) status(node string, inMaintenance bool) api.ResourceStatus {
	running := lr.phase == resourceRunning
	addedOrRemoved := lr.startsLate() || lr.trimmed && lr.def.Address
	recovering := lr.recovering
	if inMaintenance {
		recovering = "" // no monitor would notice the end of the recovery
	}
	return api.ResourceStatus{
		Name:        lr.def.Name,
		Agent:       lr.def.Agent,
		Node:        node,
		State:       lr.state(),
		Reason:      cmp.Or(lr.softFailure, lr.missing, lr.reason),
		Output:      lr.output,
		Recovering:  recovering,
		Restarting:  running && lr.lastOutcome == api.Restarting && lr.softFailure != "" || lr.isUpgrading(),
		Unchecked:   lr.softFailure != "" && lr.lastOutcome == api.Unable,
		Check:       lr.checkState(inMaintenance),
		Unmonitored: running && lr.probe.lacksStatus() && lr.def.Check == nil,
		Changing:    !running && (addedOrRemoved || lr.target == targetResuming),
		Disabled:    lr.target == targetWithheld,

		FoundStopped:   running && lr.isFailing() && lr.lastOutcome == api.Stopped,
		FaultsFollow:   lr.def.FaultsFollow,
		DetailsCommand: lr.def.Details,
	}
}

// checkState returns ResourceStatus.Check.
func (lr *localResource) checkState(inMaintenance bool) api.CheckState {
	switch {
	case lr.def.Check == nil:
		return ""
	case inMaintenance:
		return api.CheckUnknown
	case lr.isFailing():
		return api.CheckFailed
	case lr.phase == resourceRunning && lr.softFailure == "":
		return api.CheckOK
	}
	return api.CheckUnknown
}

// stateOf returns the state to report. A stopped group with an old definition is unknown,
// because its new resources are not probed yet.
func (ln *Node) stateOf(lg *localGroup) api.GroupState {
	result := lg.state(!lg.foreign() && ln.mayKeep(lg))
	g := ln.consensus.Log.State.Groups[lg.name]
	switch {
	case g == nil && lg.foreign():
		// The node is between two logs. Whether the whole group runs depends on the definition in the next log.
		return api.GroupUnknown
	case g == nil:
		return result
	case result == api.GroupStopped && !state.SameResources(lg.def.Resources, g.Spec.Resources):
		return api.GroupUnknown
	case lg.foreign() && lg.fullyRunning() && state.SameResources(lg.def.Resources, g.Spec.Resources):
		return api.GroupRunning
	}
	return result
}

// state returns the group's state for the report. The coordinator relies on "stopped": every
// resource is known to be stopped, and no start, stop or probe is running.
func (lg *localGroup) state(keeps bool) api.GroupState {
	switch {
	case lg.anyIn(api.ResourceStopFailed), lg.anyIn(api.ResourceBlocked):
		return api.GroupBlocked
	case lg.anyIn(api.ResourceUnknown):
		return api.GroupUnknown
	case !lg.active() && !keeps:
		return api.GroupStopped
	case lg.runsAllWanted():
		if keeps {
			return api.GroupRunning
		}
		return api.GroupStopping
	case lg.anyIn(api.ResourceFailed) && lg.op == 0:
		return api.GroupFailed
	case !lg.active():
		return api.GroupStopped
	case keeps:
		return api.GroupStarting
	}
	return api.GroupStopping
}

// handleInspection records what an inspection has found missing on this node for a group.
func (ln *Node) handleInspection(ev protocol.Inspected) {
	if ln.inspections[ev.Group] != ev {
		ln.inspections[ev.Group] = ev
		ln.InvalidateGroup(ev.Group)
	}
}

// GroupReport returns a group's part of the newest report, and whether that report includes the group.
func (ln *Node) GroupReport(name string) (protocol.GroupReport, bool) {
	lg := ln.groups[name]
	if lg == nil {
		return protocol.GroupReport{}, false
	}
	return lg.reported, lg.reported.Group != ""
}

// CheckReports returns the results of the checks in the newest report. Callers must not modify the slice.
func (ln *Node) CheckReports() []protocol.CheckReport { return ln.reportedChecks }

// Problems returns the problems that this node has found itself. Callers must not modify the slice.
func (ln *Node) Problems() []problem.Problem { return ln.problems }
