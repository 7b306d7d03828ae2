package simulation

import (
	"errors"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/config"
)

// A hung data disk does not count as a fault that exempts a case. So I8, I12 and I14 forbid to stop a group, to fence a
// node and to reset it, until watchHangs finds that a failover helps. I60 demands that failover, and I61 a true status.

const (
	// hangFailoverTime is how long after storage_timeout a group must run again, with a watchdog of usualWatchdogTimeout.
	hangFailoverTime     = 30 * time.Second
	usualWatchdogTimeout = 5 * time.Second
	usualStopTimeout     = 5 * time.Second
	// hangReportDelay is how long the condition of a disk may take to reach the coordinator.
	hangReportDelay = 2 * diskSampleInterval
)

// watchHangs records the hangs that justify a failover, and checks I61.
func (r *rules) watchHangs(n *node) {
	if n.hang == nil || !n.responsive() {
		return
	}
	for _, def := range n.activeConfig().Groups {
		if !n.diskHangs(def.Resources...) {
			continue
		}
		r.checkHungStandby(n, def.Name)
		if !n.hasPartOf(def.Name) || !n.daemon.leaving && !r.failoverHelps(n, &def) {
			continue
		}
		r.group(def.Name).failedAt[n.name] = r.w.now
		// A database server can be killed, but a service of its group may be stuck on the same disk.
		if g := r.group(def.Name); g.hasStorage() || g.failedStops[n] != nil || n.stopHangs(def.Name) {
			r.fencing.justified[n] = true
			for _, other := range r.groups {
				other.failedAt[n.name] = r.w.now
			}
		}
	}
}

// stopHangs reports whether a stop of the group has been waiting for a hung disk for as long as a disk takes to stall.
func (n *node) stopHangs(group string) bool {
	return slices.ContainsFunc(n.daemon.ops, func(o *operation) bool {
		stopsGroup := o.op.Group == group && o.op.Action == api.Stop
		return stopsGroup && o.begun && o.needsHungDisk() && n.w.now-o.at >= n.w.configInForce().StorageStallTime()
	})
}

// failoverHelps reports whether a group's disk has hung on a node for storage_timeout, and has been answering on another.
func (r *rules) failoverHelps(n *node, def *config.Group) bool {
	w := r.w
	timeout := w.configInForce().EffectiveStorageTimeout()
	answers := func(other *node) bool {
		if other == n || !other.powered || !slices.Contains(def.Nodes, other.name) || other.needsPeer(def) {
			return false
		}
		if other.diskHangs(def.Resources...) {
			return w.now-other.hang.since < 2*hangReportDelay // nobody can know yet
		}
		hasJustReturned := w.recent(other.hangEndedAt, timeout-w.configInForce().StorageStallTime()-time.Second)
		return !hasJustReturned
	}
	return w.now-n.hang.since >= timeout-time.Second && slices.ContainsFunc(w.nodes, answers)
}

// needsPeer reports whether the node has storage of a group that starts only while its peer is up.
func (n *node) needsPeer(def *config.Group) bool {
	return n.daemon != nil && slices.ContainsFunc(def.Resources, func(r config.Resource) bool {
		return n.daemon.copies[n.w.identityOf(def.Name+"/"+r.Name)].NeedsPeer != ""
	})
}

// onHungOperation records an operation that has failed for a hung disk. It justifies no fencing and no reset.
func (r *rules) onHungOperation(o *operation) {
	if o.op.Action == api.Monitor {
		return
	}
	g := r.group(o.op.Group)
	g.failedAt[o.n.name] = r.w.now
	if o.op.Action == api.Stop {
		g.stopFailedAt[o.n] = r.w.now
		g.failedStops[o.n] = &failedStop{at: r.w.now}
		r.watchHangs(o.n) // the coordinator may react before the next periodic check
	}
}

// checkHungStandby checks I61 for a node on which the group's disk hangs.
func (r *rules) checkHungStandby(n *node, group string) {
	w := r.w
	known := w.configInForce().StorageStallTime() + hangReportDelay
	s := w.quorateStatus()
	if s == nil || w.now-n.hang.since < known {
		return
	}
	if !w.applies("I61", exemptIf(!r.steady(n, known) || !r.faultFreeFor(known) || r.recentMaintenance(), exemptFault)) {
		return
	}
	if slices.ContainsFunc(s.Groups, func(g api.GroupStatus) bool { return g.Name == group && g.Takeover == n.name }) {
		w.violate("I61", "the status says that %s can take over %s, but its disk hangs", n.name, group)
	}
}

// awaitDisk waits until a group runs on a disk that answers, if the cluster has the means for that (I60).
func (c *command) awaitDisk() error {
	w := c.w
	inForce := w.configInForce()
	def, ok := w.groupNamed(c.next())
	if !ok {
		return errors.New("there is no such group")
	}
	if !w.applies("I60", w.whyMayWaitForDisk(&def)) {
		return nil
	}
	// A watchdog's timeout passes twice: until the reset, and until the other nodes can be sure of it.
	limit := inForce.EffectiveStorageTimeout() + hangFailoverTime + 2*max(inForce.Watchdog.Timeout-usualWatchdogTimeout, 0)
	limit += w.extraStopTime(&def)
	works := func(n *node) bool { return n.runs(&def) && !n.diskHangs(def.Resources...) }
	for end := w.now + limit; w.violation == nil && !slices.ContainsFunc(w.nodes, works); w.Run(time.Second) {
		if w.now >= end {
			w.violate("I60", "%s has waited %s for a hung disk, though another node could run it", def.Name, limit)
			break
		}
	}
	return nil
}

// extraStopTime returns how much longer than usual a service in a database's group may try to stop before its node is reset.
func (w *World) extraStopTime(def *config.Group) (extra time.Duration) {
	if !hasDatabase(def) {
		return 0
	}
	longest := w.configInForce().EffectiveStorageTimeout() - w.configInForce().StorageStallTime()
	for _, r := range def.Resources {
		if !r.Address && !r.HasData() {
			extra = max(extra, min(r.StopTimeout, longest)-usualStopTimeout)
		}
	}
	return extra
}

// whyMayWaitForDisk returns why the cluster cannot take a group from a node whose disk hangs.
func (w *World) whyMayWaitForDisk(def *config.Group) exemption {
	isAway := func(n *node) bool { return !n.responsive() }
	canRun := func(n *node) bool {
		c := n.copyOf(def.Resources...)
		hasData := c == nil || c.upToDate() && !c.behind()
		return slices.Contains(def.Nodes, n.name) && hasData && !n.diskHangs(def.Resources...) && n.mayDecide(def)
	}
	canReset := w.configInForce().Watchdog.Enabled() && def.Requires != config.RequiresFencing
	isAutomatic := func(d config.FenceDevice) bool { return d.Agent != config.FenceManual }
	switch {
	case slices.ContainsFunc(w.nodes, isAway):
		return "a member is away"
	case !slices.ContainsFunc(w.nodes, canRun):
		return "no node has a working disk, all data and a majority"
	case !hasDatabase(def) && !canReset && !slices.ContainsFunc(w.configInForce().Fencing, isAutomatic):
		return "there is neither a watchdog nor fencing"
	}
	return ""
}
