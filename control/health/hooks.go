package health

import (
	"fmt"

	"haven/cluster/api"
	"haven/problem"
)

// assessHooks reports the hooks of a group whose last run has failed.
func (a *assessment) assessHooks(g api.GroupStatus) {
	for _, f := range g.HookFailures {
		a.report(problem.Problem{
			Level:    problem.Warn,
			Headline: headline("hook %s of group %s has failed on %s", f.Hook, g.Name, f.Node),
			Plural:   fmt.Sprintf("have a failed %s hook on %s", f.Hook, f.Node),
			Cause:    f.Reason,
			Output:   f.Output,
			Since:    f.Timestamp,
			Fix:      lines("repair the hook on "+f.Node+", and complete its work manually", "then: haven resource cleanup "+g.Name),
		})
	}
}
