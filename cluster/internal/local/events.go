package local

import (
	"haven/cluster/api"
	"haven/cluster/protocol"
)

// Handle processes an event about this machine or its resources. All other events are ignored.
func (ln *Node) Handle(ev protocol.Event) {
	switch ev := ev.(type) {
	case protocol.Result:
		ln.handleResult(ev)
	case protocol.Progressed:
		ln.handleProgress(ev)
	case protocol.HookEnded:
		ln.hookEnded(ev)
	case protocol.Checked:
		ln.handleCheck(ev)
	case protocol.UnitWatched, protocol.UnitStarted, protocol.UnitsExamined:
		ln.handleUnit(ev)
	case protocol.Inspected:
		ln.handleInspection(ev)
	case protocol.Attested:
		ln.evidence[ev.Group] = ev.Evidence
		if ev.Evidence == (api.Evidence{}) {
			delete(ln.evidence, ev.Group)
		}
		ln.InvalidateGroup(ev.Group)
	case protocol.MonitorNow:
		ln.handleMonitorNow(ev)
	case protocol.CopyReported:
		ln.handleCopyReport(ev)
	case protocol.DatabaseReported:
		ln.handleDatabaseReport(ev)
	case protocol.LifetimeSet:
		ln.handleLifetimeSet(ev)
	case protocol.Unclaimed:
		ln.claims.handleUnclaimed(ev)
	case protocol.Draining:
		ln.handleDraining(ev)
	case protocol.Forwarded:
		ln.handleForwarded(ev)
	case protocol.CarrierChanged:
		ln.handleCarrier(ev)
	case protocol.FenceResult:
		ln.fencer.handleResult(ev)
	case protocol.FenceHealth:
		ln.fencer.handleHealth(ev)
	case protocol.WatchdogArmed:
		ln.watchdog.handleArmed(ev)
	default:
		ln.handleCondition(ev)
	}
}

// handleCondition records the events that change this node's Condition, its disks, or its list of problems.
func (ln *Node) handleCondition(ev protocol.Event) {
	switch ev := ev.(type) {
	case protocol.Observed:
		ln.problems = ev.Problems
	case protocol.ShortageChanged:
		ln.shortage = ev.Short
	case protocol.InstallationChanged:
		ln.installing = ev.InProgress
	case protocol.DisksReported:
		ln.disks = ev.Disks
	case protocol.Identified:
		ln.hardware = &ev.Hardware
	case protocol.Pinged:
		ln.noPing = !ev.OK
	default:
		return
	}
	ln.Invalidate()
}

// Reconcile begins the fencing attempts and operations that the log and the lease call for. Each call must be followed
// by UpdateReport, which looks only at the groups that the last Reconcile has advanced.
func (ln *Node) Reconcile() {
	if ln.hasJoined() {
		ln.formerStorage = nil
	}
	ln.fencer.run()
	ln.operate()
	ln.superviseInstances()
	ln.updateLifetimes()
	ln.shortenDrains()
	ln.raiseMark()
}

// LogOpened must be called when this node switches to another log. The next report is then a full report.
func (ln *Node) LogOpened() {
	ln.forceFullReport()
}

// LineageAbandoned must be called before this node gives up its log. Running and planned starts are canceled, because
// their permits are stale. The old log's records of starts and databases are saved for use in the next lineage.
func (ln *Node) LineageAbandoned() {
	ln.catchUp.fallBehind()
	for _, lg := range ln.sortedGroups() {
		lg.on(groupStartWithdrawn)
		ln.cancelStart(lg)
	}
	ln.rememberStarts()
	ln.rememberStorage()
	ln.forceFullReport()
}
