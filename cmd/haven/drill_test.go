package main

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cmd/haven/internal/clitest"
	"haven/cmd/haven/internal/drill"
	"haven/config"
	"haven/control"
)

// moved fakes a cluster that carries out a temporary move. Group web goes through steps;
// each step lasts until a client has read the status.
func moved(t *testing.T, x *clitest.Fixture, l clitest.Service, steps ...func(*api.GroupStatus)) *[]api.Request {
	var requests []api.Request
	at := l.Addr().String()
	x.Daemon.RequestFunc = func(_ context.Context, req api.Request) (api.RequestResult, error) {
		requests = append(requests, req)
		if req.Verb != api.RequestMove {
			return api.RequestResult{Text: "done", Bare: true}, nil
		}
		go func() {
			for i, step := range steps {
				s := clitest.Office()
				g := clitest.Group(&s, "web")
				step(g)
				g.Grant += uint64(i + 1)
				if g.State != "running" {
					l.Close()
					time.Sleep(3 * drill.Interval) // long enough to be measured as an outage
				} else {
					l = clitest.StartService(t, at)
				}
				for len(x.Daemon.Read()) > 0 {
					<-x.Daemon.Read()
				}
				x.Daemon.Set(s)
				<-x.Daemon.Read()
				for range 2 * time.Second / drill.Interval {
					if g.State == "running" && i < len(steps)-1 {
						<-l.Asked // until clients have been served for a while
					}
				}
			}
		}()
		return api.RequestResult{Text: "web moves to n1", Node: "n1", Index: 299}, nil
	}
	return &requests
}

// is returns a step that puts the group in a state on a node.
func is(state, node string) func(*api.GroupStatus) {
	return func(g *api.GroupStatus) { clitest.SetGroupState(g, state, node) }
}

// TestDrill: the drill measures an outage while the port is closed. The cluster itself
// moves the group back.
func TestDrill(t *testing.T) {
	l := clitest.StartService(t, "127.0.0.1:0")
	at := l.Addr().String()
	x := clitest.DrillFixture(t)
	requests := moved(t, x, l, is("starting", "n1"), is("running", "n1"), is("starting", "n2"), is("running", "n2"))
	text, code := x.Haven(t, "drill", "web", "--at", at, "--stay", "1s")
	text = regexp.MustCompile(`\d+(\.\d+)?m?s downtime \(\d+ of \d+`).
		ReplaceAllString(strings.ReplaceAll(text, at, "10.0.0.100:80"), "310ms downtime (3 of 20")
	text = regexp.MustCompile(`\+\d+\.\ds *`).ReplaceAllString(text, "+0.0s   ")
	clitest.Golden(t, "drill", "$ haven drill web --at 10.0.0.100:80\n"+text)
	verbs := []api.Verb{}
	for _, o := range *requests {
		verbs = append(verbs, o.Verb)
	}
	if code != 0 || !slices.Equal(verbs, []api.Verb{api.RequestMove, api.RequestClear}) || (*requests)[0].For != time.Second {
		t.Errorf("exit code %d after %+v", code, *requests)
	}
}

func TestDrillJSON(t *testing.T) {
	l := clitest.StartService(t, "127.0.0.1:0")
	at := l.Addr().String()
	x := clitest.DrillFixture(t)
	moved(t, x, l, is("starting", "n1"), is("running", "n1"), is("starting", "n2"), is("running", "n2"))
	text := strings.ReplaceAll(x.Show(t, "--json drill web --stay 1s --at "+at), at, "10.0.0.100:80")
	text = regexp.MustCompile(`"reason":"[^"]+"`).ReplaceAllString(text, `"reason":"connection refused"`)
	clitest.Golden(t, "drill-json", regexp.MustCompile(`"(after|duration|failed|probes)":[1-9]\d*`).ReplaceAllString(text, `"$1":1`))
}

// TestDrillProbes: a drill says when its probes may bypass the network.
func TestDrillProbes(t *testing.T) {
	at := " --at " + clitest.StartService(t, "127.0.0.1:0").Addr().String()
	third := clitest.Office().Nodes[2].Name // here a node that cannot own the group
	for _, c := range []struct {
		node, args string
		code       int
		want       string
	}{
		{"n1", at, 0, "use --command 'ssh"},
		{"n1", "--json" + at, 0, `"from":"n1","can_own":true,"note":"n1 can run web`},
		{third, at, 0, "from " + third + "\ndry run: nothing was changed"},
		{third, "--json" + at, 0, `"can_own":false,"max_outage"`},
		{"n2", "--command true", 0, "the command must probe from another host"},
	} {
		x, s := clitest.DrillFixture(t), clitest.Office()
		s.Node, s.Nodes[2].Witness = c.node, false
		x.Daemon.Set(s)
		if text, code := x.Haven(t, strings.Fields("drill web --dry-run "+c.args)...); code != c.code || !strings.Contains(text, c.want) {
			t.Errorf("%s on %s: exit code %d:\n%s", c.args, c.node, code, text)
		}
	}
}

// TestDrillFindsWhatIsMissing: the drill reports a group that cannot start on another node.
func TestDrillFindsWhatIsMissing(t *testing.T) {
	l := clitest.StartService(t, "127.0.0.1:0")
	x := clitest.DrillFixture(t)
	moved(t, x, l, is("starting", "n1"), func(g *api.GroupStatus) {
		clitest.SetGroupState(g, "running", "n2")
		g.Failures = []api.Failure{{Resource: "nginx", Node: "n1", Action: api.Start, Reason: "not installed"}}
	})
	text, code := x.Haven(t, "drill", "web", "--at", l.Addr().String(), "--stay", "1s")
	if code != int(api.CodeUnsatisfied) ||
		!strings.Contains(text, "web failed to start elsewhere, and is back on n2: start of nginx failed on n1: not installed; ") {
		t.Errorf("exit code %d:\n%s", code, text)
	}
}

// TestDrillIsRefused: an unsafe drill is refused, even with --force, and sends no request except
// what-if. A dry run gives the same answer.
func TestDrillIsRefused(t *testing.T) {
	at := clitest.StartService(t, "127.0.0.1:0").Addr().String()
	for _, c := range []struct {
		name, how string
		change    func(*api.Status)
		code      int
		want      string
	}{
		{"all is well", "move", func(*api.Status) {}, 0, "dry run: nothing was changed"},
		{"a node is missing", "move", func(s *api.Status) { s.Nodes[2].State = "offline" }, 107, "the cluster is not healthy"},
		{"a ban", "move", func(s *api.Status) { clitest.Group(s, "web").Bans = []api.Ban{{Node: "n1"}} },
			107, "group web was banned from n1 (undo: haven resource clear web n1)"},
		{"a move", "move", func(s *api.Status) { clitest.Group(s, "web").Moved = "n2" }, 107, "group web was moved to n2 (undo: haven resource clear web)"},
		{"a move of another group", "move", func(s *api.Status) { clitest.Group(s, "db").Moved = "n1" }, 0, "dry run: nothing was changed"},
		{"another drill", "move", func(s *api.Status) { clitest.Group(s, "db").Moved, clitest.Group(s, "db").Home = "n2", "n1" },
			107, "db has been moved temporarily"},
		{"the only whole copy", "move", func(s *api.Status) { clitest.Group(s, "web").Pinned = "n1 is being brought up to date" }, 107, "must stay on n2"},
		{"no other node can run it", "move", func(s *api.Status) { clitest.Group(s, "web").Why[1].Code = "lacks" }, 107, "no other node"},
		{"no fence device", "power", func(*api.Status) {}, 107, "no fence device"},
		{"an unknown way", "flood", func(*api.Status) {}, 64, "move or power"},
	} {
		x := clitest.DrillFixture(t)
		s := clitest.Office()
		c.change(&s)
		x.Daemon.Set(s)
		x.Daemon.RequestFunc = func(_ context.Context, req api.Request) (api.RequestResult, error) {
			if req.Verb != api.RequestWhatIf {
				t.Errorf("%s: unexpected order %+v", c.name, req)
			}
			return api.RequestResult{}, nil
		}
		flags := []string{"--dry-run"}
		if c.code != 0 {
			flags = append(flags, "--force")
		}
		for _, flag := range flags {
			if text, code := x.Haven(t, "drill", "web", flag, "--how", c.how, "--at", at); code != c.code || !strings.Contains(text, c.want) {
				t.Errorf("%s, %s: exit code %d:\n%s", c.name, flag, code, text)
			}
		}
	}
}

// TestDrillTimesOut: after a timeout the command reports that the cluster will move the
// group back.
func TestDrillTimesOut(t *testing.T) {
	x := clitest.DrillFixture(t)
	x.Daemon.RequestFunc = func(context.Context, api.Request) (api.RequestResult, error) { return api.RequestResult{}, nil }
	text, code := x.Haven(t, "drill", "web", "--at", clitest.StartService(t, "127.0.0.1:0").Addr().String(), "--stay", "1s", "--timeout", "1100ms")
	if code != int(api.CodeTimeout) || !strings.Contains(text, "timed out after 1.1s while waiting until web is running again; web will fail back") {
		t.Errorf("exit code %d:\n%s", code, text)
	}
}

// TestDrillPower: a power drill is refused if the node would stay off, or if one of its
// groups could run nowhere.
func TestDrillPower(t *testing.T) {
	at := clitest.StartService(t, "127.0.0.1:0").Addr().String()
	x := clitest.DrillFixture(t)
	was := x.Daemon.ConfigurationFunc
	action := config.FenceReboot
	x.Daemon.ConfigurationFunc = func(ctx context.Context) (control.Configuration, error) {
		c, err := was(ctx)
		c.Active.Fencing = []config.FenceDevice{{Name: "ipmi2", Agent: "fence_ipmilan", Targets: []string{"n2"}, Action: action, Timeout: time.Minute}}
		return c, err
	}
	s := clitest.Office()
	s.Devices = []api.DeviceStatus{{Name: "ipmi2", State: "ok"}}
	x.Daemon.Set(s)
	var fate []api.Transition
	x.Daemon.RequestFunc = func(context.Context, api.Request) (api.RequestResult, error) {
		return api.RequestResult{Changes: fate}, nil
	}
	dry := func(code int, want string) {
		t.Helper()
		if text, got := x.Haven(t, "drill", "web", "-n", "--how", "power", "--at", at); got != code || !strings.Contains(text, want) {
			t.Errorf("exit code %d, want %d and %q:\n%s", got, code, want, text)
		}
	}
	dry(0, "n2 will be fenced and rebooted")
	if text, code := x.Haven(t, "drill", "web", "--how", "power", "--at", at); code != int(api.CodeUnsafe) || !strings.Contains(text, "--yes") {
		t.Errorf("without confirmation: exit code %d:\n%s", code, text)
	}
	action = "off"
	dry(107, "n2 would stay off")
	action = config.FenceReboot
	fate = []api.Transition{{Group: "db", What: "stop", From: "n2", Text: "db would be DOWN: banned"}}
	dry(107, "db would be DOWN")
}
