package server_test

import (
	"context"
	"errors"
	"testing"

	"haven/cluster/api"
	"haven/control"
	"haven/control/controltest"
	"haven/control/server"
	"haven/problem"
)

func TestAlertsAndMetrics(t *testing.T) {
	d := controltest.New(api.Status{Node: "n1", Coordinator: "n1", Quorum: true})
	c := control.Dial(controltest.Serve(t, d, server.NewJournal(1)))
	defer c.Close()

	var e *control.Error
	if _, err := c.TestAlerts(t.Context(), ""); !errors.As(err, &e) || e.Code != api.CodeError {
		t.Errorf("a daemon whose alerts fail: %v", err)
	}
	d.TestAlertsFunc = func(_ context.Context, name, by string) ([]control.AlertTested, error) {
		if name == "none" {
			return nil, control.NotFound("there is no such alert")
		}
		return []control.AlertTested{{Alert: name, Via: "exec", To: "/bin/true", Error: by, Took: 5}}, nil
	}
	if _, err := c.TestAlerts(t.Context(), "none"); !errors.As(err, &e) || e.Code != api.CodeNoSuch {
		t.Errorf("an unknown alert: %v", err)
	}
	got, err := c.TestAlerts(t.Context(), "ops")
	if err != nil || len(got) != 1 || got[0].Alert != "ops" || got[0].Error == "" || got[0].Took != 5 {
		t.Errorf("%+v, %v", got, err)
	}

	d.MetricsText = "haven_cluster_quorum 1\n"
	if text, err := c.Metrics(t.Context()); err != nil || text != d.MetricsText {
		t.Errorf("%q, %v", text, err)
	}
}

func TestDaemonProblemsAreInTheVerdict(t *testing.T) {
	d := controltest.New(api.Status{Node: "n1", Coordinator: "n1", Quorum: true, Nodes: []api.NodeStatus{{Name: "n1", State: "online", Voter: true}}})
	c := control.Dial(controltest.Serve(t, d, server.NewJournal(1)))
	defer c.Close()
	before, err := c.Status(t.Context())
	if err != nil || before.Health.Level != problem.OK {
		t.Fatalf("%+v, %v", before.Health, err)
	}
	d.Problems = []problem.Problem{{Level: problem.Warn, Headline: "a"}, {Level: problem.Crit, Headline: "b"}}
	after, err := c.Status(t.Context())
	if err != nil || after.Health.Level != problem.Crit || len(after.Health.Problems) != 2 ||
		after.Health.Problems[0].Headline != "b" || after.Health.Summary == before.Health.Summary {
		t.Errorf("%+v, %v", after.Health, err)
	}
}
