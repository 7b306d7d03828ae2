package systemd

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"haven/agents"
	"haven/config"
	"haven/internal/process"
)

// ownCall returns the arguments of an operation whose configuration sets no timeout.
func ownCall() *agents.Call {
	r := config.Resource{Name: "r", StartTimeout: time.Minute, StopTimeout: time.Minute, OwnStartTimeout: true, OwnStopTimeout: true}
	return &agents.Call{Group: "g", Resource: r, Log: slog.New(slog.DiscardHandler)}
}

// tryOwn runs an operation as package resources does if the unit's own timeouts apply, and returns how long it took.
func tryOwn(ctx context.Context, operation func(context.Context, *agents.Call) agents.Report, c *agents.Call) (agents.Report, time.Duration) {
	ctx, cancel := process.WithIdleTimeout(ctx, time.Minute, errDeadline)
	defer cancel()
	began := time.Now()
	r := operation(ctx, c)
	return r, time.Since(began)
}

// endsAfter returns a job that takes that long.
func endsAfter(d time.Duration, active string) func(*fakeSystemd, *unit, uint32) {
	return func(w *fakeSystemd, u *unit, job uint32) {
		time.Sleep(d)
		w.end(u, job, "done", active)
	}
}

func expectTook(t *testing.T, took, want time.Duration) {
	t.Helper()
	if took < want-watchInterval || took > want+2*watchInterval {
		t.Errorf("it took %s, want about %s", took, want)
	}
}

// keepWorking makes the test's own process that of a unit, and has it read enough to count as work, for that long.
func keepWorking(t *testing.T, w *fakeSystemd, u *unit, d time.Duration) {
	dir := filepath.Join(w.root, "sys/fs/cgroup", u.ID)
	if err := replaceFile(filepath.Join(dir, "cgroup.procs"), strconv.Itoa(os.Getpid())+"\n"); err != nil {
		t.Fatal(err)
	}
	data := filepath.Join(dir, "data")
	if err := replaceFile(data, strings.Repeat("x", minWorkBytes)); err != nil {
		t.Fatal(err)
	}
	w.set(u, func(u *unit) { u.ControlGroup = u.ID })
	go func() {
		for range d / watchInterval {
			_, _ = os.ReadFile(data) // an error shows as a lack of work
			time.Sleep(watchInterval)
		}
	}()
}

func TestOwnStartTimeout(t *testing.T) {
	for name, c := range map[string]struct {
		timeout, takes time.Duration
		works          bool
	}{
		"within its timeout":         {timeout: 15 * time.Minute, takes: 14 * time.Minute},
		"it extends its timeout":     {timeout: 10 * time.Second, takes: 30 * time.Minute},
		"without a timeout":          {timeout: noTimeout, takes: 9 * time.Minute},
		"working, without a timeout": {timeout: noTimeout, takes: 20 * time.Minute, works: true},
	} {
		t.Run(name, func(t *testing.T) {
			within(t, func(t *testing.T, w *fakeSystemd) {
				u := w.put(&unit{ID: web, Type: "notify", StartTimeout: c.timeout, start: endsAfter(c.takes, "active")})
				if c.works {
					keepWorking(t, w, u, c.takes)
				}
				r, took := tryOwn(t.Context(), w.agent(t, "web").Start, ownCall())
				expect(t, r, agents.Running)
				expectTook(t, took, c.takes)
				time.Sleep(time.Minute)
			})
		})
	}
}

// TestStartWaitsInTheQueue: the timeout of the dependency applies, although the unit itself has none.
func TestStartWaitsInTheQueue(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		w.put(&unit{ID: "db.service", Active: "activating", Job: 99, StartTimeout: time.Hour})
		w.put(&unit{
			ID: web, Type: "oneshot", RemainAfterExit: true, StartTimeout: noTimeout, After: []string{"db.service"},
			start: func(w *fakeSystemd, u *unit, job uint32) {
				w.set(u, func(u *unit) { u.Active = "inactive" })
				endsAfter(30*time.Minute, "active")(w, u, job)
			},
		})
		r, _ := tryOwn(t.Context(), w.agent(t, "web").Start, ownCall())
		expect(t, r, agents.Running)
	})
}

func TestStartThatHangs(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		w.put(&unit{ID: web, Type: "oneshot", StartTimeout: noTimeout, SendSIGKILL: true, start: never})
		r, took := tryOwn(t.Context(), w.agent(t, "web").Start, ownCall())
		expect(t, r, agents.Failed, "it was not making progress")
		expectTook(t, took, stallTimeout+time.Minute)

		// systemd has given up after 90 s, and the unit ignores SIGTERM. Its stop timeout is not waited for as well.
		w.put(&unit{
			ID: web, Type: "notify", StartTimeout: 90 * time.Second, StopTimeout: time.Hour, SendSIGKILL: true,
			start: func(w *fakeSystemd, u *unit, _ uint32) {
				time.Sleep(90 * time.Second)
				w.set(u, func(u *unit) { u.Active = "deactivating" })
			},
			stop: never,
		})
		r, took = tryOwn(t.Context(), w.agent(t, "web").Start, ownCall())
		expect(t, r, agents.Failed)
		expectTook(t, took, 90*time.Second+time.Minute)
	})
}

// TestCancelledStart: the start ends at once and cannot complete later, but the unit is not killed.
func TestCancelledStart(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		w.put(&unit{ID: web, Type: "notify", StartTimeout: time.Hour, SendSIGKILL: true, start: never, stop: never})
		ctx, cancel := context.WithCancelCause(t.Context())
		time.AfterFunc(5*time.Minute, func() { cancel(agents.ErrCancelled) })
		r, took := tryOwn(ctx, w.agent(t, "web").Start, ownCall())
		expect(t, r, agents.Failed, "cancelled")
		if calls := w.called(); took != 5*time.Minute || !strings.HasSuffix(calls, "start web.service, stop web.service") {
			t.Errorf("after %s: %s", took, calls)
		}
	})
}

func TestOwnStopTimeout(t *testing.T) {
	const takes = 20 * time.Minute
	for name, c := range map[string]struct {
		timeout                   time.Duration
		urgent, works, mayNotKill bool
		want                      agents.Outcome
		after                     time.Duration
	}{
		"planned":                    {timeout: time.Hour, want: agents.Stopped, after: takes},
		"planned, without a timeout": {timeout: noTimeout, want: agents.Stopped, after: stallTimeout + 55*time.Second},
		"urgent and working":         {timeout: time.Hour, urgent: true, works: true, want: agents.Stopped, after: takes},
		"urgent and hung":            {timeout: time.Hour, urgent: true, want: agents.Stopped, after: 55 * time.Second},
		"urgent, hung, not killable": {timeout: time.Hour, urgent: true, mayNotKill: true, want: agents.Unfinished, after: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			within(t, func(t *testing.T, w *fakeSystemd) {
				s := state{ID: web, Active: "active", StopTimeout: c.timeout, SendSIGKILL: !c.mayNotKill}
				u := w.put(&unit{state: s, stop: endsAfter(takes, "inactive")})
				if c.works {
					keepWorking(t, w, u, takes)
				}
				call := ownCall()
				call.Urgent = c.urgent
				r, took := tryOwn(t.Context(), w.agent(t, "web").Stop, call)
				expect(t, r, c.want)
				expectTook(t, took, c.after)
				if killed := strings.Contains(w.called(), "kill"); killed != (c.after < takes && !c.mayNotKill) {
					t.Errorf("killed: %v", killed)
				}
				time.Sleep(takes)
			})
		})
	}
}

// TestSlowRestartByHand: a restart that outlasts a monitor is no failure.
func TestSlowRestartByHand(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		u := w.put(&unit{ID: web, Active: "activating", Job: 7, Changed: noTimeout})
		r, _ := tryOwn(t.Context(), w.agent(t, "web").Monitor, ownCall())
		expect(t, r, agents.Soft, "activating")

		probe := ownCall()
		probe.Purpose = agents.Probe
		r, _ = tryOwn(t.Context(), w.agent(t, "web").Monitor, probe)
		expect(t, r, agents.Failed, "activating")

		w.set(u, func(u *unit) { u.Changed = -time.Hour })
		r, _ = tryOwn(t.Context(), w.agent(t, "web").Monitor, ownCall())
		expect(t, r, agents.Failed, "activating")
	})
}
