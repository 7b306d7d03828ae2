package systemd

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"haven/cluster/unitstate"
	"haven/internal/diag"
)

// keep returns the unit web as a KeptUnit, and its log.
func (w *fakeSystemd) keep() (*KeptUnit, *bytes.Buffer) {
	logged := new(bytes.Buffer)
	return w.newUnits().Kept("web", runner("why\nit says\n"), slog.New(slog.NewTextHandler(logged, nil))), logged
}

func TestStatesOfAKeptUnit(t *testing.T) {
	for name, c := range map[string]struct {
		s    state
		want unitstate.State
	}{
		"it runs":                  {state{Active: "active"}, unitstate.Active},
		"a start":                  {state{Active: "activating", Job: 7}, unitstate.Changing},
		"a crash":                  {state{Active: "failed", Result: "signal"}, unitstate.Failed},
		"a crash with Restart=":    {state{Active: "activating", Sub: "auto-restart", Result: "signal"}, unitstate.Recovering},
		"a stop":                   {state{Active: "inactive"}, unitstate.Stopped},
		"a restart by hand":        {state{Active: "deactivating", Job: 7}, unitstate.Changing},
		"a clean exit":             {state{Active: "activating", Sub: "auto-restart", Result: "success"}, unitstate.Changing},
		"the end of RuntimeMaxSec": {state{Active: "failed", Result: "timeout"}, unitstate.Expired},
		"it is masked":             {state{Load: "masked"}, unitstate.Unusable},

		"exit code 143 in a restart": {state{Active: "failed", Result: "exit-code", MainEnded: time.Hour + 1, Job: 7}, unitstate.Changing},
		"exit code 143 in a stop":    {state{Active: "failed", Result: "exit-code", MainEnded: time.Hour + 1}, unitstate.Stopped},
		"exit code 143 in a crash":   {state{Active: "failed", Result: "exit-code", MainEnded: time.Hour - 1}, unitstate.Failed},
	} {
		within(t, func(t *testing.T, w *fakeSystemd) {
			c.s.ID = web
			c.s.RuntimeLimit, c.s.Started, c.s.StopBegan = time.Minute, 1, time.Hour
			w.put(&unit{state: c.s})
			kept, _ := w.keep()
			watched := kept.Watch(t.Context(), 0, false)
			examined := w.newUnits().Examine(t.Context(), "web")
			if watched.State != c.want || examined.State != c.want {
				t.Errorf("%s: watched %+v, examined %+v, want state %d", name, watched, examined, c.want)
			}
			if calls := w.called(); strings.Contains(calls, web) {
				t.Errorf("%s: a look at the unit calls %q", name, calls)
			}
		})
	}
}

func TestWatchReportsAPackageManagerAndAShutdown(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		w.put(&unit{ID: web, Active: "inactive"})
		kept, _ := w.keep()
		if got := kept.Watch(t.Context(), 0, false); got.Installing || got.ShuttingDown {
			t.Errorf("without either: %+v", got)
		}
		w.isInstalling = true
		w.put(&unit{ID: "shutdown.target", Active: "inactive", Job: 7})
		if got := kept.Watch(t.Context(), 0, false); !got.Installing || !got.ShuttingDown {
			t.Errorf("with both: %+v", got)
		}
	})
}

func TestWatchEndsWithTheMainProcess(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		u := w.put(&unit{ID: web, Type: "notify", Active: "active", MainPID: 1 << 30}) // no process has that number
		kept, _ := w.keep()
		time.AfterFunc(100*time.Millisecond, func() { w.set(u, func(u *unit) { u.Active, u.MainPID = "failed", 0 }) })
		began := time.Now()
		got := kept.Watch(t.Context(), time.Minute, true)
		if took := time.Since(began); took > time.Second || got.State != unitstate.Failed || got.Output == "" {
			t.Errorf("after %v: %+v", took, got)
		}

		began = time.Now()
		kept.Watch(t.Context(), time.Minute, false)
		if took := time.Since(began); took != time.Minute {
			t.Errorf("the watch of a unit that is down has taken %v", took)
		}
	})
}

func TestWatchLogsAnUnusableUnitOnce(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		w.put(&unit{ID: web, Load: "masked"})
		kept, logged := w.keep()
		for range 3 {
			kept.Watch(t.Context(), 0, false)
		}
		if strings.Count(logged.String(), "systemctl unmask web.service") != 1 {
			t.Errorf("not told once:\n%s", logged)
		}
	})
}

func TestStartAndRestartOfAKeptUnit(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		u := w.put(&unit{ID: web, Type: "notify", Result: "exit-code", ExecMainCode: 1, ExecMainStatus: 3,
			start: func(w *fakeSystemd, u *unit, job uint32) { w.end(u, job, "failed", "failed") }})
		kept, logged := w.keep()
		start := func() (diag.Message, bool) {
			kept.Watch(t.Context(), 0, false)
			return kept.Start(t.Context())
		}
		if got, ok := start(); ok || !strings.HasPrefix(got.Cause, `start web.service: its job ended with "failed"`) {
			t.Errorf("a start that fails: %+v", got)
		}
		w.set(u, func(u *unit) { u.start = func(w *fakeSystemd, u *unit, job uint32) { w.end(u, job, "done", "active") } })
		if got, ok := start(); !ok {
			t.Errorf("a start that works: %+v", got)
		}
		for _, part := range []string{"Result=exit-code, main process exit code 3: journal: it says | why", "a unit has become active"} {
			if !strings.Contains(logged.String(), part) {
				t.Errorf("no %q in\n%s", part, logged)
			}
		}
		b, err := os.ReadFile(filepath.Join(w.root, "run/systemd/system/web.service.d/50-haven.conf"))
		if err != nil || !strings.HasSuffix(string(b), "[Unit]\nBefore=haven-units.target\n") {
			t.Errorf("its order at a shutdown: %v\n%s", err, b)
		}

		w.called()
		kept.Restart(t.Context())
		if got := w.called(); got != "start web.service" { // the fake does not tell a restart from a start
			t.Errorf("a restart calls %q", got)
		}
	})
}
