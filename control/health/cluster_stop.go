package health

import (
	"haven/cluster/api"
	"haven/problem"
)

var clusterStopped = problem.Declare("cluster-stopped", problem.Kind{
	Meaning: "An operator has stopped the whole cluster. No group runs until the cluster is started again, or until all nodes " +
		"have rebooted.",
	Advice: "Run `haven cluster start --all` when the groups should run again.",
	Delay:  plannedWorkDelay,
	Hold:   shortHold,
})

// assessClusterStop warns while the whole cluster is stopped. Unlike the stop of one group, such a stop is not a
// lasting choice, and monitoring must not say OK about a cluster that serves nothing.
func (a *assessment) assessClusterStop() {
	if a.status.Stopped {
		a.problems = append(a.problems, problem.Problem{
			Code:     clusterStopped,
			Level:    problem.Warn,
			Headline: "the whole cluster is stopped",
			Impact:   "no group runs until the cluster is started, or all nodes have rebooted",
			Fix:      api.Request{Verb: api.RequestStopAll}.Undo(),
		})
	}
}
