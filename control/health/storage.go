package health

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/config"
	"haven/internal/phrase"
	"haven/problem"
)

var storageHung = problem.Declare("storage-hung", problem.Kind{
	Meaning: "A disk that holds a group's data is not responding: requests are waiting, and none of them completes.",
	Advice: "Check the disk, its controller and its cables, and read the kernel log with `dmesg`. Do not run `reboot` on that " +
		"node, because a clean shutdown would hang. See [disks that hang](../how-to/drbd.md#a-disk-that-hangs).",
})

var replicaSlow = problem.Declare("replica-slow", problem.Kind{
	Meaning: "For 30 s, the disk of one replica has been much slower than that of the other, and has kept the group's writes " +
		"waiting. Disks often behave like this before they fail.",
	Advice: "Check the disk, and read the kernel log with `dmesg`. Haven takes no action by itself. See [a slow " +
		"disk](../how-to/drbd.md#a-slow-disk).",
})

var dataUnreachable = problem.Declare("data-unreachable", problem.Kind{
	Meaning: "The disk of a group's owner has failed or is incomplete, and no complete replica is connected. All reads and " +
		"writes wait. Haven leaves the group running, because no other node could take over.",
	Advice: "Bring a complete copy back, as `haven drbd status` on the owner says. The clients then continue.",
})

// reportUnreachableData reports a running group whose I/O waits for a complete copy of its data.
func (a *assessment) reportUnreachableData(g api.GroupStatus) {
	var reasons []string
	for _, r := range g.Resources {
		reasons = append(reasons, r.Reason)
	}
	a.report(problem.Problem{
		Code:     dataUnreachable,
		Node:     g.Owner,
		Level:    problem.Crit,
		Headline: headline("%s is DOWN: %s can reach no complete copy of its data", g.Name, g.Owner),
		Plural:   "are DOWN: " + g.Owner + " can reach no complete copy of their data",
		Cause:    lines(reasons...),
		Impact:   "the clients wait until a complete copy is back",
		Fix:      "for the steps, " + runOn(g.Owner, detailsCommand(g)),
	})
}

// assessSlowReplica reports a replica that slows down all writes of a running group.
func (a *assessment) assessSlowReplica(g api.GroupStatus) {
	s := g.SlowReplica
	if s == nil {
		return
	}
	fix := fmt.Sprintf("check the disk; see the kernel log of %s (dmesg)", s.Node)
	disconnect := "to continue without this replica, and so without a failover, " + runOn(s.Node, s.Disconnect)
	if s.Node == g.Owner {
		disconnect = lines(fmt.Sprintf("to continue without this replica, first: haven resource move %s %s", phrase.Shell(g.Name), phrase.Shell(s.Peer)),
			"then, "+runOn(s.Node, s.Disconnect))
	}
	a.report(problem.Problem{
		Code:     replicaSlow,
		Node:     s.Node,
		Level:    problem.Warn,
		Headline: headline("%s is slowed down by its disk on %s", g.Name, s.Node),
		Plural:   "are slowed down by their disks on " + s.Node,
		Cause: fmt.Sprintf("for 30s, a request has taken about %s on %s, against %s on %s",
			milliseconds(s.Latency), s.Node, milliseconds(s.PeerLatency), s.Peer),
		Impact: "every write waits for the slower disk",
		Fix:    lines(fix, disconnect),
	})
}

// assessStuckDisks reports the disks of a group that do not respond. It returns whether the group is waiting for one of
// those disks. That explains the state of the group, and the usual advice to restart or move the group would not work.
func (a *assessment) assessStuckDisks(g api.GroupStatus) (waits bool) {
	for _, d := range g.StuckDisks {
		p := problem.Problem{
			Code: storageHung,
			Node: d.Node, Part: d.Disk,
			Level:    problem.Warn,
			Headline: headline("the disk %s on %s is not responding", d.Disk, d.Node),
			Cause:    "requests are waiting, and none has completed for at least " + milliseconds(d.For),
			Impact:   stuckDiskImpact(g, d),
			Fix:      stuckDiskFix(g, d),
		}
		if d.InUse && d.For >= d.Timeout {
			p.Level = problem.Crit
		}
		a.report(p)
	}
	return slices.ContainsFunc(g.StuckDisks, func(d api.StuckDisk) bool { return d.InUse })
}

func stuckDiskImpact(g api.GroupStatus, d api.StuckDisk) string {
	if !d.InUse {
		return fmt.Sprintf("%s cannot take over %s until the disk responds", d.Node, g.Name)
	}
	waiting := "the clients of " + g.Name + " are waiting"
	if d.Obstacle != "" {
		return lines(waiting, g.Name+" does not fail over: "+d.Obstacle)
	}
	failover := fmt.Sprintf("%s fails over to %s if the disk hangs for %s (storage_timeout)", g.Name, d.Standby, milliseconds(d.Timeout))
	if g.Database != nil {
		return lines(waiting, failover)
	}
	return lines(waiting, failover, d.Node+" is then reset or fenced, because it cannot stop the group")
}

// stuckDiskFix advises to power the node off only if another node has all data, and would take over.
func stuckDiskFix(g api.GroupStatus, d api.StuckDisk) string {
	repair := fmt.Sprintf("check the disk, its controller and its cables; see the kernel log of %s (dmesg)", d.Node)
	if d.Obstacle == "" || d.Standby == "" {
		return repair
	}
	powerOff := fmt.Sprintf("or cut the power of %s, so that %s takes over; a clean shutdown would hang", d.Node, d.Standby)
	if g.Requires == string(config.RequiresNothing) {
		return lines(repair, powerOff)
	}
	return lines(repair, powerOff, fmt.Sprintf("only when %s is off: haven node confirm-fenced %[1]s", d.Node))
}
