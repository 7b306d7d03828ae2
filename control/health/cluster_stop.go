package health

import (
	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/internal/phrase"
)

// assessClusterStop warns while the whole cluster is stopped. Unlike the stop of one group it is not a lasting
// choice, and monitoring must not say OK about a cluster that serves nothing.
func (a *assessment) assessClusterStop() {
	if a.status.Stopped {
		a.problems = append(a.problems, Problem{
			Level:    Warn,
			Headline: "the whole cluster is stopped",
			Impact:   "no group runs until the cluster is started, or all nodes have rebooted",
			Fix:      api.Order{Verb: api.OrderStopAll}.Undo(),
		})
	}
}

// checkClusterStopped is the goal of OrderStopAll.
func (g *Goal) checkClusterStopped(s api.Status) Progress {
	if !s.Stopped {
		return pending("the cluster is not stopped")
	}
	result := done("the cluster is stopped: the nodes can be powered off in any order\n"+
		"it starts when all nodes have rebooted, or with: %s", g.order.Undo())
	for _, x := range s.Groups {
		progress := g.about(api.OrderStop, x).checkGroup(s)
		if progress.Code != api.CodeOK {
			return progress
		}
		if !progress.Final {
			result = progress
		}
	}
	return result
}

// checkClusterStarted is the goal of OrderStartAll. A group that cannot start does not end the wait for the others.
func (g *Goal) checkClusterStarted(s api.Status) Progress {
	if s.Stopped {
		return pending("the cluster is still stopped")
	}
	running := 0
	fresh := false
	var failures []Progress
	for _, x := range s.Groups {
		if !x.ShouldRun() || hasReason(x, placement.ReasonFrozen) {
			continue
		}
		progress := g.about(api.OrderStart, x).checkGroup(s)
		switch {
		case !progress.Final:
			return progress
		case progress.Code != api.CodeOK:
			failures = append(failures, progress)
		default:
			running++
			fresh = fresh || progress.Fresh
		}
	}
	if len(failures) > 0 {
		return failures[0]
	}
	result := done("the cluster is started: %s running", phrase.Count(running, "group"))
	result.Fresh = fresh
	return result
}

// about returns the part of a goal of the whole cluster that concerns one group.
func (g *Goal) about(verb api.Verb, x api.GroupStatus) *Goal {
	return NewGoal(api.Order{Verb: verb, Group: x.Name}, g.accepted)
}
