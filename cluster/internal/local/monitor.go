package local

import (
	"cmp"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// monitor starts the group's monitors that are due. Those of plain addresses are one batch.
func (ln *Node) monitor(lg *localGroup) {
	var addresses []int
	for i, lr := range lg.resources {
		switch {
		case lr.def.PlainAddress() && lg.addressMonitor != 0, !ln.monitorDue(lg, lr):
		case lr.def.PlainAddress():
			addresses = append(addresses, i)
		default:
			ln.beginMonitors(lg, []int{i})
		}
	}
	if addresses != nil {
		lg.addressMonitor = ln.beginMonitors(lg, addresses)
	}
}

// monitorDue reports whether a resource is to be monitored now. Stopped addresses are monitored too:
// their interface may be down, which counts against this node in placement, or they may have
// been added by hand.
//
// An address needs no interval. It is monitored after each probe, start and stop until the answer is
// clear. From then on the driver sends a Suspect when the answer changes.
func (ln *Node) monitorDue(lg *localGroup, lr *localResource) bool {
	standby := lr.state == api.ResourceStopped && !lr.trimmed && (lr.def.Address || lr.lacks != "")
	standby = standby || lr.state == api.ResourceStopped && ln.watchesStopped(lg, lr)
	switch {
	case lr.state != api.ResourceRunning && !standby, lr.monitor != 0, lr.ambiguous, standby && (lg.Op != 0 || lg.awaitsPermit):
		return false
	case lr.noStatus && lr.def.Check == nil && !lr.suspect:
		return false
	case lr.suspect:
		return true
	}
	return (lr.def.MonitorInterval > 0 || lr.lacks != "" || lr.def.Address && !lr.watched) && ln.timeFor(lr.next)
}

func (ln *Node) beginMonitors(lg *localGroup, members []int) uint64 {
	return ln.begin(lg, api.Monitor, members, func(lr *localResource, op *protocol.Operation) {
		lr.monitor, lr.suspect, lr.next = op.ID, false, ln.Now.Add(lr.interval())
		lr.foreign = ln.adoptable(lg)
		op.Idle, op.NoStatus = lr.state == api.ResourceStopped, lr.noStatus
		if lr.def.Check != nil {
			// Its check must not probe an address that is not here yet.
			op.Earlier = slices.DeleteFunc(slices.Clone(op.Earlier), func(r config.Resource) bool { return lg.resource(r.Name).arriving() })
		}
	})
}

// cancelMonitor cancels a running monitor of the resource.
func (ln *Node) cancelMonitor(lr *localResource) {
	if lr.monitor != 0 {
		ln.cancel(lr.monitor)
	}
}

// cancelMonitors cancels the monitors of the resources with these indexes. It returns true if none is running.
func (ln *Node) cancelMonitors(lg *localGroup, members []int) (none bool) {
	none = true
	for _, i := range members {
		ln.cancelMonitor(lg.resources[i])
		none = none && lg.resources[i].monitor == 0
	}
	return none
}

// recheckMin and recheckMax bound the interval at which a missing program or device is
// checked again. A Suspect event skips the wait.
const recheckMin, recheckMax = time.Second, 10 * time.Second

// interval is the time to the next monitor.
func (lr *localResource) interval() time.Duration {
	if lr.lacks != "" {
		return min(recheckMin<<min(lr.lackCount, 5), recheckMax)
	}
	return cmp.Or(lr.def.MonitorInterval, recheckMax)
}

// setLacks records what this node lacks for a resource; "" clears it. A lack keeps the group
// off the node, but is not a failure.
func (ln *Node) setLacks(lg *localGroup, lr *localResource, reason string) {
	if reason == "" {
		lr.lackCount = 0
	} else {
		lr.lackCount++
	}
	if lr.lacks == reason {
		return
	}
	switch {
	case lr.lacks == "":
		ln.Note(api.LevelWarn, api.NoticeLacks, lg.name, lr.def.Name, "%s/%s cannot run here: %s", lg.name, lr.def.Name, reason)
	case reason == "":
		ln.Note(api.LevelInfo, api.NoticeLacks, lg.name, lr.def.Name, "%s/%s could run here again", lg.name, lr.def.Name)
	}
	lr.lacks = reason
	ln.InvalidateGroup(lg.name)
}

// Suspected has a resource monitored at once; with no name, all addresses of the group.
func (ln *Node) Suspected(ev protocol.Suspect) {
	lg, resource := ln.Groups[ev.Group], ev.Resource
	if lg == nil {
		return
	}
	for _, lr := range lg.resources {
		if lr.def.Name == resource || resource == "" && lr.def.Address {
			lr.suspect = true
			if ev.Restored {
				ln.undone(lg, lr, true)
			}
			if !lr.def.PlainAddress() || lg.addressMonitor == 0 { // otherwise its turn comes when that has ended
				ln.enqueue(lg)
			}
		}
	}
}

// monitorsEnded handles the results of a batch of monitors.
func (ln *Node) monitorsEnded(b *batch) {
	lg := b.group
	if lg.addressMonitor == b.first {
		lg.addressMonitor = 0
	}
	ln.RevisitGroup(lg.name)
	for k, ev := range b.results {
		lr := b.members[k]
		lr.monitor, lr.watched = 0, false
		if b.cancelled {
			lr.suspect = lr.suspect || lr.def.Address // no Suspect tells of the same change again
			continue
		}
		before := lr.state
		ln.monitored(lg, lr, ev)
		lr.watched = lr.state == before && !lr.failing && (ev.Outcome == api.Running || ev.Outcome == api.Soft || ev.Outcome == api.Stopped)
	}
}

// monitored handles the result of a monitor.
func (ln *Node) monitored(lg *localGroup, lr *localResource, ev protocol.Result) {
	if ev.Outcome == api.NoResult {
		lr.suspect = true
		return
	}
	if ev.Reason == "" && ev.Outcome != api.Stopped && ev.Outcome != api.Running && ev.Outcome != api.Unmonitored {
		ev.Reason = "the monitor found it " + string(ev.Outcome)
	}
	if lr.unprobed && ev.Outcome != api.Unable {
		// Probe again: only a probe uses the record of the start, such as that the status is
		// unusable.
		lr.unprobed, lr.soft, lr.state, lr.next = false, "", api.ResourceUnknown, clock.Instant{}
		ln.InvalidateGroup(lg.name)
		return
	}
	if lr.state == api.ResourceUnknown || ln.monitoredForeign(lg, lr, ev) {
		return
	}
	lr.failedUnmanaged = false
	switch lr.state {
	case api.ResourceStopped:
		ln.monitoredStopped(lg, lr, ev)
	case api.ResourceRunning:
		ln.monitoredRunning(lg, lr, ev)
	}
}

// monitoredStopped handles the monitor result of a resource that should not be running.
func (ln *Node) monitoredStopped(lg *localGroup, lr *localResource, ev protocol.Result) {
	lacks := ""
	if ev.Outcome == api.Unable {
		lacks = ev.Reason
	}
	if ln.setLacks(lg, lr, lacks); lacks != "" {
		lr.next = ln.Now.Add(lr.interval())
	}
	soft := ""
	switch ev.Outcome {
	case api.Running, api.Soft:
		lr.state, lr.suspect = api.ResourceRunning, lr.suspect || lr.def.Address // its link may be down
		ln.InvalidateGroup(lg.name)
		ln.Note(api.LevelWarn, api.NoticeFound, lg.name, lr.def.Name, "%s/%s runs here and was not started by Haven", lg.name, lr.def.Name)
		ln.undone(lg, lr, false)
	case api.Stopped:
		if lr.def.Address || !ln.watchesStopped(lg, lr) {
			soft = ev.Reason
		}
	}
	ln.setSoft(lg, lr, soft, false)
}

// monitoredRunning handles the monitor result of a resource that should be running.
func (ln *Node) monitoredRunning(lg *localGroup, lr *localResource, ev protocol.Result) {
	soft := ""
	lr.failing = false
	switch {
	case ev.Outcome == api.Unable && lr.def.Address:
		// The kernel confirms that the address is gone and cannot be here now. That is not a
		// failure.
		lr.state = api.ResourceStopped
		ln.setLacks(lg, lr, ev.Reason)
		lr.next = ln.Now.Add(lr.interval())
		return
	case ev.Outcome == api.Unable:
		soft = protocol.CannotCheck + ev.Reason // an unknown state stops nothing
	case ev.Outcome == api.Running || ev.Outcome == api.Unmonitored:
		if lr.reason != ev.Reason {
			lr.reason = ev.Reason
			ln.InvalidateGroup(lg.name)
		}
	case ev.Outcome == api.Soft:
		soft = ev.Reason
	case ev.Outcome == api.Stopped && lr.def.Address && ln.lifetimeEnded(lg, lr):
		// The kernel expired the address. Restart it without counting a failure.
		lr.state, lr.reason = api.ResourceFailed, "its kernel lifetime had ended"
		ln.InvalidateGroup(lg.name)
	default:
		if ev.Reason == "" {
			ev.Reason = "it has stopped by itself"
		}
		if lr.reason != ev.Reason {
			ln.NoteFailure(api.NoticeFailed, lg.name, lr.def.Name, "%s/%s: %s", ev.Reason)
		}
		lr.reason, lr.failing = ev.Reason, true
		if frozen, _ := ln.frozen(lg); frozen || lr.def.OnFailure == config.FailIgnore {
			lr.failedUnmanaged = lr.def.OnFailure != config.FailIgnore
			ln.InvalidateGroup(lg.name)
			return // only shown in the status
		}
		ln.fail(lg, lr, api.FailureReport{Action: api.Monitor, Reason: ev.Reason})
		lr.state = api.ResourceFailed
		if lr.def.OnFailure == config.FailBlock || lr.def.OnFailure == config.FailFence {
			lr.state = api.ResourceBlocked
		}
	}
	ln.setSoft(lg, lr, soft, ev.Outcome == api.Unable)
}

// setSoft records and logs a soft failure; "" clears it.
func (ln *Node) setSoft(lg *localGroup, lr *localResource, soft string, unchecked bool) {
	if soft != lr.soft {
		lr.soft, lr.unchecked = soft, unchecked
		ln.InvalidateGroup(lg.name)
		if soft != "" {
			ln.Note(api.LevelWarn, api.NoticeSoft, lg.name, lr.def.Name, "%s/%s: %s", lg.name, lr.def.Name, soft)
		}
	}
}

// lifetimeEnded reports whether a missing address may have expired in the kernel: the node lease was
// about to end, or this daemon was not scheduled.
func (ln *Node) lifetimeEnded(lg *localGroup, lr *localResource) bool {
	if !ln.Paused.IsZero() && ln.Now.Longest(ln.Paused) <= max(lr.def.MonitorInterval, lr.def.MonitorTimeout)+time.Second {
		return true
	}
	return lg.lifetime == protocol.LifetimeNodeLease && ln.Now.Longest(ln.consensus.Follow.Contact) > 2*ln.consensus.Keepalive()
}
