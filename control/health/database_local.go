package health

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/internal/phrase"
	"haven/internal/tomltext"
	"haven/problem"
)

var localDatabase = problem.Declare("database-on-local-disk", problem.Kind{
	Meaning: "A group has a database server with neither storage nor replication. Another node would serve unrelated data, so " +
		"the group stays on the node where it has run last.",
	Advice: "Replicate the database with `primary::`, or put storage before it in the line. If the nodes share the data in " +
		"another way, set the group's key `shared_data`. See [the configuration reference](configuration.md#groups).",
})

// assessLocalDatabase reports a group that stays on one node because of its database.
func (a *assessment) assessLocalDatabase(g api.GroupStatus) {
	i := slices.IndexFunc(g.Why, func(w api.Reason) bool { return w.Code == placement.ReasonLocalData })
	if i < 0 {
		return
	}
	fix := lines(
		"replicate the database with primary::UNIT, or put the storage that holds its data before it in the line",
		"or, if the nodes share the data in another way, such as the server's own replication: "+
			"haven configure set "+phrase.Shell("groups."+tomltext.QuoteKey(g.Name)+".shared_data=true"),
		"(with Heartbeat's files, add the line shared_data on to ha.cf instead)",
	)
	if g.State != api.GroupRunning {
		fix = lines(fix, "or, to start it with whatever data "+g.Why[i].Node+" has: "+forceCommand(g, g.Why[i].Node))
	}
	a.report(problem.Problem{
		Code:     localDatabase,
		Level:    problem.Warn,
		Headline: headline("%s cannot fail over, because its database is on a local disk", g.Name),
		Cause:    g.Why[i].Cause,
		Fix:      fix,
	})
}
