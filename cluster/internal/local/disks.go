package local

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// diskSettleTime is how long the resources of a group may need to work off their backlog once its disk answers again.
const diskSettleTime = 10 * time.Second

// groupDisk is the condition of a group's worst disk on this node.
type groupDisk struct {
	protocol.DiskReport
	settlesAt clock.Instant // diskSettleTime after the disk was last stuck
}

// updateDisk applies the newest DisksReported to a group.
func (ln *Node) updateDisk(lg *localGroup) {
	var worst protocol.DiskReport
	for _, lr := range lg.resources {
		if lr.def.HasData() {
			worst = worst.Worse(ln.disks[lr.def.StorageName()])
		}
	}
	before := lg.disk.DiskReport
	if worst == before {
		return
	}
	lg.disk.DiskReport = worst
	ln.InvalidateGroup(lg.name)

	switch {
	case worst.Phase.IsStuck() && !before.Phase.IsStuck():
		ln.Note(api.LevelWarn, api.NoticeSoft, lg.name, "", "%s: the disk %s has stopped completing I/O", lg.name, worst.Disk)
	case before.Phase.IsStuck() && !worst.Phase.IsStuck():
		ln.Note(api.LevelInfo, api.NoticeSoft, lg.name, "", "%s: no more requests are stuck on the disk %s", lg.name, before.Disk)
		lg.disk.settlesAt = ln.Now.Add(diskSettleTime)
		for _, lr := range lg.resources {
			lr.retry.due = ln.Now // a stop that has failed can succeed now
		}
	}
}

// diskExplainsFailure reports whether a stuck disk explains a failed monitor or stop of a group. Such a failure is not
// reported. A restart could not help, and the stop would fail and get this node reset or fenced, even if the disks of
// all nodes hang. The coordinator compares the disks of the nodes, and decides whether a failover helps.
//
// A slow disk counts too, because a health check fails before the disk counts as stuck.
func (ln *Node) diskExplainsFailure(lg *localGroup) bool {
	return lg.disk.Phase.LeavesIOWaiting() || !ln.Now.Reached(lg.disk.settlesAt)
}

// ignoresMonitor reports whether a stuck disk or suspended storage explains the outcome of a monitor. Those explain neither
// a service that has exited nor a fault of a virtual IP.
func (ln *Node) ignoresMonitor(lg *localGroup, lr *localResource, outcome api.Outcome) bool {
	unresponsive := outcome == api.Failed || outcome == api.Unhealthy || outcome == api.Unfinished
	isSuspended := slices.ContainsFunc(lg.resources, func(storage *localResource) bool { return ln.copyOf(storage).Suspended })
	return unresponsive && !lr.def.PlainAddress() && (isSuspended || ln.diskExplainsFailure(lg))
}

// settleAfterSuspension gives the services on storage that has resumed its I/O as much time to recover as after a stuck disk.
func (ln *Node) settleAfterSuspension(lg *localGroup, last, next protocol.CopyState) {
	if last.Suspended && !next.Suspended {
		lg.disk.settlesAt = ln.Now.Add(diskSettleTime)
	}
}

// awaitsDisk reports whether a stuck disk explains the failed probe of a resource, as after a restart of the daemon.
// Such a resource may be healthy, and so is not restarted. The resource may also be half started, and so does not count
// as running.
func (lr *localResource) awaitsDisk() bool {
	return lr.phase == resourceFailed && lr.probe.failedInHang()
}

// reprobeAfterHang lets the resources that await their disk be probed again, once the disk answers.
func (ln *Node) reprobeAfterHang(lg *localGroup) {
	if lg.disk.Phase.LeavesIOWaiting() {
		return
	}
	for _, lr := range lg.resources {
		if lr.awaitsDisk() {
			lr.reprobe()
			ln.InvalidateGroup(lg.name)
		}
	}
}

// withholdsFailedStop reports whether a failed stop is retried without being reported, because a stuck disk explains
// the failure. The group still starts nowhere else, since this node does not report the group as stopped.
func (ln *Node) withholdsFailedStop(lg *localGroup, lr *localResource) bool {
	return lr.retry.diskWasStuck && !ln.Leaving && !ln.ownedElsewhere(lg)
}
