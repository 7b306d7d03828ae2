package health

import (
	"slices"
	"strings"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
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

var localQueue = problem.Declare("mail-queue-on-local-disk", problem.Kind{
	Meaning: "A group has a mail server whose queue is on a local disk. After a move, nothing would deliver the mail in that " +
		"queue, so the group stays on the node where it has run last.",
	Advice: "Run the mail server on all nodes with `everywhere = true`, or put the storage of its queue before it in the line. " +
		"See [the configuration reference](configuration.md#a-mail-server-needs-its-queue).",
})

// assessLocalData reports a group that stays on one node because of its database or its mail queue.
func (a *assessment) assessLocalData(g api.GroupStatus) {
	i := slices.IndexFunc(g.Why, func(w api.Reason) bool { return w.Code == placement.ReasonLocalData })
	if i < 0 {
		return
	}
	shareData := lines(
		"haven configure set "+phrase.Shell("groups."+tomltext.QuoteKey(g.Name)+".shared_data=true"),
		"(with Heartbeat's files, add the line shared_data on to ha.cf instead)",
	)
	p := problem.Problem{
		Code:     localDatabase,
		Level:    problem.Warn,
		Headline: headline("%s cannot fail over, because its database is on a local disk", g.Name),
		Cause:    g.Why[i].Cause,
		Fix: lines(
			"replicate the database with primary::UNIT, or put the storage that holds its data before it in the line",
			"or, if the nodes share the data in another way, such as the server's own replication: "+shareData,
		),
	}
	if r := firstServerWithData(g); r.MailServer() != "" {
		p.Code = localQueue
		p.Headline = headline("%s cannot fail over, because its mail queue is on a local disk", g.Name)
		p.Fix = lines(
			everywhereAdvice(r),
			"or put the storage that holds its queue before it in the line",
			"or, if the nodes share the queue, or mail may wait until the group returns: "+shareData,
		)
	}
	if g.State != api.GroupRunning {
		p.Fix = lines(p.Fix, "or, to start it with whatever data "+g.Why[i].Node+" has: "+forceCommand(g, g.Why[i].Node))
	}
	a.report(p)
}

// firstServerWithData returns the resource that the reason for local data is about, or the zero value.
func firstServerWithData(g api.GroupStatus) config.Resource {
	for _, each := range g.Resources {
		if r := (config.Resource{Name: each.Name, Agent: each.Agent}); r.KeepsData() {
			return r
		}
	}
	return config.Resource{}
}

// everywhereAdvice says how to run a mail server on all nodes. Only a systemd unit can do that.
func everywhereAdvice(r config.Resource) string {
	if r.Name != r.Agent || strings.Contains(strings.TrimPrefix(r.Agent, "systemd:"), ":") {
		return "run the mail server on all nodes: write the name of its systemd unit in the line, and set everywhere = true in [resources.NAME]"
	}
	return "run the mail server on all nodes: haven configure set " + phrase.Shell("resources."+tomltext.QuoteKey(r.Name)+".everywhere=true")
}
