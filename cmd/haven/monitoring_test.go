package main

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"haven/cmd/haven/internal/clitest"
	"haven/config"
	"haven/control"
	"haven/problem"
)

func TestAlertsTest(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	all := []control.AlertTested{
		{Alert: "ops", Via: "mail", To: "ops@example.org, night@example.org", Took: 131 * time.Millisecond},
		{Alert: "pager", Via: "exec", To: "/etc/haven/alert.sh pager", Took: 12 * time.Millisecond,
			Error: "/etc/haven/alert.sh ended with exit code 3: no modem"},
	}
	x.Daemon.TestAlertsFunc = func(_ context.Context, name, by string) ([]control.AlertTested, error) {
		switch {
		case by == "":
			t.Error("the request names no user")
		case name == "ops":
			return all[:1], nil
		case name != "":
			return nil, control.NotFound("there is no such alert as %q: there is ops, pager", name)
		}
		return all, nil
	}
	clitest.Golden(t, "alerts", x.Show(t, "alerts test", "alerts test ops", "alerts test nobody"))
	text, code := x.Haven(t, "alerts", "test", "--json")
	line, rest, _ := strings.Cut(text, "\n{")
	var got []control.AlertTested
	if err := json.Unmarshal([]byte(line), &got); err != nil || len(got) != 2 || got[1].Took != 12*time.Millisecond || code != 1 || rest == "" {
		t.Errorf("--json: %d %v %s", code, err, text)
	}
}

func TestAlertsAreCompleted(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	x.Daemon.ConfigurationFunc = func(context.Context) (control.Configuration, error) {
		return control.Configuration{Active: config.Cluster{Alerts: []config.Alert{{Name: "ops"}, {Name: "pager"}}}}, nil
	}
	if text, _ := x.Haven(t, "__complete", "alerts", "test", "p"); !strings.HasPrefix(text, "pager\n:") {
		t.Errorf("offered: %q", text)
	}
	if text, _ := x.Haven(t, "__complete", "alerts", "test", "ops", ""); !strings.HasPrefix(text, ":") {
		t.Errorf("offered after one: %q", text)
	}
}

func TestMetrics(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	x.Daemon.MetricsText = "haven_cluster_quorum 1\n"
	if text, code := x.Haven(t, "metrics"); code != 0 || text != "haven_cluster_quorum 1\n" {
		t.Errorf("%d %q", code, text)
	}
}

// A problem of the daemon itself counts in the verdict on its node.
func TestDaemonProblems(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	if text, code := x.Haven(t, "status", "-s"); code != 0 {
		t.Fatalf("%d %q", code, text)
	}
	x.Daemon.Problems = []problem.Problem{{Level: problem.Warn, Headline: "the address for metrics cannot be opened"}}
	if text, code := x.Haven(t, "status", "-s"); code != 1 || !strings.Contains(text, "the address for metrics cannot be opened") {
		t.Errorf("%d %q", code, text)
	}
}
