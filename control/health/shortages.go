package health

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/internal/phrase"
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
		level := Warn
		text := fmt.Sprintf("node %s %s: it may be unable to start, stop and monitor resources", n.Name, n.Shortage.Text)
		if len(waiting) > 0 {
			level = Crit
			text = text + "; that holds up " + phrase.And(waiting)
		}
		a.subject = subject{node: n.Name}
		a.add(level, text, "on "+n.Name+": "+n.Shortage.Fix)
	}
	a.subject = subject{}
}
