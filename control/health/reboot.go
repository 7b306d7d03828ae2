package health

import (
	"time"

	"haven/cluster/api"
	"haven/problem"
)

// rebootTimeout is how long haven node reboot may take from its turn to the next join before that is a warning.
const rebootTimeout = 15 * time.Minute

var rebootOverdue = declare("reboot-overdue", "A node has begun `haven node reboot` 15 minutes ago, and has not finished it.")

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
			Subject:  problem.Subject{Node: n.Name},
			Level:    problem.Warn,
			Headline: headline("node %s has not finished its reboot", n.Name),
			Cause:    cause,
			Impact:   "no group fails over to it, and no other member may reboot",
			Fix:      api.Request{Verb: api.RequestReboot, Node: n.Name}.Undo(),
			Since:    began,
		})
	}
	return problems
}
