package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/clitest"
	"haven/cmd/haven/root"
	"haven/control"
	"haven/problem"
)

// Every verb sends the matching request and prints the cluster's answer.
func TestRequests(t *testing.T) {
	for _, c := range []struct {
		args string
		want []api.Request
	}{
		{"resource start web", []api.Request{{Verb: api.RequestStart, Group: "web"}}},
		{"resource stop web db", []api.Request{{Verb: api.RequestStop, Group: "web"}, {Verb: api.RequestStop, Group: "db"}}},
		{"resource restart db", []api.Request{{Verb: api.RequestRestart, Group: "db"}}},
		{"resource move web", []api.Request{{Verb: api.RequestMove, Group: "web"}}},
		{"resource move web n1", []api.Request{{Verb: api.RequestMove, Group: "web", Node: "n1"}}},
		{"resource migrate web n1", []api.Request{{Verb: api.RequestMove, Group: "web", Node: "n1"}}},
		{"resource ban web", []api.Request{{Verb: api.RequestBan, Group: "web"}}},
		{"resource ban web n2", []api.Request{{Verb: api.RequestBan, Group: "web", Node: "n2"}}},
		{"resource clear web", []api.Request{{Verb: api.RequestClear, Group: "web"}}},
		{"resource unmove web n2", []api.Request{{Verb: api.RequestClear, Group: "web", Node: "n2"}}},
		{"resource unmigrate web", []api.Request{{Verb: api.RequestClear, Group: "web"}}},
		{"resource unban web", []api.Request{{Verb: api.RequestClear, Group: "web"}}},
		{"resource cleanup db", []api.Request{{Verb: api.RequestCleanup, Group: "db"}}},
		{"resource cleanup db/mysql", []api.Request{{Verb: api.RequestCleanup, Group: "db", Resource: "mysql"}}},
		{"node standby", []api.Request{{Verb: api.RequestStandby, Node: "n1"}}},
		{"node standby n2", []api.Request{{Verb: api.RequestStandby, Node: "n2"}}},
		{"node online n1 n2", []api.Request{{Verb: api.RequestOnline, Node: "n1"}, {Verb: api.RequestOnline, Node: "n2"}}},
		{"resource maintenance web", []api.Request{{Verb: api.RequestMaintenance, Group: "web"}}},
		{"resource maintenance web on", []api.Request{{Verb: api.RequestMaintenance, Group: "web"}}},
		{"resource maintenance web off", []api.Request{{Verb: api.RequestReady, Group: "web"}}},
		{"resource unmanage web db", []api.Request{{Verb: api.RequestUnmanage, Group: "web"}, {Verb: api.RequestUnmanage, Group: "db"}}},
		{"resource manage web", []api.Request{{Verb: api.RequestManage, Group: "web"}}},
		{"node maintenance", []api.Request{{Verb: api.RequestMaintenance, Node: "n1"}}},
		{"node maintenance n2 w1", []api.Request{{Verb: api.RequestMaintenance, Node: "n2"}, {Verb: api.RequestMaintenance, Node: "w1"}}},
		{"node maintenance --all", []api.Request{{Verb: api.RequestMaintenance}}},
		{"node ready n2", []api.Request{{Verb: api.RequestReady, Node: "n2"}}},
		{"node ready --all", []api.Request{{Verb: api.RequestReady}}},
		{"node fence n2 --force", []api.Request{{Verb: api.RequestFence, Node: "n2"}}},
		{"node confirm-fenced w1 --force", []api.Request{{Verb: api.RequestConfirm, Node: "w1"}}},
		{"node clearstate w1 -F", []api.Request{{Verb: api.RequestConfirm, Node: "w1"}}},
		{"node forget w1 --force", []api.Request{{Verb: api.RequestForget, Node: "w1"}}},
		{"node delete w1 --force", []api.Request{{Verb: api.RequestForget, Node: "w1"}}},
		{"ipvs drain 10.0.0.21", []api.Request{{Verb: api.RequestDrain, Server: "10.0.0.21"}}},
		{"ipvs disable [fd00:0::21]:80 10.0.0.22:80 --director www",
			[]api.Request{{Verb: api.RequestDisable, Server: "[fd00::21]:80", Director: "www"},
				{Verb: api.RequestDisable, Server: "10.0.0.22:80", Director: "www"}}},
		{"ipvs enable 10.0.0.21:80", []api.Request{{Verb: api.RequestEnable, Server: "10.0.0.21:80"}}},
	} {
		t.Run(c.args, func(t *testing.T) {
			s := clitest.Office()
			s.Nodes[2].State = "offline"
			clitest.Group(&s, "web").Moved, clitest.Group(&s, "web").Bans = "n2", []api.Ban{{Node: "n2"}}
			x := clitest.NewFixture(t, s)
			x.AddFenceDevices()
			got := x.Obey(func(_ *api.Status, req api.Request) api.RequestResult {
				return api.RequestResult{Text: fmt.Sprintf("%s it is", req.Verb)}
			})
			text, code := x.Haven(t, strings.Fields(c.args+" --no-wait")...)
			if want := strings.Repeat(fmt.Sprintf("%s it is\n", c.want[0].Verb), len(c.want)); code != 0 || text != want {
				t.Errorf("exit code %d, text %q, want %q", code, text, want)
			}
			for i := range *got {
				if req := &(*got)[i]; req.ID == "" || req.By == "" {
					t.Errorf("order %+v has no ID or no user", req)
				} else {
					req.ID, req.By = "", ""
				}
			}
			if fmt.Sprint(*got) != fmt.Sprint(c.want) {
				t.Errorf("requests %+v, want %+v", *got, c.want)
			}
		})
	}
}

// The exit code of a request is the cluster's answer.
func TestExitCodes(t *testing.T) {
	for _, code := range []int{1, 64, 105, 106, 113, 114, 124} {
		for _, wait := range []string{"", " --wait", " --wait=30", " -w", " --no-wait"} {
			x := clitest.NewFixture(t, clitest.Office())
			x.Obey(func(*api.Status, api.Request) api.RequestResult {
				return api.RequestResult{Code: api.Code(code), Text: "it is refused"}
			})
			var out, err bytes.Buffer
			got := x.Run(t, &out, &err, strings.Fields("resource stop web"+wait)...)
			if got != code || out.Len() > 0 || err.String() != "haven: it is refused\n" {
				t.Errorf("%d%s: exit code %d, %q on stdout, %q on stderr", code, wait, got, &out, &err)
			}
			text, got := x.Haven(t, strings.Fields("--json resource stop web"+wait)...)
			if want := fmt.Sprintf("{\"code\":%d,\"text\":\"it is refused\"}\n", code); got != code || text != want {
				t.Errorf("--json: exit code %d, %q, want %q", got, text, want)
			}
		}
	}
}

func TestTheFirstFailureIsTheExitCode(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	x.Obey(func(_ *api.Status, req api.Request) api.RequestResult {
		return map[string]api.RequestResult{"web": {Code: 106, Text: "no quorum"}, "db": {Code: 114, Text: "no coordinator"}}[req.Group]
	})
	if text, code := x.Haven(t, "resource", "stop", "web", "db"); code != 106 || text != "haven: no quorum\nhaven: no coordinator\n" {
		t.Errorf("%d %q", code, text)
	}
}

func TestWait(t *testing.T) {
	move := func(s *api.Status, req api.Request) api.RequestResult {
		clitest.SetGroupState(clitest.Group(s, "web"), "stopping", "n2")
		clitest.Group(s, "web").Moved = "n1"
		return api.RequestResult{Text: "group web is to run on n1", Index: 300, Node: "n1"}
	}
	starting := func(s *api.Status) {
		clitest.SetGroupState(clitest.Group(s, "web"), "starting", "n1")
		clitest.Group(s, "web").Moved = "n1"
	}
	running := func(s *api.Status) {
		clitest.SetGroupState(clitest.Group(s, "web"), "running", "n1")
		clitest.Group(s, "web").Moved = "n1"
	}
	broken := func(s *api.Status) {
		starting(s)
		clitest.Group(s, "web").Why = []api.Reason{clitest.ReasonOn("n1", "failed", "start of nginx failed", "exit code 1")}
	}
	var b strings.Builder
	show := func(x *clitest.Fixture, command string) { b.WriteString(x.Show(t, command)) }

	x := clitest.NewFixture(t, clitest.Office())
	x.Obey(move, starting, running)
	show(x, "resource move web n1")

	x = clitest.NewFixture(t, clitest.Office())
	x.Obey(move, starting, broken)
	show(x, "resource move web n1")

	x = clitest.NewFixture(t, clitest.Office())
	x.Obey(move)
	show(x, "resource move web n1 --timeout 100ms")

	x = clitest.NewFixture(t, clitest.Office())
	x.Obey(move, starting, running)
	show(x, "--json resource move web n1")

	x = clitest.NewFixture(t, clitest.Office())
	x.Obey(func(*api.Status, api.Request) api.RequestResult {
		return api.RequestResult{Text: "done" + clitest.StoredHere, Bare: true, Caveat: clitest.StoredHere, Index: 300, Alone: true}
	})
	show(x, "resource stop web --no-wait")

	x = clitest.NewFixture(t, clitest.Office())
	x.Obey(func(_ *api.Status, req api.Request) api.RequestResult {
		return api.RequestResult{Text: "done", Bare: true, Index: 300, Node: req.Node + map[bool]string{true: "n2"}[req.Verb == api.RequestBan]}
	})
	for _, command := range []string{"resource ban web", "resource clear web n2", "node standby", "resource restart db", "node maintenance --all"} {
		show(x, command+" --no-wait")
	}

	clitest.Golden(t, "wait", b.String())
}

// The coordinator's prediction is what --dry-run, --no-wait and the confirmation show.
func TestPredictions(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	x.AddFenceDevices()
	given := x.Obey(func(*api.Status, api.Request) api.RequestResult {
		return api.RequestResult{Text: "done", Bare: true, Index: 300}
	})
	x.Daemon.DryRunFunc = func(commands []api.Command) api.RequestResult {
		switch commands[0].Verb {
		case api.RequestMove:
			return api.RequestResult{Code: api.CodeUnsatisfied, Text: "web cannot be moved: n1 is in standby"}
		case api.RequestOnline:
			return api.RequestResult{}
		}
		return api.RequestResult{Changes: []api.Transition{
			{Group: "db", What: api.TransitionStop, From: "n1", Text: "db will stop on n1: n2 is in standby"},
			{Group: "web", What: api.TransitionStop, From: "n2", Text: "web will stop on n2: it depends on db"},
		}}
	}
	text := x.Show(t, "node standby n1 --dry-run", "--json resource stop db --dry-run", "node online n2 --dry-run",
		"resource move web n1 --dry-run", "node fence n2 --dry-run", "node standby n1", "resource ban db", "node fence n2")
	if len(*given) > 0 {
		t.Errorf("requests were given: %+v", *given)
	}
	clitest.Golden(t, "dry-run", text+x.Show(t, "node standby n1 --yes --no-wait"))
}

// The operator's answer covers the data that existed when the question was asked.
func TestForcedMoveIsNotSentAfterTheGroupHasRun(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	given := x.Obey(func(*api.Status, api.Request) api.RequestResult { return api.RequestResult{Text: "done", Index: 300} })
	x.Daemon.DryRunFunc = func([]api.Command) api.RequestResult {
		later := clitest.Office()
		clitest.Group(&later, "web").Grant += 2
		x.Daemon.Set(later)
		return api.RequestResult{Changes: []api.Transition{{Group: "web", What: api.TransitionMove, To: "n1", Loses: "some writes"}}}
	}
	x.Typed = "yes\n"
	text := x.Show(t, "resource move web n1 --force --no-wait")
	if len(*given) > 0 || !strings.Contains(text, "after the question was asked") {
		t.Errorf("requests: %+v; output:\n%s", *given, text)
	}
}

// An interrupt ends the wait, and says that the command is not undone.
func TestWaitInterrupted(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	x.Obey(func(s *api.Status, _ api.Request) api.RequestResult {
		clitest.SetGroupState(clitest.Group(s, "web"), "stopping", "")
		return api.RequestResult{Index: 300}
	})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	steps := &clitest.WatchedBuffer{Want: "waiting: web is stopping", Seen: make(chan struct{})}
	go func() {
		<-steps.Seen
		cancel()
	}()
	env := &cli.Env{Out: new(bytes.Buffer), Err: steps, Now: time.Now, Zone: time.UTC}
	code := root.Run(ctx, env, []string{"--socket", x.Socket, "resource", "stop", "web"})
	if code != 1 || !strings.Contains(steps.String(), "the command remains in effect") {
		t.Errorf("exit code %d:\n%s", code, steps)
	}
}

// The cluster waits for a hook, so a command in it must not wait for the cluster.
func TestHooksDoNotWait(t *testing.T) {
	t.Setenv("HAVEN_HOOK", "start")
	x := clitest.NewFixture(t, clitest.Office())
	x.Obey(func(*api.Status, api.Request) api.RequestResult {
		return api.RequestResult{Text: "done", Bare: true, Index: 300}
	})
	if text, code := x.Haven(t, "node", "standby"); code != 0 || text != "standby n1: accepted\n" {
		t.Errorf("%d %q", code, text)
	}
}

// A planned move takes 15 ms; the command may add little to that. The bound is
// wide: it catches a polling interval, not a busy machine.
func TestWaitIsPrompt(t *testing.T) {
	fastest := time.Hour
	for range 5 {
		x := clitest.NewFixture(t, clitest.Office())
		x.Obey(func(s *api.Status, _ api.Request) api.RequestResult {
			clitest.SetGroupState(clitest.Group(s, "web"), "stopping", "n2")
			return api.RequestResult{Index: 300, Node: "n1"}
		}, func(s *api.Status) { clitest.SetGroupState(clitest.Group(s, "web"), "running", "n1") })
		began := time.Now()
		if text, code := x.Haven(t, "resource", "move", "web", "n1"); code != 0 {
			t.Fatal(code, text)
		}
		fastest = min(fastest, time.Since(began))
	}
	t.Logf("fastest of five: %v", fastest)
	if fastest > 250*time.Millisecond {
		t.Errorf("a move that takes no time took %v", fastest)
	}
}

// A wait succeeds only if the service stays up for a moment after its start.
func TestWaitUntilItHolds(t *testing.T) {
	request := func(s *api.Status, _ api.Request) api.RequestResult {
		clitest.SetGroupState(clitest.Group(s, "web"), "stopping", "n2")
		clitest.Group(s, "web").Moved = "n1"
		return api.RequestResult{Index: 300, Node: "n1"}
	}
	running := func(s *api.Status) {
		clitest.SetGroupState(clitest.Group(s, "web"), "running", "n1")
		clitest.Group(s, "web").Grant, clitest.Group(s, "web").HasServices = 302, true
	}
	x := clitest.NewFixture(t, clitest.Office())
	x.Obey(request, running)
	if text, code := x.Haven(t, "resource", "move", "web", "n1"); code != 0 || !strings.HasSuffix(text, "web is running on n1; downtime 155ms\n") {
		t.Errorf("%d %s", code, text)
	}
	x = clitest.NewFixture(t, clitest.Office())
	x.Obey(request, running, func(s *api.Status) {
		g := clitest.Group(s, "web")
		clitest.SetGroupState(g, "running", "n2")
		g.Moved, g.Grant = "", 306
		g.Why = []api.Reason{
			{Node: "n2", Code: "owner", Text: "it runs here"},
			clitest.WithCommand(api.Reason{Node: "n1", Code: "failed",
				Text: "nginx failed 3 times on n1, limit 3: its process has ended"}, "haven resource cleanup web"),
		}
	})
	if text, code := x.Haven(t, "resource", "move", "web", "n1"); code != 113 ||
		!strings.Contains(text, "haven: failed to move web to n1: nginx failed 3 times on n1, limit 3: its process has ended\n") {
		t.Errorf("%d %s", code, text)
	}
}

func TestErrorsOfTheDaemon(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	x.Daemon.RequestFunc = func(context.Context, api.Request) (api.RequestResult, error) {
		return api.RequestResult{}, errors.New("give the order: the daemon is leaving")
	}
	if text, code := x.Haven(t, "node", "standby"); code != 1 || text != "haven: give the order: the daemon is leaving\n" {
		t.Errorf("%d %q", code, text)
	}
	x.Daemon.RequestFunc = func(ctx context.Context, _ api.Request) (api.RequestResult, error) {
		<-ctx.Done()
		return api.RequestResult{}, ctx.Err()
	}
	if text, code := x.Haven(t, "resource", "stop", "web", "--timeout", "50ms"); code != 124 ||
		text != "haven: no answer to \"stop web\" within 50ms; the command may still take effect: check haven history\n" {
		t.Errorf("%d %q", code, text)
	}
	none := &clitest.Fixture{}
	for _, args := range []string{
		"status", "resource stop web", "node list", "link", "history", "history -f", "status -w",
		"configure show", "configure diff", "agent list", "agent info x", "agent test x stop", "ipvs status",
		"ipvs drain 10.0.0.21",
	} {
		if text, code := none.Haven(t, strings.Fields(args)...); code != 102 ||
			text != "haven: cannot connect to havend at /run/haven/haven.sock: is it running? See systemctl status havend; journalctl -u havend -n 20\n" {
			t.Errorf("haven %s without a daemon: %d %q", args, code, text)
		}
	}
}

// Groups read from haresources are named by addresses, slashes and all.
func TestGroupNames(t *testing.T) {
	s := clitest.Office()
	s.Groups[0].Name = "192.168.0.3/24/eth0"
	s.Groups[0].Resources[1].Name = "a/b"
	for _, c := range []struct {
		word, group, resource string
		code                  int
	}{
		{"192.168.0.3/24/eth0", "192.168.0.3/24/eth0", "", 0},
		{"192.168.0.3/24/eth0/a/b", "192.168.0.3/24/eth0", "a/b", 0},
		{"db/mysql", "db", "mysql", 0},
		{"192.168.0.3", "", "", 105},
		{"db/", "", "", 105},
		{"a/b", "192.168.0.3/24/eth0", "a/b", 0},
	} {
		g, resource, err := cli.FindGroup(s, c.word)
		code := 0
		if e, ok := errors.AsType[*control.Error](err); ok {
			code = int(e.Code)
		}
		if g.Name != c.group || resource != c.resource || code != c.code {
			t.Errorf("findGroup(%q) = %q, %q, %v", c.word, g.Name, resource, err)
		}
	}
}

// A command says which override it has set or cleared.
func TestOverridesAreShown(t *testing.T) {
	for typed, want := range map[string]string{
		"resource ban web n1":           "web is banned from n1; undo: haven resource clear web n1\n",
		"resource move web n2 PT5M":     "web now prefers n2 for 5m",
		"resource clear web":            "cleared the move of web to n2\ncleared the ban of web from n1\n",
		"resource clear web n1":         "cleared the ban of web from n1\n",
		"resource cleanup web/nginx n1": "reset the fail counts of web/nginx on n1\n",
		"node standby n2 reboot":        "n2 stays in standby until it reboots\n",
	} {
		s := clitest.Office()
		clitest.Group(&s, "web").Moved = "n2"
		clitest.Group(&s, "web").Bans = []api.Ban{{Node: "n1"}}
		x := clitest.NewFixture(t, s)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		x.Obey(func(*api.Status, api.Request) api.RequestResult { return api.RequestResult{Index: 300} })
		steps := &clitest.WatchedBuffer{Want: want, Seen: make(chan struct{})}
		go func() {
			select {
			case <-steps.Seen:
				cancel()
			case <-ctx.Done():
			}
		}()
		env := &cli.Env{Out: new(bytes.Buffer), Err: steps, Now: time.Now, Zone: time.UTC}
		root.Run(ctx, env, append([]string{"--socket", x.Socket}, strings.Fields(typed)...))
		cancel()
		if !strings.HasPrefix(steps.String(), want) {
			t.Errorf("%s prints %q, want %q", typed, steps, want)
		}
	}
}

var testRisk = problem.Declare("test-risk", problem.Kind{Meaning: "A rehearsal has failed.", EndangersFailover: true})

// A move warns of what its target has found out, and goes ahead.
func TestMoveWarnsOfRisks(t *testing.T) {
	for args, warns := range map[string]bool{
		"web n2 --no-wait": true, "web --no-wait": true, "web n2 --dry-run": true, "db n2 --no-wait": false,
	} {
		s := clitest.Office()
		s.Nodes[1].Problems = []problem.Problem{{
			Code: testRisk, Group: "web", Node: "n2", Level: problem.Warn, Headline: "nginx failed in a rehearsal on n2",
		}}
		x := clitest.NewFixture(t, s)
		x.Daemon.RequestFunc = func(context.Context, api.Request) (api.RequestResult, error) {
			return api.RequestResult{Node: "n2"}, nil
		}
		x.Daemon.DryRunFunc = func([]api.Command) api.RequestResult {
			return api.RequestResult{Changes: []api.Transition{{Group: "web", What: api.TransitionMove, From: "n1", To: "n2"}}}
		}
		text, code := x.Haven(t, strings.Fields("resource move "+args)...)
		if code != 0 || strings.Contains(text, "warning: web may not work on n2: nginx failed in a rehearsal") != warns {
			t.Errorf("%s: exit code %d, text %q", args, code, text)
		}
	}
}
