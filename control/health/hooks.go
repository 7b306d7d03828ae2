package health

import (
	"fmt"

	"haven/cluster/api"
	"haven/internal/diag"
)

// assessHooks reports the hooks of a group whose last run has failed.
func (a *assessment) assessHooks(g api.GroupStatus) {
	for _, f := range g.HookFailures {
		a.report(Problem{
			Level:    Warn,
			Headline: headline("hook %s of group %s has failed on %s", f.Hook, g.Name, f.Node),
			Plural:   fmt.Sprintf("have a failed %s hook on %s", f.Hook, f.Node),
			Cause:    f.Reason,
			Output:   f.Output,
			Since:    f.Timestamp,
			Fix:      lines("repair the hook on "+f.Node+", and complete its work manually", "then: haven resource cleanup "+g.Name),
		})
	}
}

// afterHooks delays a goal that is reached until the group's hooks have ended, and names those that have failed.
func afterHooks(g api.GroupStatus, reached Progress) Progress {
	if g.AwaitHooks {
		return pending("%s, but its hooks have not ended", reached.Text)
	}
	for _, f := range g.HookFailures {
		reached.Text += fmt.Sprintf("; its hook %s has failed on %s: %s", f.Hook, f.Node, diag.Join(f.Reason, f.Output))
	}
	return reached
}
