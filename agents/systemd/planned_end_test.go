package systemd

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"haven/agents"
)

// monitorOwned monitors a resource of a managed group on its owner.
func monitorOwned(a *Agent) agents.Report {
	report, _ := try(func(ctx context.Context, c *agents.Call) agents.Report {
		c.MayRestart = true
		c.Resource.OwnStartTimeout = true
		return a.Monitor(ctx, c)
	})
	return report
}

func TestOnlyAUnitThatAsksForItIsRestartedAfterACleanExit(t *testing.T) {
	for _, c := range []struct{ unit, dropIn, want string }{
		{"Restart=always", "", "RestartForceExitStatus=0\n"},
		{"Restart=on-success\nSuccessExitStatus=75", "", "RestartForceExitStatus=0 75\n"},
		{"Restart=always\nRuntimeMaxSec=300", "", "RestartForceExitStatus=0 SIGTERM\n"},
		{"Restart=always\nRuntimeMaxSec=300", "RuntimeMaxSec=infinity", "RestartForceExitStatus=0\n"},
		{"Restart=on-failure", "", ""},
		{"Restart=always", "Restart=no", ""},
		{"SuccessExitStatus=75", "Restart = always\nSuccessExitStatus=", "RestartForceExitStatus=0\n"},
	} {
		u := &Units{Root: t.TempDir()}
		s := state{ID: web, File: u.path(web), DropIns: []string{u.path("10-site.conf"), u.dropIn(web)}}
		for path, text := range map[string]string{s.File: c.unit, s.DropIns[0]: c.dropIn, s.DropIns[1]: "Restart=no"} {
			if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte("[Service]\n"+text+"\n"), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got := u.cleanExitText(s); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestPlannedEnds(t *testing.T) {
	for name, c := range map[string]struct {
		active, sub, result string
		run                 time.Duration
		want                agents.Outcome
		isStarted           bool
	}{
		"the limit is reached":       {"failed", "failed", "timeout", time.Minute, agents.Running, true},
		"systemd is ending it":       {"deactivating", "stop-sigterm", "timeout", time.Minute, agents.Running, false},
		"another timeout":            {"failed", "failed", "timeout", 30 * time.Second, agents.Stopped, false},
		"a crash":                    {"failed", "failed", "signal", time.Minute, agents.Stopped, false},
		"the pause after clean exit": {"activating", "auto-restart", "success", 5 * time.Second, agents.Running, false},
	} {
		within(t, func(t *testing.T, w *fakeSystemd) {
			w.put(&unit{
				ID: web, Active: c.active, Sub: c.sub, Result: c.result, SendSIGKILL: true,
				RuntimeLimit: time.Minute, Started: time.Second, StopBegan: time.Second + c.run})
			report := monitorOwned(w.agent(t, "web"))
			if isStarted := strings.Contains(w.called(), "start "+web); report.Outcome != c.want || isStarted != c.isStarted {
				t.Errorf("%s: %+v, started: %v", name, report, isStarted)
			}
		})
	}
}

func TestUnmanagedUnitIsNotStartedAfterItsLimit(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		w.put(&unit{
			ID: web, Active: "failed", Result: "timeout", SendSIGKILL: true, StartTimeout: time.Minute,
			RuntimeLimit: time.Minute, Started: time.Second, StopBegan: time.Hour})
		report, _ := try(w.agent(t, "web").Monitor)
		if report.Outcome != agents.Stopped || !strings.Contains(report.Reason, "its own RuntimeMaxSec is 1m") || w.called() != "" {
			t.Errorf("%+v", report)
		}
	})
}

func TestUnitThatKeepsExitingHasFailed(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		u := w.put(&unit{ID: web, Active: "activating", Sub: "auto-restart", Result: "success"})
		a := w.agent(t, "web")
		exitAfter := func(run time.Duration, want agents.Outcome) {
			t.Helper()
			w.set(u, func(u *unit) {
				u.Started += time.Hour
				u.StopBegan = u.Started + run
			})
			for range 2 { // each run counts once
				if report := monitorOwned(a); report.Outcome != want {
					t.Errorf("got %+v, want %s", report, want)
				}
			}
		}
		exitAfter(time.Millisecond, agents.Soft)
		exitAfter(time.Minute, agents.Running)
		for range maxShortRuns - 1 {
			exitAfter(time.Millisecond, agents.Soft)
		}
		exitAfter(time.Millisecond, agents.Failed)
	})
}

func TestMonitorWaitsForAPackageManager(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		var installing atomic.Bool
		u := w.put(&unit{ID: web, SendSIGKILL: true})
		a := w.agent(t, "web")
		a.units.mayHaveStopped = func(names ...string) bool { return installing.Load() && slices.Contains(names, "web") }
		expect := func(what, active string, want agents.Outcome, calls string) {
			t.Helper()
			w.set(u, func(u *unit) { u.Active = active })
			report := monitorOwned(a)
			if got := w.called(); report.Outcome != want || got != calls || a.IsRestarting(t.Context()) && want == agents.Stopped {
				t.Errorf("%s: %+v, calls %q", what, report, got)
			}
			time.Sleep(time.Second)
		}
		expect("stopped by hand", "inactive", agents.Stopped, "")
		installing.Store(true)
		expect("crashed", "failed", agents.Stopped, "")
		expect("stopped by the package", "inactive", agents.Upgrading, "")
		if !a.IsRestarting(t.Context()) {
			t.Error("the wait does not count as a restart")
		}
		time.Sleep(stallTimeout)
		expect("the package manager hangs", "inactive", agents.Running, "start "+web)
		expect("the next upgrade", "inactive", agents.Upgrading, "")
		installing.Store(false)
		expect("the package has not started it", "inactive", agents.Running, "start "+web)
		installing.Store(true)
		w.set(u, func(u *unit) { u.Result, u.Started, u.StopBegan, u.MainEnded = "exit-code", 1, 2, 3 })
		expect("it has exited with 143 in its package's stop", "failed", agents.Upgrading, "")
	})
}

// The drop-in of version 0.5.0 has no line for a planned end.
func TestMonitorUpdatesADropInWithoutARestart(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		service := w.put(&unit{ID: web, Active: "active"})
		a := w.agent(t, web)
		service.File = a.units.path(web)
		service.DropIns = []string{a.units.dropIn(web)}
		for path, text := range map[string]string{service.File: "[Service]\nRestart=always\n", a.units.dropIn(web): unitText + serviceText} {
			if err := replaceFile(path, text); err != nil {
				t.Fatal(err)
			}
		}
		w.called()

		takes(t, a.Monitor, agents.Running, 0)
		text, err := os.ReadFile(a.units.dropIn(web))
		if want := unitText + serviceText + "RestartForceExitStatus=0\n"; err != nil || string(text) != want {
			t.Errorf("got %q, %v; want %q", text, err, want)
		}
		if calls := w.called(); strings.Contains(calls, web) {
			t.Errorf("the monitor has touched the running service: %s", calls)
		}
	})
}
