package systemd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/godbus/dbus/v5"

	"haven/agents"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/process"
)

// fakeSystemd is a fake systemd whose units are driven by functions. It runs in a
// synctest bubble.
type fakeSystemd struct {
	root string

	mu    sync.Mutex
	units map[string]*unit
	jobs  uint32
	conns []*fakeBus
	calls []string
	away  bool // it cannot be reached
	deaf  bool // jobs end without a signal
	loud  bool // connections deliver the events of all units
	dials int

	isInstalling bool // a package manager is at work

	slow time.Duration // how long it takes to read all files
}

// unit is a state and what a job does to it; each ends with w.end.
type unit struct {
	state
	queued      string // what its job is: start or stop
	hurried     bool   // its job waits for no order
	pinned      bool   // systemd knows it while it does not run, as an enabled one
	start, stop func(w *fakeSystemd, u *unit, job uint32)
	kill        func(w *fakeSystemd, u *unit)
}

// fakeBus is one connection; its pending signals are lost with it.
type fakeBus struct {
	w    *fakeSystemd
	done map[uint32][]chan<- string
	lost bool
}

func newFakeSystemd(t *testing.T) *fakeSystemd {
	w := &fakeSystemd{root: t.TempDir(), units: map[string]*unit{}}
	if err := os.MkdirAll(filepath.Join(w.root, "run/systemd/system"), 0o755); err != nil {
		t.Fatal(err)
	}
	w.put(&unit{ID: orderingTarget, Active: "inactive"})
	return w
}

// put adds a unit; unset fields default to a healthy, stopped service.
func (w *fakeSystemd) put(u *unit) *unit {
	if u.Load == "" {
		u.Load = "loaded"
	}
	if u.Active == "" {
		u.Active = "inactive"
	}
	if u.start == nil {
		u.start = func(w *fakeSystemd, u *unit, job uint32) { w.end(u, job, "done", "active") }
	}
	if u.stop == nil {
		u.stop = func(w *fakeSystemd, u *unit, job uint32) { w.end(u, job, "done", "inactive") }
	}
	if u.kill == nil {
		u.kill = func(w *fakeSystemd, u *unit) { w.end(u, u.job(w), "done", "failed") }
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.units[u.ID] = u
	return u
}

func (u *unit) job(w *fakeSystemd) uint32 { w.mu.Lock(); defer w.mu.Unlock(); return u.Job }

// set changes a unit.
func (w *fakeSystemd) set(u *unit, f func(*unit)) { w.mu.Lock(); defer w.mu.Unlock(); f(u) }

// end ends a job, unless another has replaced it.
func (w *fakeSystemd) end(u *unit, job uint32, result, active string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if u.Job != job {
		return
	}
	u.Job, u.Active = 0, active
	w.signal(job, result)
}

func (w *fakeSystemd) signal(job uint32, result string) {
	if w.deaf {
		return
	}
	for _, c := range w.conns {
		for _, done := range c.done[job] {
			done <- result
		}
		delete(c.done, job)
	}
}

// drop loses all connections, and refuses others for a time.
func (w *fakeSystemd) drop(d time.Duration) {
	w.set(nil, func(*unit) {
		for _, c := range w.conns {
			c.lost = true
		}
		w.conns, w.away = nil, true
	})
	time.Sleep(d)
	w.set(nil, func(*unit) { w.away = false })
}

func (w *fakeSystemd) dial(context.Context) (bus, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.away {
		return nil, errors.New("connection refused")
	}
	w.dials++
	c := &fakeBus{w: w, done: map[uint32][]chan<- string{}}
	w.conns = append(w.conns, c)
	return c, nil
}

func (w *fakeSystemd) newUnits() *Units {
	return &Units{Root: w.root, dial: w.dial, mayHaveStopped: func(...string) bool { return w.isInstalling }}
}

func (w *fakeSystemd) agent(t *testing.T, name string) *Agent {
	t.Helper()
	a, _, err := w.newUnits().Unit(name)
	if err != nil {
		t.Fatal(err)
	}
	return a.(*Agent)
}

// called returns the calls made since it was last called.
func (w *fakeSystemd) called() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := strings.Join(w.calls, ", ")
	w.calls = nil
	return s
}

// begin records a call, or finds that the connection is lost.
func (c *fakeBus) begin(name string, call ...string) (*unit, error) {
	if c.lost {
		return nil, dbus.ErrClosed
	}
	if len(call) > 0 {
		c.w.calls = append(c.w.calls, strings.Join(call, " "))
	}
	u := c.w.units[name]
	if u == nil {
		u = &unit{ID: name, Load: "not-found", Active: "inactive"}
	}
	return u, nil
}

func (c *fakeBus) Peek(ctx context.Context, name string) (state, error) {
	s, err := c.Inspect(ctx, name)
	return state{ID: s.ID, Load: s.Load, Active: s.Active, Sub: s.Sub, Job: s.Job}, err
}

func (c *fakeBus) PeekMain(ctx context.Context, name string) (state, error) {
	s, err := c.Inspect(ctx, name)
	return state{ID: s.ID, Load: s.Load, Active: s.Active, Sub: s.Sub, Job: s.Job, Type: s.Type, MainPID: s.MainPID}, err
}

func (c *fakeBus) Query(ctx context.Context, name string) (state, error) {
	s, err := c.Inspect(ctx, name)
	return state{
		ID: s.ID, Load: s.Load, LoadError: s.LoadError, UnitFileState: s.UnitFileState, Active: s.Active, Sub: s.Sub,
		Job: s.Job, File: s.File, DropIns: s.DropIns, TriggeredBy: s.TriggeredBy, NeedDaemonReload: s.NeedDaemonReload,
		ConditionFailed: s.ConditionFailed, StartAttempted: s.StartAttempted,
		Dependencies: s.Dependencies, StartedBy: s.StartedBy, Activates: s.Activates, ConsistsOf: s.ConsistsOf,
		PropagatesStopTo: s.PropagatesStopTo, After: s.After, StopWhenUnneeded: s.StopWhenUnneeded, Changed: s.Changed,
		Started: s.Started, Ended: s.Ended,
	}, err
}

func (c *fakeBus) Inspect(_ context.Context, name string) (state, error) {
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	u, err := c.begin(name)
	if err != nil {
		return state{}, err
	}
	if u.isDown() && !u.pinned { // it is reloaded
		c.w.read(u)
	}
	s := u.state
	s.DropIns = slices.Clone(s.DropIns)
	return s, nil
}

func (c *fakeBus) queue(name, what string, done chan<- string) (uint32, error) {
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	u, err := c.begin(name, what, name)
	if err != nil {
		return 0, err
	}
	if u.Load == "not-found" {
		return 0, dbus.Error{Name: "org.freedesktop.systemd1.NoSuchUnit"}
	}
	if u.Job != 0 && u.queued == what { // a repeated request gets the same job
		c.done[u.Job] = append(c.done[u.Job], done)
		return u.Job, nil
	}
	if u.Job != 0 {
		c.w.signal(u.Job, "canceled")
	}
	c.w.jobs++
	job := c.w.jobs
	u.Job, u.queued = job, what
	c.done[job] = append(c.done[job], done)
	if what == "start" || strings.HasPrefix(what, "scope") {
		u.Active = "activating"
		go u.start(c.w, u, job)
	} else {
		if u.Active != "inactive" && u.Active != "failed" {
			u.Active = "deactivating"
		}
		go u.stop(c.w, u, job)
	}
	return job, nil
}

func (c *fakeBus) Start(_ context.Context, name string, done chan<- string) (uint32, error) {
	return c.queue(name, "start", done)
}

func (c *fakeBus) Stop(_ context.Context, name string, done chan<- string) (uint32, error) {
	return c.queue(name, "stop", done)
}

func (c *fakeBus) StopNow(_ context.Context, name string, done chan<- string) (uint32, error) {
	c.w.set(nil, func(*unit) {
		if u := c.w.units[name]; u != nil && u.Job != 0 {
			u.hurried = true
		}
	})
	return c.queue(name, "stop", done)
}

func (c *fakeBus) Restart(_ context.Context, name string) error {
	_, err := c.queue(name, "start", make(chan string, 1))
	return err
}

// Scope is refused where the scope runs already.
func (c *fakeBus) Scope(_ context.Context, name, _ string, pid int, done chan<- string) (uint32, error) {
	c.w.mu.Lock()
	if u := c.w.units[name]; u != nil && !u.isDown() {
		c.w.mu.Unlock()
		return 0, dbus.Error{Name: "org.freedesktop.systemd1.UnitExists"}
	}
	c.w.mu.Unlock()
	c.w.put(&unit{ID: name})
	return c.queue(name, fmt.Sprintf("scope of %d", pid), done)
}

func (c *fakeBus) Attach(_ context.Context, name string, pid int) error {
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	_, err := c.begin(name, fmt.Sprintf("attach %d to", pid), name)
	return err
}

func (c *fakeBus) StopFirst(context.Context, string, string) error { return errors.ErrUnsupported }

func (c *fakeBus) Companion(context.Context, string, string, state, chan<- string) (uint32, error) {
	return 0, errors.ErrUnsupported // the scenario systemd-restart-fails tests it with the real systemd
}

func (c *fakeBus) Hold(_ context.Context, name, _ string, after []string) error {
	c.w.put(&unit{ID: name, Active: "active", After: after})
	c.w.set(nil, func(*unit) { c.w.calls = append(c.w.calls, "hold "+strings.Join(after, " ")) })
	return nil
}

func (c *fakeBus) Launch(_ context.Context, name, _ string, _ []string, done chan<- string) (uint32, error) {
	return c.queue(name, "start", done)
}

func (c *fakeBus) Running(context.Context) (names []string, err error) {
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	for name, u := range c.w.units {
		if u.isUp() {
			names = append(names, name)
		}
	}
	return names, nil
}

func (c *fakeBus) Kill(_ context.Context, name string) error {
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	u, err := c.begin(name, "kill", name)
	if err == nil {
		go u.kill(c.w, u)
	}
	return err
}

func (c *fakeBus) Reset(context.Context, string) error { return nil }

// Reload reads the drop-ins that are there now.
func (c *fakeBus) Reload(context.Context) error {
	time.Sleep(c.w.slow)
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	if _, err := c.begin("", "reload"); err != nil {
		return err
	}
	for _, u := range c.w.units {
		c.w.read(u)
	}
	return nil
}

func (w *fakeSystemd) read(u *unit) {
	u.DropIns = nil
	if path := (&Units{Root: w.root}).dropIn(u.ID); exists(path) {
		u.DropIns = []string{path}
	}
}

func (c *fakeBus) Connected() bool { c.w.mu.Lock(); defer c.w.mu.Unlock(); return !c.lost }

func (c *fakeBus) Quiet() bool { return !c.w.loud }

func (c *fakeBus) Close() {
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	c.lost = true
	c.w.conns = slices.DeleteFunc(c.w.conns, func(o *fakeBus) bool { return o == c })
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// runner is a journal with these lines.
type runner string

func (r runner) Run(context.Context, process.Command) (process.Output, error) {
	return process.Output{Stdout: string(r)}, nil
}

func (runner) Spawn(context.Context, process.Command) (int, error) { return 0, errors.New("no") }

var errDeadline = diag.New("timed out after 10s")

// try runs one operation with a deadline of 10 s and returns how long it took.
func try(operation func(context.Context, *agents.Call) agents.Report) (agents.Report, time.Duration) {
	ctx, cancel := context.WithTimeoutCause(context.Background(), 10*time.Second, errDeadline)
	defer cancel()
	began := time.Now()
	r := operation(ctx, &agents.Call{Group: "g", Resource: config.Resource{Name: "r"}, Runner: runner("why\nit says\n"), Log: slog.New(slog.DiscardHandler)})
	return r, time.Since(began)
}

// within runs a test with a fake systemd in a synctest bubble.
func within(t *testing.T, f func(t *testing.T, w *fakeSystemd)) {
	t.Helper()
	w := newFakeSystemd(t)
	synctest.Test(t, func(t *testing.T) { f(t, w) })
}
