package health

import (
	"fmt"

	"haven/cluster/api"
	"haven/cluster/placement"
)

// unadopted reports a group that another manager has started, and that waits for its adoption.
// It returns whether g is such a group.
func (a *assessment) unadopted(g api.GroupStatus) bool {
	if !hasReason(g, placement.ReasonFound) {
		return false
	}
	level, fix := Warn, ""
	for _, w := range g.Why {
		if n, ok := findNode(a.status, w.Node); ok && !Present(n) {
			fix = fmt.Sprintf("start havend on %s; if that machine is off: haven node confirm-fenced %[1]s", n.Name)
			if w.Code == placement.ReasonFound {
				level = Crit // nobody knows whether it still runs
				break
			}
		}
	}
	a.add(level, fmt.Sprintf("group %s is not adopted yet, and would not fail over%s",
		g.Name, reasonSuffix(api.GroupStatus{Why: g.Why})), fix)
	return true
}

// assessInterference reports another manager that works against Haven.
func (a *assessment) assessInterference(g api.GroupStatus) {
	for _, x := range g.Interference {
		fix := fmt.Sprintf("stop and disable what else manages it on %s, such as keepalived, Heartbeat or Pacemaker; this clears a minute later", x.Node)
		if x.Removes {
			a.add(Warn, fmt.Sprintf("another program keeps removing %s/%s on %s, and Haven puts it back",
				g.Name, x.Resource, x.Node), fix)
		} else {
			a.add(Crit, fmt.Sprintf("another program keeps starting %s/%s on %s, where it must not run",
				g.Name, x.Resource, x.Node), fix)
		}
	}
}
