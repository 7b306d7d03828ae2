package health

import (
	"haven/cluster/api"
	"haven/internal/phrase"
	"haven/problem"
)

var changesDiscarded = problem.Declare(api.ProblemDiscarded, problem.Kind{
	Meaning: "A node had accepted commands or a configuration that the rest of the cluster does not have, after a split brain " +
		"or after the other members were restored from a backup. The node has given these changes up to rejoin.",
	Advice: "Repeat the changes that you still need. The node keeps a discarded configuration as `haven.toml.discarded`. The " +
		"problem lasts until you clear it with `haven problem ack changes-discarded --reason TEXT`.",
	Delay: problem.AtOnce,
})

// assessDiscarded reports the commands and configurations that nodes have lost when they rejoined.
func (a *assessment) assessDiscarded() {
	for _, d := range a.status.Discarded {
		what, repeat := "commands", "repeat the commands that you still need"
		if d.Configuration {
			what = "configuration changes"
			repeat = "repeat the changes that you still need; a node keeps a replaced haven.toml as haven.toml.discarded"
		}
		ack := "haven problem ack changes-discarded " + phrase.Shell(d.Node) + " --reason reviewed"
		a.report(problem.Problem{
			Code:     changesDiscarded,
			Node:     d.Node,
			Level:    problem.Warn,
			Headline: headline("%s were discarded when %s rejoined", what, d.Node),
			Cause:    lines(d.Requests...),
			Impact:   "the cluster had continued without these changes, so they are no longer in effect",
			Fix:      lines(repeat, "then clear this problem: "+ack),
			Since:    d.Timestamp,
		})
	}
}
