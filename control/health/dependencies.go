package health

import (
	"cmp"

	"haven/cluster/api"
	"haven/internal/phrase"
	"haven/problem"
)

var groupHeldUp = declare("group-held-up", "A group cannot be stopped, because a group that depends on it cannot.")

func (a *assessment) assessBlockingDependent(g api.GroupStatus) {
	if w := g.StopBlocker(); w != nil {
		a.report(problem.Problem{
			Code:     groupHeldUp,
			Level:    problem.Warn,
			Headline: headline("%s is waiting to be stopped%s", g.Name, phrase.On(g.Owner)),
			Plural:   "are waiting to be stopped",
			Cause:    w.ShortText(),
			Fix:      cmp.Or(w.Command, showReasons),
		})
	}
}
