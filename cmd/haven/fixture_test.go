package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"haven/agents/drbd"
	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
	"haven/config/haventoml"
	"haven/control"
	"haven/control/controltest"
	"haven/control/health"
	"haven/control/server"
)

var update = flag.Bool("update", false, "rewrite the golden files and the examples in docs/reference/commands.md")

// fixture is the environment of a command: a fake daemon, its journal, and a terminal.
type fixture struct {
	daemon  *controltest.Daemon
	journal *server.Journal
	socket  string // empty: no daemon runs
	typed   string // terminal input; empty: no terminal
	drbd    *drbd.Kernel
	restart func(context.Context) error
	next    error // why the next daemon would not start
	machine func(context.Context, bool) (control.Diagnosis, error)
}

func newFixture(t *testing.T, s api.Status) *fixture {
	t.Helper()
	away := 0
	for _, n := range s.Nodes {
		if n.State == "offline" || n.State == "fenced" {
			away++
		}
	}
	s.FailureTolerance = max(1-away, 0) // of three
	x := &fixture{daemon: controltest.New(s), journal: server.NewJournal(100)}
	x.daemon.LinksFunc = func() []health.Link { return links() }
	x.socket = controltest.Serve(t, x.daemon, x.journal)
	return x
}

// haven runs the program. It returns stdout and stderr interleaved, as on a terminal.
func (x *fixture) haven(t *testing.T, args ...string) (text string, code int) {
	t.Helper()
	var both bytes.Buffer
	code = x.run(t, &both, &both, args...)
	return strings.ReplaceAll(both.String(), x.socket, control.DefaultSocket), code
}

func (x *fixture) run(t *testing.T, out, err *bytes.Buffer, args ...string) int {
	t.Helper()
	socket := x.socket
	if socket == "" {
		socket = filepath.Join(t.TempDir(), "none")
		x.socket = socket
	}
	env := &Env{
		In: strings.NewReader(x.typed), interactive: x.typed != "", Out: out, Err: err,
		now: func() time.Time { return controltest.Now }, zone: time.UTC,
		Host: Host{
			DRBD: x.drbd, RestartDaemon: x.restart, Diagnose: x.machine, PollInterval: time.Millisecond,
			CheckDaemonStart: func(context.Context) error { return x.next },
		},
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	return Run(ctx, env, append([]string{"--socket", socket}, args...))
}

// show runs the commands and returns a terminal transcript.
func (x *fixture) show(t *testing.T, commands ...string) string {
	t.Helper()
	var b strings.Builder
	for _, command := range commands {
		text, code := x.haven(t, strings.Fields(command)...)
		fmt.Fprintf(&b, "$ haven %s\n%s", command, text)
		if code != 0 {
			fmt.Fprintf(&b, "[exit code %d]\n", code)
		}
	}
	return b.String()
}

// golden compares with testdata/NAME.txt.
func golden(t *testing.T, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name+".txt")
	if *update {
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	want, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		t.Fatalf("%s is missing: go test -update", path)
	}
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("%s differs\n--- got\n%s--- want\n%s", path, got, want)
	}
}

const (
	minute = 60 * 1000
	now3am = 1773457200000 // 2026-03-14 03:00:00 UTC, controltest.Now
)

// office is a cluster in which everything is fine. Each call makes a new one.
func office() api.Status {
	resource := func(name, agent, node string) api.ResourceStatus {
		return api.ResourceStatus{Name: name, Agent: agent, Node: node, State: "running"}
	}
	return api.Status{
		Cluster: "office", Node: "n1", Coordinator: "n1", Term: 3, Index: 214, Quorum: true, LogID: "8a41c0de", Digest: "1af8c87507d39a49",
		Nodes: []api.NodeStatus{
			{Name: "n1", State: "online", Voter: true},
			{Name: "n2", State: "online", Voter: true},
			{Name: "w1", State: "online", Voter: true, Witness: true},
		},
		Groups: []api.GroupStatus{
			{Name: "web", Line: "n2 10.0.0.100/24 nginx", State: "running", Owner: "n2", Grant: 180, Wanted: true, Requires: "nothing",
				Resources: []api.ResourceStatus{resource("10.0.0.100", "IPaddr2", "n2"), resource("nginx", "nginx", "n2")},
				Why: []api.Reason{
					{Node: "n2", Code: "owner", Text: "it runs here and has no reason to move"},
					{Node: "n1", Code: "ready", Text: "n1 could run it"},
				}},
			{Name: "db", Line: "n1 10.0.0.101/24/eth0 Filesystem::/dev/vg0/db::/var/lib/mysql::xfs mysql",
				State: "running", Owner: "n1", Grant: 97, Wanted: true, Requires: "quorum",
				Resources: []api.ResourceStatus{
					resource("10.0.0.101", "IPaddr2", "n1"), resource("Filesystem", "Filesystem", "n1"),
					resource("mysql", "mysql", "n1"),
				},
				Why: []api.Reason{
					{Node: "n1", Code: "owner", Text: "it runs here and has no reason to move"},
					{Node: "n2", Code: "ready", Text: "n2 could run it"},
				}},
		},
	}
}

// addChecks makes the office's groups depend on checks, all of which pass.
func addChecks(s *api.Status) {
	group(s, "web").Needs = []config.Need{{Check: "haproxy"}}
	group(s, "db").Needs = []config.Need{{Check: "replica", Weight: 5}}
	for _, x := range []struct{ name, words string }{{"haproxy", "200 OK"}, {"replica", "0 s behind"}} {
		for _, n := range []string{"n1", "n2"} {
			s.Checks = append(s.Checks, api.CheckStatus{Name: x.name, Node: n, State: "ok", Reason: x.words, Since: now3am - 200*minute})
		}
	}
}

const refused = "127.0.0.1:80: connection refused"

// setCheck sets the state of a check on a node.
func setCheck(s *api.Status, name, node, state, words string) {
	for i, x := range s.Checks {
		if x.Name == name && x.Node == node {
			s.Checks[i] = api.CheckStatus{Name: name, Node: node, State: api.CheckState(state), Reason: words, Since: now3am - 5*minute}
			if state == "unknown" {
				s.Checks[i].Since = 0
			}
		}
	}
}

func links() []health.Link {
	link := func(peer string, n int, last string, rtt time.Duration) health.Link {
		net := []string{"10.0.0.", "192.168.9."}[n]
		return health.Link{
			Peer: peer, Link: n, Local: net + "11", Remote: net + last, Up: true, RTT: rtt, LastHeard: now3am,
			Sent: 3600, Lost: 2, Port: 694, PathMTU: 1500, MTU: 1500,
		}
	}
	return []health.Link{
		link("n2", 0, "12", 210*time.Microsecond), link("n2", 1, "12", 340*time.Microsecond),
		link("w1", 0, "13", 1100*time.Microsecond), link("w1", 1, "13", 1230*time.Microsecond),
	}
}

func group(s *api.Status, name string) *api.GroupStatus {
	for i := range s.Groups {
		if s.Groups[i].Name == name {
			return &s.Groups[i]
		}
	}
	panic("no group " + name)
}

// setGroupState sets the state and node of a group and all its resources.
func setGroupState(g *api.GroupStatus, state, node string) {
	g.State, g.Owner = api.GroupState(state), node
	for i := range g.Resources {
		g.Resources[i].State, g.Resources[i].Node = api.ResourceState(state), node
	}
}

// setUnplaced marks a group as waiting because no node can run it.
func setUnplaced(g *api.GroupStatus, why ...api.Reason) {
	setGroupState(g, "stopped", "")
	g.State, g.Why = "waiting", why
}

func officeConfig() config.Cluster {
	loaded, err := haventoml.Parse("haven.toml", []byte(`cluster = "office"
[nodes]
n1 = ["10.0.0.11", "192.168.9.11"]
n2 = ["10.0.0.12", "192.168.9.12"]
w1 = { addresses = ["10.0.0.13", "192.168.9.13"], witness = true }
[groups]
web = "n2 10.0.0.100/24 nginx"
`))
	if err != nil {
		panic(err)
	}
	return loaded.Cluster
}

// storedHere is the core's caveat for an order that only one of two nodes has stored.
const storedHere = "; stored on this node only, because the other one is away"

// reasonOn, until and oldDefinitionReason make reasons as the core does.
func reasonOn(node string, code placement.ReasonCode, what, cause string) api.Reason {
	return api.Reason{Node: node, Code: code, What: what, Cause: cause, Text: what + " on " + node + ": " + cause}
}

func withCommand(r api.Reason, command string) api.Reason {
	r.Command, r.Text = command, r.Text+" (`"+command+"`)"
	return r
}

func oldDefinitionReason(cause string) api.Reason {
	text := "it keeps its old definition, because no node can run the new one: " + cause
	return api.Reason{Code: placement.ReasonOldDefinition, Cause: cause, Text: text}
}
