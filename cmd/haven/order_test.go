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
	"haven/control"
)

// obey lets the daemon carry out orders as a cluster would.
func (x *fixture) obey(effect func(s *api.Status, o api.Order) api.OrderResult, later ...func(s *api.Status)) *[]api.Order {
	var got []api.Order
	x.daemon.OrderFunc = func(_ context.Context, o api.Order) (api.OrderResult, error) {
		got = append(got, o)
		s := office()
		s.Index = 300
		r := effect(&s, o)
		x.daemon.Set(s)
		go func() {
			for _, f := range later {
				<-x.daemon.Asked()
				s := office()
				s.Index = 301
				f(&s)
				x.daemon.Set(s)
			}
		}()
		return r, nil
	}
	for len(x.daemon.Asked()) > 0 {
		<-x.daemon.Asked()
	}
	return &got
}

// Every verb sends the matching order and prints the cluster's answer.
func TestOrders(t *testing.T) {
	for _, c := range []struct {
		args string
		want []api.Order
	}{
		{"resource start web", []api.Order{{Verb: api.OrderStart, Group: "web"}}},
		{"resource stop web db", []api.Order{{Verb: api.OrderStop, Group: "web"}, {Verb: api.OrderStop, Group: "db"}}},
		{"resource restart db", []api.Order{{Verb: api.OrderRestart, Group: "db"}}},
		{"resource move web", []api.Order{{Verb: api.OrderMove, Group: "web"}}},
		{"resource move web n1", []api.Order{{Verb: api.OrderMove, Group: "web", Node: "n1"}}},
		{"resource migrate web n1", []api.Order{{Verb: api.OrderMove, Group: "web", Node: "n1"}}},
		{"resource ban web", []api.Order{{Verb: api.OrderBan, Group: "web"}}},
		{"resource ban web n2", []api.Order{{Verb: api.OrderBan, Group: "web", Node: "n2"}}},
		{"resource clear web", []api.Order{{Verb: api.OrderClear, Group: "web"}}},
		{"resource unmove web n2", []api.Order{{Verb: api.OrderClear, Group: "web", Node: "n2"}}},
		{"resource unmigrate web", []api.Order{{Verb: api.OrderClear, Group: "web"}}},
		{"resource unban web", []api.Order{{Verb: api.OrderClear, Group: "web"}}},
		{"resource cleanup db", []api.Order{{Verb: api.OrderCleanup, Group: "db"}}},
		{"resource cleanup db/mysql", []api.Order{{Verb: api.OrderCleanup, Group: "db", Resource: "mysql"}}},
		{"node standby", []api.Order{{Verb: api.OrderStandby, Node: "n1"}}},
		{"node standby n2", []api.Order{{Verb: api.OrderStandby, Node: "n2"}}},
		{"node online n1 n2", []api.Order{{Verb: api.OrderOnline, Node: "n1"}, {Verb: api.OrderOnline, Node: "n2"}}},
		{"resource maintenance web", []api.Order{{Verb: api.OrderMaintenance, Group: "web"}}},
		{"resource maintenance web on", []api.Order{{Verb: api.OrderMaintenance, Group: "web"}}},
		{"resource maintenance web off", []api.Order{{Verb: api.OrderReady, Group: "web"}}},
		{"resource unmanage web db", []api.Order{{Verb: api.OrderUnmanage, Group: "web"}, {Verb: api.OrderUnmanage, Group: "db"}}},
		{"resource manage web", []api.Order{{Verb: api.OrderManage, Group: "web"}}},
		{"node maintenance", []api.Order{{Verb: api.OrderMaintenance, Node: "n1"}}},
		{"node maintenance n2 w1", []api.Order{{Verb: api.OrderMaintenance, Node: "n2"}, {Verb: api.OrderMaintenance, Node: "w1"}}},
		{"node maintenance --all", []api.Order{{Verb: api.OrderMaintenance}}},
		{"node ready n2", []api.Order{{Verb: api.OrderReady, Node: "n2"}}},
		{"node ready --all", []api.Order{{Verb: api.OrderReady}}},
		{"node fence n2 --force", []api.Order{{Verb: api.OrderFence, Node: "n2"}}},
		{"node confirm-fenced w1 --force", []api.Order{{Verb: api.OrderConfirm, Node: "w1"}}},
		{"node clearstate w1 -F", []api.Order{{Verb: api.OrderConfirm, Node: "w1"}}},
		{"node forget w1 --force", []api.Order{{Verb: api.OrderForget, Node: "w1"}}},
		{"node delete w1 --force", []api.Order{{Verb: api.OrderForget, Node: "w1"}}},
		{"ipvs drain 10.0.0.21", []api.Order{{Verb: api.OrderDrain, Server: "10.0.0.21"}}},
		{"ipvs disable [fd00:0::21]:80 10.0.0.22:80 --director www",
			[]api.Order{{Verb: api.OrderDisable, Server: "[fd00::21]:80", Director: "www"},
				{Verb: api.OrderDisable, Server: "10.0.0.22:80", Director: "www"}}},
		{"ipvs enable 10.0.0.21:80", []api.Order{{Verb: api.OrderEnable, Server: "10.0.0.21:80"}}},
	} {
		t.Run(c.args, func(t *testing.T) {
			s := office()
			s.Nodes[2].State = "offline"
			group(&s, "web").Moved, group(&s, "web").Bans = "n2", []api.Ban{{Node: "n2"}}
			x := newFixture(t, s)
			x.devices()
			got := x.obey(func(_ *api.Status, o api.Order) api.OrderResult {
				return api.OrderResult{Text: fmt.Sprintf("%s it is", o.Verb)}
			})
			text, code := x.haven(t, strings.Fields(c.args)...)
			if want := strings.Repeat(fmt.Sprintf("%s it is\n", c.want[0].Verb), len(c.want)); code != 0 || text != want {
				t.Errorf("exit code %d, text %q, want %q", code, text, want)
			}
			for i := range *got {
				if o := &(*got)[i]; o.ID == "" || o.By == "" {
					t.Errorf("order %+v has no ID or no user", o)
				} else {
					o.ID, o.By = "", ""
				}
			}
			if fmt.Sprint(*got) != fmt.Sprint(c.want) {
				t.Errorf("orders %+v, want %+v", *got, c.want)
			}
		})
	}
}

// The exit code of an order is the cluster's answer.
func TestExitCodes(t *testing.T) {
	for _, code := range []int{1, 64, 105, 106, 113, 114, 124} {
		for _, wait := range []string{"", " --wait"} {
			x := newFixture(t, office())
			x.obey(func(*api.Status, api.Order) api.OrderResult {
				return api.OrderResult{Code: api.Code(code), Text: "it is refused"}
			})
			var out, err bytes.Buffer
			got := x.run(t, &out, &err, strings.Fields("resource stop web"+wait)...)
			if got != code || out.Len() > 0 || err.String() != "haven: it is refused\n" {
				t.Errorf("%d%s: exit code %d, %q on stdout, %q on stderr", code, wait, got, &out, &err)
			}
			text, got := x.haven(t, strings.Fields("--json resource stop web"+wait)...)
			if want := fmt.Sprintf("{\"code\":%d,\"text\":\"it is refused\"}\n", code); got != code || text != want {
				t.Errorf("--json: exit code %d, %q, want %q", got, text, want)
			}
		}
	}
}

func TestTheFirstFailureIsTheExitCode(t *testing.T) {
	x := newFixture(t, office())
	x.obey(func(_ *api.Status, o api.Order) api.OrderResult {
		return map[string]api.OrderResult{"web": {Code: 106, Text: "no quorum"}, "db": {Code: 114, Text: "no coordinator"}}[o.Group]
	})
	if text, code := x.haven(t, "resource", "stop", "web", "db"); code != 106 || text != "haven: no quorum\nhaven: no coordinator\n" {
		t.Errorf("%d %q", code, text)
	}
}

func TestUsage(t *testing.T) {
	x := newFixture(t, office())
	var b strings.Builder
	for _, args := range []string{
		"", "frobnicate", "stat", "resource", "resource frobnicate", "resource mvoe web", "resource frobnicate --wait web", "resource frobnicate --help",
		"help resource frobnicate", "help nonsense", "node shoot n1", "configure edit", "agent tset", "key rotate", "completion powershell",
		"resource move", "resource move web n1 n2", "resource move web nosuch", "resource move nosuch", "resource move web/nginx", "resource move nginx",
		"resource cleanup web/nosuch", "resource stop web --timeout 0s", "resource stop web --tiemout 1s", "node standby n9", "node list n9",
		"status now", "list", "link n2", "history a b", "history nosuch",
		"history -n -1", "agent test IPaddr2", "agent test IPaddr2 restart",
		"configure verify a b", "configure verify --heartbeat /etc/ha.d file", "configure verify --split-brain accepted",
		"resource maintenance", "resource maintenance web maybe", "resource maintenance web/nginx",
		"node maintenance --all n1", "node ready n9", "node fence", "node fence n1 n2", "node fence n9",
		"node confirm-fenced n9", "node forget", "configure apply", "configure apply --timeout 0s x",
		"resource stop web --wait=abc", "resource stop web --timeout soon", "history -n many",
		"join", "join 10.0.0.11 TOKEN", "init 10.0.0.100 10.0.0.101", "drill", "what-if n1",
		"ipvs", "ipvs drian 10.0.0.21", "ipvs drain", "ipvs drain web1", "ipvs drain 10.0.0.21:0",
		"ipvs enable fe80::1%eth0", "ipvs disable 10.0.0.21 --timeout 0s", "ipvs status a b", "ipvs status www",
	} {
		text, code := x.haven(t, strings.Fields(args)...)
		if code != 64 && code != 105 {
			t.Errorf("haven %s: exit code %d", args, code)
		}
		if !strings.HasPrefix(text, "haven: ") {
			t.Errorf("haven %s: %q", args, text)
		}
		fmt.Fprintf(&b, "$ haven %s\n%s[exit code %d]\n", args, text, code)
	}
	golden(t, "usage", b.String())
}

// A command with a missing or wrong noun either works or suggests the right command.
func TestNaturalGuesses(t *testing.T) {
	x := newFixture(t, office())
	got := x.obey(func(*api.Status, api.Order) api.OrderResult {
		return api.OrderResult{Text: "done", Bare: true, Index: 300}
	})
	for command, want := range map[string]api.Order{
		"move web n1": {Verb: api.OrderMove, Group: "web", Node: "n1"},
		"migrate web": {Verb: api.OrderMove, Group: "web"},
		"stop web":    {Verb: api.OrderStop, Group: "web"},
		"standby n2":  {Verb: api.OrderStandby, Node: "n2"},
	} {
		text, code := x.haven(t, strings.Fields(command)...)
		if n := len(*got); code != 0 || n == 0 || (*got)[n-1].Verb != want.Verb || (*got)[n-1].Group != want.Group || (*got)[n-1].Node != want.Node {
			t.Errorf("haven %s: %d %s: %+v", command, code, text, *got)
		}
	}
	whole, _ := x.haven(t, "status")
	for _, command := range []string{"resource status", "resource list", "resource show"} {
		if text, code := x.haven(t, strings.Fields(command)...); code != 0 || text != whole {
			t.Errorf("haven %s: %d\n%s", command, code, text)
		}
	}
	s := office()
	s.Nodes[1].State = "offline"
	failedEverywhere(group(&s, "web"))
	golden(t, "guesses", newFixture(t, s).show(t, "status db", "status web", "status -s db", "resource status web db", "node status n1",
		"status n1", "status nosuch", "maintenance web", "resource standby n1", "node stop web", "move n1 web", "diff"))
}

func TestHelp(t *testing.T) {
	x := newFixture(t, office())
	for _, args := range []string{"--help", "help", "resource --help", "help resource", "resource move --help", "help resource move", "status -h"} {
		if text, code := x.haven(t, strings.Fields(args)...); code != 0 || !strings.Contains(text, "Usage:") {
			t.Errorf("haven %s: exit code %d:\n%s", args, code, text)
		}
	}
}

func TestWait(t *testing.T) {
	move := func(s *api.Status, o api.Order) api.OrderResult {
		setGroupState(group(s, "web"), "stopping", "n2")
		group(s, "web").Moved = "n1"
		return api.OrderResult{Text: "group web is to run on n1", Index: 300, Node: "n1"}
	}
	starting := func(s *api.Status) { setGroupState(group(s, "web"), "starting", "n1"); group(s, "web").Moved = "n1" }
	running := func(s *api.Status) { setGroupState(group(s, "web"), "running", "n1"); group(s, "web").Moved = "n1" }
	broken := func(s *api.Status) {
		starting(s)
		group(s, "web").Why = []api.Reason{reasonOn("n1", "failed", "start of nginx failed", "exit code 1")}
	}
	var b strings.Builder
	show := func(x *fixture, command string) { b.WriteString(x.show(t, command)) }

	x := newFixture(t, office())
	x.obey(move, starting, running)
	show(x, "resource move web n1 --wait")

	x = newFixture(t, office())
	x.obey(move, starting, broken)
	show(x, "resource move web n1 --wait")

	x = newFixture(t, office())
	x.obey(move)
	show(x, "resource move web n1 --wait --timeout 100ms")

	x = newFixture(t, office())
	x.obey(move, starting, running)
	show(x, "--json resource move web n1 --wait")

	x = newFixture(t, office())
	x.obey(func(*api.Status, api.Order) api.OrderResult {
		return api.OrderResult{Text: "done" + storedHere, Bare: true, Caveat: storedHere, Index: 300, Alone: true}
	})
	show(x, "resource stop web")

	x = newFixture(t, office())
	x.obey(func(_ *api.Status, o api.Order) api.OrderResult {
		return api.OrderResult{Text: "done", Bare: true, Index: 300, Node: o.Node + map[bool]string{true: "n2"}[o.Verb == api.OrderBan]}
	})
	for _, command := range []string{"resource ban web", "resource clear web n2", "node standby", "resource restart db", "node maintenance --all"} {
		show(x, command)
	}

	// An order that takes a service down prints a warning.
	s := office()
	s.Nodes[1].State = "offline"
	group(&s, "db").Why[1] = api.Reason{Node: "n2", Code: "silent", Text: "n2 has been silent for deadtime"}
	x = newFixture(t, s)
	x.daemon.OrderFunc = func(_ context.Context, o api.Order) (api.OrderResult, error) {
		return api.OrderResult{Text: "done", Bare: true, Index: 214, Node: map[api.Verb]string{api.OrderBan: "n1"}[o.Verb]}, nil
	}
	for _, command := range []string{
		"node standby n1", "node standby n1 --yes", "resource ban db", "--json resource ban db --force", "resource ban db n2", "resource clear web",
	} {
		show(x, command)
	}

	// So does an order that leaves the group only nodes where a check fails.
	group(&s, "db").Why[1] = api.Reason{Node: "n2", Code: "needs", Text: "check mysqld fails on n2"}
	x.daemon.Set(s)
	show(x, "node standby n1")

	golden(t, "wait", b.String())
}

// A planned move takes 15 ms; the command may add little to that. The bound is
// wide: it catches a polling interval, not a busy machine.
func TestWaitIsPrompt(t *testing.T) {
	fastest := time.Hour
	for range 5 {
		x := newFixture(t, office())
		x.obey(func(s *api.Status, _ api.Order) api.OrderResult {
			setGroupState(group(s, "web"), "stopping", "n2")
			return api.OrderResult{Index: 300, Node: "n1"}
		}, func(s *api.Status) { setGroupState(group(s, "web"), "running", "n1") })
		began := time.Now()
		if text, code := x.haven(t, "resource", "move", "web", "n1", "--wait"); code != 0 {
			t.Fatal(code, text)
		}
		fastest = min(fastest, time.Since(began))
	}
	t.Logf("fastest of five: %v", fastest)
	if fastest > 250*time.Millisecond {
		t.Errorf("a move that takes no time took %v", fastest)
	}
}

// --wait succeeds only if the service stays up for a moment after its start.
func TestWaitUntilItHolds(t *testing.T) {
	order := func(s *api.Status, _ api.Order) api.OrderResult {
		setGroupState(group(s, "web"), "stopping", "n2")
		group(s, "web").Moved = "n1"
		return api.OrderResult{Index: 300, Node: "n1"}
	}
	running := func(s *api.Status) {
		setGroupState(group(s, "web"), "running", "n1")
		group(s, "web").Grant, group(s, "web").HasServices = 302, true
	}
	x := newFixture(t, office())
	x.obey(order, running)
	if text, code := x.haven(t, "resource", "move", "web", "n1", "--wait"); code != 0 || text != "group web runs on n1\n" {
		t.Errorf("%d %s", code, text)
	}
	x = newFixture(t, office())
	x.obey(order, running, func(s *api.Status) {
		g := group(s, "web")
		setGroupState(g, "running", "n2")
		g.Moved, g.Grant = "", 306
		g.Why = []api.Reason{
			{Node: "n2", Code: "owner", Text: "it runs here"},
			withCommand(api.Reason{Node: "n1", Code: "failed", Text: "nginx failed 3 times on n1, limit 3: its process has ended"}, "haven resource cleanup web"),
		}
	})
	if text, code := x.haven(t, "resource", "move", "web", "n1", "--wait"); code != 113 ||
		text != "haven: group web could not move to n1: nginx failed 3 times on n1, limit 3: its process has ended\n" {
		t.Errorf("%d %s", code, text)
	}
}

func TestErrorsOfTheDaemon(t *testing.T) {
	x := newFixture(t, office())
	x.daemon.OrderFunc = func(context.Context, api.Order) (api.OrderResult, error) {
		return api.OrderResult{}, errors.New("give the order: the daemon is leaving")
	}
	if text, code := x.haven(t, "node", "standby"); code != 1 || text != "haven: give the order: the daemon is leaving\n" {
		t.Errorf("%d %q", code, text)
	}
	x.daemon.OrderFunc = func(ctx context.Context, _ api.Order) (api.OrderResult, error) {
		<-ctx.Done()
		return api.OrderResult{}, ctx.Err()
	}
	if text, code := x.haven(t, "resource", "stop", "web", "--timeout", "50ms"); code != 124 ||
		text != "haven: stop web was not answered within 50ms: it may still be carried out; see haven history\n" {
		t.Errorf("%d %q", code, text)
	}
	none := &fixture{}
	for _, args := range []string{
		"status", "resource stop web", "node list", "link", "history", "events", "events -f", "status -w",
		"configure show", "configure diff", "agent list", "agent info x", "agent test x stop", "ipvs status",
		"ipvs drain 10.0.0.21",
	} {
		if text, code := none.haven(t, strings.Fields(args)...); code != 102 ||
			text != "haven: havend does not answer at /run/haven/haven.sock: is it running? systemctl status havend; journalctl -u havend -n 20\n" {
			t.Errorf("haven %s without a daemon: %d %q", args, code, text)
		}
	}
}

// Groups read from haresources are named by addresses, slashes and all.
func TestGroupNames(t *testing.T) {
	s := office()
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
		{"a/b", "", "", 105},
	} {
		g, resource, err := findGroup(s, c.word)
		code := 0
		var e *control.Error
		if errors.As(err, &e) {
			code = int(e.Code)
		}
		if g.Name != c.group || resource != c.resource || code != c.code {
			t.Errorf("findGroup(%q) = %q, %q, %v", c.word, g.Name, resource, err)
		}
	}
}
