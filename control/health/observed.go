package health

import (
	"slices"

	"haven/cluster/api"
	"haven/problem"
)

// addObserved adds the problems that the nodes have found themselves.
func (a *assessment) addObserved() {
	for _, n := range a.status.Nodes {
		for _, p := range n.Problems {
			if p.Code == api.ProblemDiskLow && n.DiskFault != "" {
				continue // the fault says more
			}
			if p.Code == api.ProblemShortage {
				p = a.rateShortage(p)
			}
			a.problems = append(a.problems, asWarningOfGroup(p))
		}
	}
}

// rateShortage makes a node's shortage critical if a group is down and waits for that node.
func (a *assessment) rateShortage(p problem.Problem) problem.Problem {
	var waiting []string
	for _, g := range a.status.Groups {
		here := g.Owner == p.Node || slices.ContainsFunc(g.Resources, func(r api.ResourceStatus) bool {
			return r.Node == p.Node && r.State != api.ResourceStopped
		})
		if here && g.ShouldRun() && g.State != api.GroupRunning {
			waiting = append(waiting, g.Name)
		}
	}
	if len(waiting) > 0 {
		p.Level = problem.Crit
		p.Impact = lines(p.Impact, "this delays the recovery of "+abbreviate(waiting))
	}
	return p
}
