package health

import (
	"time"

	"haven/cluster/api"
	"haven/problem"
)

// rebootTimeout is how long haven node reboot may take from its turn to the next join before that is a warning.
const rebootTimeout = 15 * time.Minute

var rebootOverdue = problem.Declare("reboot-overdue", problem.Kind{
	Meaning: "A reboot with `haven node reboot` began at least 15 minutes ago, and has not finished. No group fails over to " +
		"that node, and the other nodes wait with their own reboots.",
	Advice: "Find out why the node has not shut down or has not come back. To cancel the reboot, run `haven node reboot " +
		"--cancel NODE`.",
})

// overdueReboots returns a problem for each reboot that keeps the other nodes waiting for too long.
func overdueReboots(s api.Status) (problems []problem.Problem) {
	for _, n := range s.Nodes {
		began := s.Overrides[api.OverrideKey(api.RequestReboot, "", n.Name)].Timestamp
		lasted := time.Duration(s.Timestamp-began) * time.Millisecond
		if !n.Rebooting || began == 0 || lasted < rebootTimeout {
			continue
		}
		cause := "it has not come back"
		if n.IsPresent() {
			cause = "it is still up: haven node reboot was killed, or a stop or the shutdown hangs"
		}
		problems = append(problems, problem.Problem{
			Code:     rebootOverdue,
			Node:     n.Name,
			Level:    problem.Warn,
			Headline: headline("node %s has not finished its reboot", n.Name),
			Cause:    cause,
			Impact:   "no group fails over to this node, and no other member may reboot",
			Fix:      api.Request{Verb: api.RequestReboot, Node: n.Name}.Undo(),
			Since:    began,
		})
	}
	return problems
}
