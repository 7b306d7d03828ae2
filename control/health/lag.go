package health

import (
	"fmt"
	"slices"

	"haven/problem"
)

var (
	stateStalled = problem.Declare("state-stalled", problem.Kind{
		Meaning: "A majority of the nodes is not storing the updates of the cluster state. No failover and no command is possible, " +
			"but running groups keep running.",
		Advice: "Look for packet loss with `haven link`, and for a slow disk with `haven doctor`.",
	})
	nodeLagging = problem.Declare("node-lagging", problem.Kind{
		Meaning: "A node answers heartbeats, but does not keep up with the updates of the cluster state. A failover cannot rely on " +
			"that node.",
		Advice: "Look for packet loss with `haven link`, and for a slow disk with `haven doctor`. Check that firewalls and " +
			"tunnels pass large packets.",
		Delay: problem.CritDelay,
	})
)

// assessLag reports a stalled log, and the nodes that lag behind it.
func (a *assessment) assessLag() {
	s := a.status
	if s.Stalled && s.LogUnwritable == "" {
		fix := lines(runOn(s.Coordinator, "haven doctor"), "if that finds nothing, on "+s.Coordinator+": systemctl restart havend")
		if len(s.Behind) > 0 {
			fix = a.lagFix(s.Behind[0])
		}
		a.report(problem.Problem{
			Code:     stateStalled,
			Level:    problem.Crit,
			Headline: "replication of the cluster state has stalled",
			Cause:    "a majority of the nodes is not storing updates",
			Impact:   noDecisions,
			Fix:      fix,
		})
	}
	for _, n := range s.Behind {
		a.subject = problem.Subject{Node: n}
		a.report(problem.Problem{
			Code:     nodeLagging,
			Level:    problem.Warn,
			Headline: headline("node %s is lagging behind the cluster state", n),
			Plural:   "are lagging behind the cluster state",
			Cause:    "heartbeats arrive, but updates are not acknowledged",
			Impact:   "a failover cannot rely on a lagging node",
			Fix:      a.lagFix(n),
		})
	}
	a.subject = problem.Subject{}
}

// lagFix names a cause only if this node has measured it.
func (a *assessment) lagFix(node string) string {
	if i := slices.IndexFunc(a.links, func(l Link) bool { return l.Peer == node && l.LosesLargePackets() }); i >= 0 {
		_, fix := a.links[i].Explain()
		return fix
	}
	return lines("look for packet loss on "+node+": haven link", "look for a slow disk: haven doctor",
		fmt.Sprintf("check that firewalls and tunnels pass large packets from %s to %s", a.status.Coordinator, node))
}
