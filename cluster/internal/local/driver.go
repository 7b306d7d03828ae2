package local

import (
	"haven/cluster/api"
	"haven/cluster/internal/consensus"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// Handle takes an event about this machine or its resources. It ignores all other events.
func (ln *Node) Handle(ev protocol.Event) {
	switch ev := ev.(type) {
	case protocol.Result:
		ln.Result(ev)
	case protocol.HookEnded:
		ln.HookEnded(ev)
	case protocol.Checked:
		ln.Checked(ev)
	case protocol.Inspected:
		ln.Inspected(ev)
	case protocol.Suspect:
		ln.Suspected(ev)
	case protocol.CopyReported:
		ln.CopyReported(ev)
	case protocol.DatabaseReported:
		ln.DatabaseReported(ev)
	case protocol.LifetimeSet:
		ln.LifetimeIsSet(ev)
	case protocol.FenceResult:
		ln.Executor.FenceEnded(ev)
	case protocol.FenceHealth:
		ln.Executor.FenceChecked(ev)
	case protocol.WatchdogArmed:
		ln.Watchdog.Armed(ev)
	default:
		ln.handleCondition(ev)
	}
}

// handleCondition records the events that change this node's Condition.
func (ln *Node) handleCondition(ev protocol.Event) {
	switch ev := ev.(type) {
	case protocol.AddressState:
		ln.NoAddress = ev.Missing
	case protocol.KeyChecked:
		ln.Key = ev.Key
	case protocol.FileChecked:
		ln.File = ev.File
	case protocol.ShortageChanged:
		ln.Shortage = api.Shortage(ev)
	case protocol.Identified:
		ln.Hardware = &ev.Hardware
	case protocol.Pinged:
		ln.NoPing = !ev.OK
	default:
		return
	}
	ln.Invalidate()
}

// Reconcile begins the fencing attempts and operations that the log and the lease call for.
// RenewReport must follow, because it looks only at the groups that the last Reconcile has advanced.
func (ln *Node) Reconcile() {
	ln.Executor.ExecuteFencing()
	ln.Operate()
	ln.Lifetimes()
}

// LogOpened must be called when this node switches to another log. It then sends a full report.
func (ln *Node) LogOpened() {
	ln.ReportAnew()
	ln.SyncGroups()
}

// LineageAbandoned must be called before this node gives up its log. Permissions to start become
// stale, and what only that log knows about this node's resources is kept for the next one.
func (ln *Node) LineageAbandoned() {
	ln.CancelStarts()
	ln.RememberStarts()
	ln.RememberDatabases()
	ln.ReportAnew()
}

// RecordPause notes that the daemon was not scheduled until now. Its addresses may have expired meanwhile.
func (ln *Node) RecordPause() { ln.Paused = ln.Now }

// UpdateWatchdog arms the watchdog, and sets the time until which the driver may feed it. Every step must call it.
func (ln *Node) UpdateWatchdog() { ln.Watchdog.Update() }

// LastAnswer returns when this node last answered the current coordinator, or zero.
func (ln *Node) LastAnswer() clock.Instant { return ln.AnswerState().LastSent }

// FenceAttempt returns this node's attempt to fence a node for the log, or nil.
func (ln *Node) FenceAttempt(target string) *consensus.FenceAttempt {
	call := ln.Executor.Calls[target]
	if call == nil {
		return nil
	}
	return &consensus.FenceAttempt{
		Running:   call.Op != 0,
		Succeeded: call.Done && call.Result.Off,
		Reason:    call.Result.Reason,
	}
}

// GroupReport returns a group as it is in the newest report, and whether it is there.
func (ln *Node) GroupReport(name string) (protocol.GroupReport, bool) {
	lg := ln.Groups[name]
	if lg == nil {
		return protocol.GroupReport{}, false
	}
	return lg.Reported, lg.Reported.Group != ""
}

// CheckReports returns the checks as they are in the newest report. Callers must not modify the slice.
func (ln *Node) CheckReports() []protocol.CheckReport { return ln.ReportedChecks }

// CurrentShortage returns what this machine is short of for running its agents.
func (ln *Node) CurrentShortage() api.Shortage { return ln.Shortage }
