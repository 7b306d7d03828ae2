package health

import "fmt"

// assessDisks reports faults of the disks on which the nodes keep the cluster's log.
func (a *assessment) assessDisks() {
	const fix = "free disk space on that node, or check its disk (df -h, dmesg); Haven retries every second"
	if reason := a.status.LogUnwritable; reason != "" {
		a.add(Crit, "nothing can be decided, but running groups keep running: "+reason, fix)
	}
	for _, n := range a.status.Nodes {
		a.subject = subject{node: n.Name}
		switch {
		case n.DiskFault != "" && a.status.LogUnwritable == "":
			a.add(Warn, fmt.Sprintf("node %s cannot write the cluster's log, and has no vote until it can: %s",
				n.Name, n.DiskFault), fix)
		case n.DiskFault == "" && n.DiskSlow != "":
			a.add(Warn, fmt.Sprintf("the disk of node %s is too slow for a failover in time: %s", n.Name, n.DiskSlow),
				"check that disk and its load (dmesg, iostat -x); haven doctor says how to move the cluster's log")
		case n.DiskFault == "" && n.DiskLow != "":
			a.add(Warn, fmt.Sprintf("node %s is low on disk space for the cluster's log: %s",
				n.Name, n.DiskLow), "free disk space on that node: df -h")
		}
	}
	a.subject = subject{}
}
