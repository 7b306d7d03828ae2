package health

import (
	"fmt"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/problem"
)

var (
	groupUnadopted = problem.Declare("group-unadopted", problem.Kind{
		Meaning: "Haven has found a group running that it has not started itself, and has not adopted the group yet. Until the " +
			"adoption, the group would not fail over.",
		Advice: "Start havend on all nodes of the group. Haven adopts the group when all of them have reported what they are " +
			"running.",
	})
	resourceInterference = problem.Declare("resource-contested", problem.Kind{
		Meaning: "Another program keeps starting a resource on a node where it must not run, or keeps removing a virtual IP.",
		Advice: "Find that program, and disable it or change its configuration. Look for a socket or timer unit, keepalived, " +
			"Pacemaker, netplan or NetworkManager. The problem clears a minute later.",
	})
)

// unadopted reports a group that another manager has started, and that waits for its adoption.
// It returns whether g is such a group.
func (a *assessment) unadopted(g api.GroupStatus) bool {
	if !g.HasReason(placement.ReasonFound) {
		return false
	}
	level, fix := problem.Warn, ""
	for _, w := range g.Why {
		if n, ok := a.status.FindNode(w.Node); ok && !n.IsPresent() {
			fix = lines(runOn(n.Name, startDaemon), confirmIfOff(n.Name))
			if w.Code == placement.ReasonFound {
				level = problem.Crit // nobody knows whether the group still runs
				break
			}
		}
	}
	a.report(problem.Problem{
		Code:     groupUnadopted,
		Level:    level,
		Headline: headline("%s is not adopted yet and would not fail over", g.Name),
		Plural:   "are not adopted yet and would not fail over",
		Cause:    causeOf(api.GroupStatus{Why: g.Why}),
		Fix:      fix,
	})
	return true
}

// assessInterference reports another manager that works against Haven.
func (a *assessment) assessInterference(g api.GroupStatus) {
	for _, x := range g.Interference {
		p := problem.Problem{
			Code:     resourceInterference,
			Resource: x.Resource, Node: x.Node,
			Level:    problem.Crit,
			Headline: headline("another program keeps starting %s/%s on %s", g.Name, x.Resource, x.Node),
			Plural:   "keep being started by another program on " + x.Node,
			Impact:   "the resource is active on a node where it must not run",
			Fix: lines(fmt.Sprintf("stop and disable the program that starts it on %s (a socket or timer unit, keepalived, Pacemaker?)", x.Node),
				"this problem clears a minute later"),
		}
		if x.Removes {
			p.Level = problem.Warn
			p.Headline = headline("another program keeps removing %s/%s on %s", g.Name, x.Resource, x.Node)
			p.Plural = "keep losing a virtual IP to another program on " + x.Node
			p.Fix = lines(fmt.Sprintf("find the program that removes it on %s (netplan, NetworkManager, keepalived?); see haven doctor", x.Node),
				"this problem clears a minute later")
			p.Impact = "the virtual IP is down until Haven adds it again"
		}
		a.report(p)
	}
}
