package resources_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"haven/agents"
	"haven/agents/standard"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
	"haven/resources"
	"haven/test/support/namespace"
)

func TestMain(m *testing.M) {
	os.Exit(namespace.Main(m))
}

// now reads the real clocks.
func now() clock.Instant {
	var b, r unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &b)
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC_RAW, &r)
	return clock.Instant{Boot: time.Duration(b.Nano()), Raw: time.Duration(r.Nano()), Wall: time.Now().UnixMilli()}
}

// fixture is a Manager with its surroundings.
type fixture struct {
	*resources.Manager
	t       testing.TB
	dir     string // run directory
	scripts string // resource.d
	init    string // init.d
	log     *logBuffer

	mu        sync.Mutex
	results   map[uint64]chan protocol.Result
	suspects  chan protocol.MonitorNow
	lifetimes chan protocol.LifetimeSet
	id        uint64
}

type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

func newFixture(t testing.TB, change ...func(*resources.Options)) *fixture {
	t.Helper()
	b := &fixture{t: t, dir: t.TempDir(), scripts: t.TempDir(), init: t.TempDir(), log: &logBuffer{},
		results: map[uint64]chan protocol.Result{}, suspects: make(chan protocol.MonitorNow, 16), lifetimes: make(chan protocol.LifetimeSet, 16)}
	b.Manager = b.manager(change...)
	t.Cleanup(b.Close)
	return b
}

// manager makes a Manager on the same run directory, as a restarted daemon does.
func (b *fixture) manager(change ...func(*resources.Options)) *resources.Manager {
	o := resources.Options{
		Node: "n1", Boot: "this-boot", Dir: b.dir, Now: now,
		Registry: b.registry(),
		Log:      slog.New(slog.NewTextHandler(b.log, &slog.HandlerOptions{Level: slog.LevelDebug})),
		Deliver: func(e protocol.Event) {
			switch e := e.(type) {
			case protocol.Result:
				b.mu.Lock()
				b.results[e.ID] <- e
				b.mu.Unlock()
			case protocol.MonitorNow:
				select {
				case b.suspects <- e:
				default: // the test does not read them, and Deliver must not wait
				}
			case protocol.LifetimeSet:
				b.lifetimes <- e
			}
		},
	}
	for _, f := range change {
		f(&o)
	}
	return resources.New(o)
}

func (b *fixture) registry() *agents.Registry {
	return standard.New(standard.Options{Dir: b.dir, ResourceDirs: []string{b.scripts}, InitDir: b.init})
}

// begin runs an operation and returns its result channel.
func (b *fixture) begin(op protocol.Operation) (uint64, <-chan protocol.Result) {
	b.mu.Lock()
	b.id++
	op.ID = b.id
	c := make(chan protocol.Result, 2)
	b.results[op.ID] = c
	b.mu.Unlock()
	if op.Group == "" {
		op.Group = "web"
	}
	if op.Timeout == 0 {
		op.Timeout = 20 * time.Second
	}
	b.Run(op)
	return op.ID, c
}

func (b *fixture) do(op protocol.Operation) protocol.Result {
	b.t.Helper()
	_, c := b.begin(op)
	select {
	case r := <-c:
		return r
	case <-time.After(60 * time.Second):
		b.t.Fatalf("%s of %s gave no result in a minute", op.Action, op.Resource.Name)
		return protocol.Result{}
	}
}

// want runs an operation and checks its outcome.
func (b *fixture) want(outcome api.Outcome, action api.Action, r config.Resource) protocol.Result {
	b.t.Helper()
	res := b.do(protocol.Operation{Action: action, Resource: r, Uncontested: true})
	if res.Outcome != outcome || res.Action != action {
		b.t.Fatalf("%s %s: got %s (%s), want %s\n%s", action, r.Name, res.Outcome, res.Reason, outcome, b.log)
	}
	return res
}

// script writes an executable script and returns a resource that uses it.
func (b *fixture) script(name, text string, args ...string) config.Resource {
	b.t.Helper()
	return b.put(b.scripts, name, text, args...)
}

func (b *fixture) put(dir, name, text string, args ...string) config.Resource {
	b.t.Helper()
	text = strings.ReplaceAll(text, "DIR", b.dir)
	// Written aside and renamed: a script open for writing cannot be run (ETXTBSY). The lock keeps the child
	// process of a parallel test from inheriting the open file.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path+".new", []byte(text), 0o755); err != nil {
		b.t.Fatal(err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		b.t.Fatal(err)
	}
	return config.Resource{Name: name, Agent: name, Args: args}
}

// lines reads a file that scripts write to.
func (b *fixture) lines(name string) []string {
	text, _ := os.ReadFile(filepath.Join(b.dir, name))
	return strings.Fields(string(text))
}

// until waits for a condition.
func until(t testing.TB, limit time.Duration, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(limit); ; <-time.After(5 * time.Millisecond) {
		late := time.Now().After(end) // before the check: a busy machine checks late
		if ok() {
			return
		}
		if late {
			t.Fatalf("not within %s: %s", limit, what)
		}
	}
}

// wellBehaved is a heartbeat script that logs its calls.
const wellBehaved = `#!/bin/sh
echo "$@" | tr ' ' , >> DIR/calls
for action; do :; done
case $action in
start) touch DIR/up ;;
stop) rm -f DIR/up ;;
status) if [ -e DIR/up ]; then echo running; else echo stopped; fi ;;
esac
`

func TestScript(t *testing.T) {
	b := newFixture(t)
	r := b.script("svc", wellBehaved, "a", "b c")
	b.want(api.Stopped, api.Probe, r)
	b.want(api.Running, api.Start, r)
	b.want(api.Running, api.Start, r) // idempotent
	b.want(api.Running, api.Monitor, r)
	b.want(api.Stopped, api.Stop, r)
	b.want(api.Stopped, api.Stop, r)
	b.want(api.Stopped, api.Monitor, r)
	want := "a,b,c,status a,b,c,status a,b,c,start a,b,c,status a,b,c,status a,b,c,status a,b,c,stop a,b,c,status a,b,c,stop a,b,c,status a,b,c,status"
	if got := strings.Join(b.lines("calls"), " "); got != want {
		t.Errorf("calls:\n got %s\nwant %s", got, want)
	}
	if left, _ := os.ReadDir(filepath.Join(b.dir, "operations")); len(left) > 0 {
		t.Errorf("records of ended operations are left: %v", left)
	}
}

func TestLeaseExpiredBeforeStart(t *testing.T) {
	b := newFixture(t)
	r := b.script("svc", wellBehaved)
	res := b.do(protocol.Operation{Action: api.Start, Resource: r, Before: now().Add(-time.Millisecond)})
	if res.Outcome != api.Late || !strings.Contains(message(res), "permission to start") {
		t.Errorf("got %s (%s)", res.Outcome, res.Reason)
	}
	if calls := b.lines("calls"); len(calls) > 0 {
		t.Errorf("the script was called: %v", calls)
	}
	res = b.do(protocol.Operation{Action: api.Start, Resource: r, Before: now().Add(time.Minute)})
	if res.Outcome != api.Running {
		t.Errorf("in time: got %s (%s)", res.Outcome, res.Reason)
	}
}

func TestAddressThroughManager(t *testing.T) {
	namespace.Need(t)
	h := namespace.NewHost(t)
	namespace.Connect(t, "v0", []string{"10.9.0.1/24"}, h, "v1", []string{"10.9.0.2/24"})
	b := newFixture(t)
	r := config.Resource{Name: "ip", Agent: "10.9.0.100/24"}

	res := b.do(protocol.Operation{Action: api.Start, Resource: r})
	if res.Outcome != api.Late || !strings.Contains(message(res), "no lease for virtual IPs") {
		t.Fatalf("started without a lease: %s (%s)", res.Outcome, res.Reason)
	}
	b.SetNodeLease(now().Add(10 * time.Second))
	b.want(api.Stopped, api.Probe, r)
	res = b.do(protocol.Operation{Action: api.Start, Resource: r})
	if res.Outcome != api.Running {
		t.Fatalf("%s (%s)", res.Outcome, res.Reason)
	}
	x := find(t, "10.9.0.100")
	if x == nil || x.ValidLft < 6 || x.ValidLft > 8 {
		t.Fatalf("address: %+v, want a lifetime of 8 s", x)
	}
	b.want(api.Running, api.Monitor, r)
	b.want(api.Stopped, api.Stop, r)
	if x := find(t, "10.9.0.100"); x != nil {
		t.Fatalf("still there: %+v", x)
	}
}
