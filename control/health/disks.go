package health

import (
	"haven/cluster/api"
	"haven/problem"
)

var (
	stateUnwritable = problem.Declare("state-unwritable", problem.Kind{
		Meaning: "Too many nodes cannot write the cluster state to their disks. No failover and no command is possible, but " +
			"running groups keep running.",
		Advice: "Free disk space or repair the disks; `df -h` and `dmesg` on each node show the fault. Haven retries every " +
			"second.",
	})
	diskFault = problem.Declare("disk-fault", problem.Kind{
		Meaning: "A node cannot write the cluster state to its disk. Its groups keep running, but the node does not count for " +
			"quorum.",
		Advice: "Free disk space or repair the disk; `df -h` and `dmesg` on the node show the fault. Haven retries every second.",
		Delay:  problem.CritDelay,
	})
	diskSlow = problem.Declare(api.ProblemDiskSlow, problem.Kind{
		Meaning: "The disk that holds a node's cluster state is so slow that a failover would be delayed.",
		Advice: "Check the disk and its load with `dmesg` and `iostat -x`. Reduce the load, or move the cluster state to another " +
			"disk.",
		EndangersFailover: true,
	})
)

// assessDisks reports faults of the disks on which the nodes store the cluster state.
func (a *assessment) assessDisks() {
	if reason := a.status.LogUnwritable; reason != "" {
		a.report(problem.Problem{
			Code:     stateUnwritable,
			Level:    problem.Crit,
			Headline: "the cluster cannot write its state",
			Cause:    reason,
			Impact:   noDecisions,
			Fix:      diskFix,
		})
	}
	for _, n := range a.status.Nodes {
		a.subject = problem.Subject{Node: n.Name}
		switch {
		case n.DiskFault != "" && a.status.LogUnwritable == "":
			a.report(diskFaultOf(n))
		case n.DiskFault == "" && n.DiskSlow != "":
			a.report(problem.Problem{
				Code:     diskSlow,
				Level:    problem.Warn,
				Headline: headline("the disk of node %s is too slow for a timely failover", n.Name),
				Plural:   "have disks that are too slow for a timely failover",
				Cause:    n.DiskSlow,
				Fix: lines("check the disk and its load: dmesg; iostat -x",
					"to learn how to move the cluster state to another disk: haven doctor"),
			})
		}
	}
	a.subject = problem.Subject{}
}

func diskFaultOf(n api.NodeStatus) problem.Problem {
	return problem.Problem{
		Code:     diskFault,
		Node:     n.Name,
		Level:    problem.Warn,
		Headline: headline("node %s cannot write the cluster state", n.Name),
		Plural:   "cannot write the cluster state",
		Cause:    n.DiskFault,
		Impact:   "a node that cannot write does not count for quorum",
		Fix:      diskFix,
	}
}

const diskFix = "free disk space or repair the disk; Haven retries every second\nto find the fault, run on that node: df -h; dmesg"

// noDecisions is the impact of a cluster that cannot store its decisions.
const noDecisions = "no failover and no command is possible; running groups keep running"
