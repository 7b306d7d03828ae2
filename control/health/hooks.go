package health

import (
	"fmt"

	"haven/cluster/api"
)

// assessHooks reports the hooks of a group whose last run has failed.
func (a *assessment) assessHooks(g api.GroupStatus) {
	for _, f := range g.HookFailures {
		a.add(Warn, fmt.Sprintf("hook %s of group %s has failed on %s: %s", f.Hook, g.Name, f.Node, f.Reason),
			fmt.Sprintf("on %s: fix the hook, and do by hand what it has left undone; then: haven resource cleanup %s",
				f.Node, g.Name))
		a.problems[len(a.problems)-1].Since = f.Timestamp
	}
}

// afterHooks delays a goal that is reached until the group's hooks have ended, and names those that have failed.
func afterHooks(g api.GroupStatus, reached Progress) Progress {
	if g.AwaitHooks {
		return pending("%s, but its hooks have not ended", reached.Text)
	}
	for _, f := range g.HookFailures {
		reached.Text += fmt.Sprintf("; its hook %s has failed on %s: %s", f.Hook, f.Node, f.Reason)
	}
	return reached
}
