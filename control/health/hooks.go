package health

import (
	"fmt"
	"time"

	"haven/cluster/api"
	"haven/internal/phrase"
	"haven/problem"
)

var hookFailed = problem.Declare("hook-failed", problem.Kind{
	Meaning: "The last run of one of a group's hooks has failed.",
	Advice: "Repair the hook, and do by hand what it should have done. Then run `haven resource cleanup GROUP`. See " +
		"[hooks](../how-to/services.md#run-a-script-on-failover).",
	Delay: 3 * time.Second,
	Hold:  shortHold,
})

// assessHooks reports the hooks of a group whose last run has failed.
func (a *assessment) assessHooks(g api.GroupStatus) {
	for _, f := range g.HookFailures {
		a.report(problem.Problem{
			Code: hookFailed,
			Node: f.Node, Part: string(f.Hook),
			Level:    problem.Warn,
			Headline: headline("hook %s of group %s has failed on %s", f.Hook, g.Name, f.Node),
			Plural:   fmt.Sprintf("have a failed %s hook on %s", f.Hook, f.Node),
			Cause:    f.Reason,
			Output:   f.Output,
			Since:    f.Timestamp,
			Fix:      lines("repair the hook on "+f.Node+", and do by hand what it should have done", "then: haven resource cleanup "+phrase.Shell(g.Name)),
		})
	}
}
