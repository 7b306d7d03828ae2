package main

import (
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cluster/replication"
	"haven/cmd/haven/internal/clitest"
	"haven/problem"
)

// unloggedTables returns the finding about one unlogged table of the group db.
func unloggedTables(name string) problem.Problem {
	subject := problem.Subject{Group: "db", Part: replication.EmptiedPart + "/" + problem.PartOf(name)}
	return problem.Problem{Code: replication.VolatileTables, Subject: subject, Level: problem.Warn, Output: problem.Output(name)}
}

// emptyingOrders returns a cluster whose database has the unlogged table orders, and in which every command is predicted to
// move that database. The flag is set when a command changes something.
func emptyingOrders(t *testing.T, acknowledged problem.Problem) (*clitest.Fixture, *bool) {
	s := clitest.Office()
	clitest.Group(&s, "db").Moved = "n1"
	clitest.Group(&s, "db").Database = &api.DatabaseStatus{Resource: "mysql", Servers: []api.DatabaseServer{
		{Node: "n1", Findings: []problem.Problem{unloggedTables("orders")}},
	}}
	s.Acknowledgements = []api.Acknowledgement{{Key: acknowledged.Key(), Level: acknowledged.Level}}
	return predicting(t, s, api.Transition{
		Group: "db", What: api.TransitionMove, From: "n1", To: "n2", Text: "db will move to n2", Stops: []string{"mysql"},
	})
}

var commandsThatStopTheDatabase = []string{
	"resource stop db", "resource restart db", "resource move db n2", "resource ban db", "resource clear db",
	"node standby n1", "node online n2", "cluster stop --all", "configure set groups.db.auto_failback=true",
}

func TestCommandsAskBeforeEmptyingTables(t *testing.T) {
	for _, command := range commandsThatStopTheDatabase {
		x, changed := emptyingOrders(t, unloggedTables("cache"))
		words := strings.Fields(command + " --no-wait")
		if text, code := x.Haven(t, append(words, "--dry-run")...); code != 0 || !strings.Contains(text, "can empty orders") {
			t.Errorf("%s --dry-run: exit code %d\n%s", command, code, text)
		}
		if text, code := x.Haven(t, words...); code != int(api.CodeUnsafe) || *changed || !strings.Contains(text, "can empty orders") {
			t.Errorf("%s: exit code %d, changed: %v\n%s", command, code, *changed, text)
		}
		if text, code := x.Haven(t, append(words, "--yes")...); code != 0 || !*changed {
			t.Errorf("%s --yes: exit code %d, changed: %v\n%s", command, code, *changed, text)
		}
	}
}

func TestCommandsDoNotAskAboutAcknowledgedTables(t *testing.T) {
	for _, command := range commandsThatStopTheDatabase {
		x, changed := emptyingOrders(t, unloggedTables("orders"))
		if text, code := x.Haven(t, strings.Fields(command+" --no-wait")...); code != 0 || !*changed {
			t.Errorf("%s: exit code %d, changed: %v\n%s", command, code, *changed, text)
		}
	}
}

func TestShutdownAsksBeforeEmptyingTables(t *testing.T) {
	for _, command := range []string{"cluster stop", "cluster restart", "cluster restart --all"} {
		x, changed := emptyingOrders(t, unloggedTables("cache"))
		text, code := x.Haven(t, strings.Fields(command)...)
		if code != int(api.CodeUnsafe) || *changed || len(x.Actions) > 0 || !strings.Contains(text, "can empty orders") {
			t.Errorf("%s: exit code %d, actions %q:\n%s", command, code, x.Actions, text)
		}
	}
}
