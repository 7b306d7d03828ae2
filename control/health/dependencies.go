package health

import (
	"cmp"

	"haven/cluster/api"
	"haven/internal/phrase"
	"haven/problem"
)

var groupHeldUp = problem.Declare("group-held-up", problem.Kind{
	Meaning: "A group cannot be stopped yet, because another group depends on it and has to stop first, but cannot.",
	Advice:  "Resolve the problem of the dependent group. `haven status --why` shows what keeps it from stopping.",
})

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
