package main

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/clitest"
	"haven/cmd/haven/root"
	"haven/config"
)

func expect(t *testing.T, x *clitest.Fixture, line string, want api.Code, parts ...string) {
	t.Helper()
	text, code := x.Haven(t, strings.Fields(line)...)
	if code != int(want) {
		t.Errorf("haven %s has exit code %d, want %d:\n%s", line, code, want, text)
	}
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("haven %s does not print %q:\n%s", line, part, text)
		}
	}
}

var dbStops = api.RequestResult{Changes: []api.Transition{{Group: "db", What: api.TransitionStop, From: "n1", Text: "db would stop on n1"}}}

// withoutWitness returns a cluster whose witness is offline, and whose group db requires quorum.
func withoutWitness(t *testing.T) *clitest.Fixture {
	s := clitest.Office()
	s.Nodes[2].State = api.NodeOffline
	clitest.Group(&s, "db").Requires = string(config.RequiresQuorum)
	return clitest.NewFixture(t, s)
}

func TestShutdownAsksBeforeAnOutage(t *testing.T) {
	stranded := clitest.NewFixture(t, clitest.Office())
	stranded.Daemon.DryRunFunc = func([]api.Command) api.RequestResult { return dbStops }
	unpredictable := clitest.NewFixture(t, clitest.Office())
	unpredictable.Daemon.DryRunFunc = func([]api.Command) api.RequestResult {
		return api.RequestResult{Code: api.CodeNoQuorum, Text: "no quorum"}
	}
	s := clitest.Office()
	clitest.Group(&s, "db").Pinned = "n2 is resyncing"
	pinned := clitest.NewFixture(t, s)
	pinned.Daemon.DryRunFunc = func([]api.Command) api.RequestResult {
		return api.RequestResult{Changes: []api.Transition{{Group: "db", What: api.TransitionMove, From: "n1", To: "n2"}}}
	}

	for warning, x := range map[string]*clitest.Fixture{
		"would leave it DOWN": stranded,
		"cannot be predicted": unpredictable,
		"n2 is resyncing":     pinned,
		"would lose quorum":   withoutWitness(t),
	} {
		expect(t, x, "cluster stop", api.CodeUnsafe, warning, "--yes")
		expect(t, x, "cluster restart", api.CodeUnsafe, warning)
		expect(t, x, "cluster stop --yes", api.CodeOK)
		x.Typed = "yes\n"
		expect(t, x, "cluster restart", api.CodeOK, warning)
		if got := strings.Join(x.Actions, " "); got != "stop hand-over" {
			t.Errorf("%s: actions %q", warning, got)
		}
	}
}

func TestDryRunCountsTheVote(t *testing.T) {
	expect(t, withoutWitness(t), "cluster stop --dry-run", api.CodeOK, "would lose quorum", "db may stop")
}

func TestShutdownWithoutDaemon(t *testing.T) {
	expect(t, &clitest.Fixture{}, "cluster restart", api.CodeOK, "was restarted")
}

func TestShutdownShowsStepsAndDowntime(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	x.Restart = func(context.Context) error {
		s := clitest.Office()
		clitest.Group(&s, "db").Owner = "n2"
		x.Daemon.SetAfter(time.Second, s)
		return nil
	}
	expect(t, x, "cluster restart", api.CodeOK, "stopping db on n1", "starting db on n2", "db is running on n2; downtime")
}

func TestRestartFailsIfAGroupStaysDown(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	x.Restart = func(context.Context) error {
		s := clitest.Office()
		db := clitest.Group(&s, "db")
		clitest.SetGroupState(db, "failed", "")
		db.Why = []api.Reason{{Node: "n1", Code: placement.ReasonFailed, Text: "mysql has failed"}}
		x.Daemon.Set(s)
		return nil
	}
	expect(t, x, "cluster restart", api.CodeUnsatisfied, "was restarted", "no node can run db")
	expect(t, x, "cluster restart --json", api.CodeOK, `"code":0`) // db was down before
}

func TestWaitFlagsOfShutdown(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	x.Restart = func(ctx context.Context) error {
		<-ctx.Done()
		return ctx.Err()
	}
	expect(t, x, "cluster restart --timeout 10ms", api.CodeTimeout, "timed out")
	expect(t, x, "cluster stop --no-wait", api.CodeUsage, "requires --all")
}

func TestIncompleteRestartSaysSo(t *testing.T) {
	const fix = "fix: haven cluster start --all"
	x := clitest.NewFixture(t, clitest.Office())
	x.Daemon.RequestFunc = func(context.Context, api.Request) (api.RequestResult, error) {
		return api.RequestResult{Code: api.CodeUnsafe, Text: "refused"}, nil
	}
	if text, _ := x.Haven(t, "cluster", "restart", "--all"); strings.Contains(text, fix) {
		t.Errorf("nothing has stopped, but: %s", text)
	}

	stopped := clitest.Office()
	stopped.Stopped = true // but the groups never stop
	x.Daemon.Set(stopped)
	x.Daemon.RequestFunc = func(context.Context, api.Request) (api.RequestResult, error) { return api.RequestResult{}, nil }
	expect(t, x, "cluster restart --all --timeout 100ms", api.CodeTimeout, "the cluster remains stopped", fix)

	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	x = clitest.NewFixture(t, stopped)
	x.Daemon.RequestFunc = func(context.Context, api.Request) (api.RequestResult, error) {
		interrupt()
		return api.RequestResult{}, nil
	}
	var out bytes.Buffer
	code := root.Run(ctx, &cli.Env{Out: &out, Err: &out}, []string{"--socket", x.Socket, "cluster", "restart", "--all"})
	if code == 0 || !strings.Contains(out.String(), "the cluster remains stopped\n    "+fix) {
		t.Errorf("after an interrupt, exit code %d: %s", code, &out)
	}
}
