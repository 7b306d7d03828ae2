package health

import (
	"slices"

	"haven/cluster/api"
	"haven/problem"
)

// assessShortages reports the nodes that cannot run their agents. It is critical if a group is down and
// waits for such a node.
func (a *assessment) assessShortages() {
	for _, n := range a.status.Nodes {
		if n.Shortage.Text == "" {
			continue
		}
		var waiting []string
		for _, g := range a.status.Groups {
			here := g.Owner == n.Name || slices.ContainsFunc(g.Resources, func(r api.ResourceStatus) bool {
				return r.Node == n.Name && r.State != api.ResourceStopped
			})
			if here && g.ShouldRun() && g.State != api.GroupRunning {
				waiting = append(waiting, g.Name)
			}
		}
		p := problem.Problem{
			Level:    problem.Warn,
			Headline: headline("node %s ", n.Name) + n.Shortage.Text,
			Impact:   "it may be unable to start, stop and monitor resources",
			Fix:      runOn(n.Name, n.Shortage.Fix),
		}
		if len(waiting) > 0 {
			p.Level = problem.Crit
			p.Impact = lines(p.Impact, "this delays the recovery of "+abbreviate(waiting))
		}
		a.subject = problem.Subject{Node: n.Name}
		a.report(p)
	}
	a.subject = problem.Subject{}
}
