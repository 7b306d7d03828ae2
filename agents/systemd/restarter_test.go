package systemd

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"haven/internal/diag"
)

// keep keeps the unit web running until release is called, which returns the log.
func (w *fakeSystemd) keep(t *testing.T) (release func() string) {
	t.Helper()
	var logged bytes.Buffer
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	log := slog.New(slog.NewTextHandler(&logged, nil))
	failed := func(m diag.Message) { log.Info("counted", "failure", m.Cause) }
	go func() {
		defer close(ended)
		w.newUnits().KeepRunning(ctx, "web", runner("why\nit says\n"), failed, log)
	}()
	return func() string {
		cancel()
		<-ended
		return logged.String()
	}
}

// starts records a unit's start times, in seconds from the beginning.
type starts struct {
	mu    sync.Mutex
	began time.Time
	at    []int
}

func (s *starts) add() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.at = append(s.at, int(time.Since(s.began).Round(time.Second).Seconds()))
}

// take returns the starts since the last call.
func (s *starts) take() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := fmt.Sprint(s.at)
	s.began, s.at = time.Now(), nil
	return at
}

// TestKeep: a unit that is down is started, with growing pauses, and never stopped.
func TestKeep(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		s := starts{began: time.Now()}
		u := w.put(&unit{ID: web, Type: "notify", Result: "exit-code", ExecMainCode: 1, ExecMainStatus: 3,
			start: func(w *fakeSystemd, u *unit, job uint32) {
				s.add()
				w.end(u, job, "failed", "failed")
			}})
		release := w.keep(t)
		time.Sleep(20 * time.Second)
		if got := s.take(); got != "[0 1 3 7 11 15 19]" {
			t.Errorf("a unit that does not start is tried at %s", got)
		}
		w.set(u, func(u *unit) {
			u.start = func(w *fakeSystemd, u *unit, job uint32) { s.add(); w.end(u, job, "done", "active") }
		})
		time.Sleep(2 * time.Minute)
		for range 2 { // it has run for a minute: the pauses are reset
			s.take()
			w.set(u, func(u *unit) { u.Active = "failed" })
			time.Sleep(10 * time.Second)
		}
		if got := s.take(); got != "[6]" { // without a main process its end is noticed within 5 s; then the second pause
			t.Errorf("started again at %s", got)
		}
		w.called()
		logged := release()
		time.Sleep(time.Hour)
		synctest.Wait()
		if got := w.called(); got != "" || u.Active != "active" {
			t.Errorf("the end of keeping it calls %q, and it is %s", got, u.Active)
		}
		for _, part := range []string{
			"Result=exit-code, main process exit code 3: journal: it says | why",
			`after=4s reason="its job ended with \"failed\"`, "a unit has become active",
		} {
			if !strings.Contains(logged, part) {
				t.Errorf("no %q in\n%s", part, logged)
			}
		}
		b, err := os.ReadFile(filepath.Join(w.root, "run/systemd/system/web.service.d/50-haven.conf"))
		if err != nil || !strings.HasSuffix(string(b), "[Unit]\nBefore=haven-units.target\n") {
			t.Errorf("its order at a shutdown: %v\n%s", err, b)
		}
	})
}

// TestKeepNotices the end of a main process at once.
func TestKeepNotices(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		s := starts{began: time.Now()}
		w.put(&unit{ID: web, Type: "notify", start: func(w *fakeSystemd, u *unit, job uint32) {
			s.add()
			w.set(u, func(u *unit) { u.MainPID = 1 << 30 }) // no process has that number
			w.end(u, job, "done", "active")
			time.Sleep(100 * time.Millisecond)
			w.set(u, func(u *unit) { u.Active, u.MainPID = "failed", 0 })
		}})
		release := w.keep(t)
		time.Sleep(10 * time.Second)
		release()
		if got := s.take(); got != "[0 1 3 7]" {
			t.Errorf("started at %s", got)
		}
	})
}

// TestKeepLeavesToOthers: systemd's own work on the unit takes precedence, as does a shutdown.
// A unit that cannot be started is reported once.
func TestKeepLeavesToOthers(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		u := w.put(&unit{ID: web, Type: "notify", Active: "activating", Sub: "auto-restart"})
		release := w.keep(t)
		time.Sleep(time.Minute + stoppedPollInterval/2) // never at the same time as a check
		down := w.put(&unit{ID: "shutdown.target", Active: "inactive", Job: 7})
		w.set(u, func(u *unit) { u.Active, u.Sub = "inactive", "dead" })
		time.Sleep(time.Minute)
		w.set(u, func(u *unit) { u.Load = "masked" })
		w.set(down, func(u *unit) { u.Job = 0 })
		time.Sleep(time.Minute)
		if got := w.called(); strings.Contains(got, "web.service") {
			t.Errorf("calls: %s", got)
		}
		w.set(u, func(u *unit) { u.Load = "loaded" })
		time.Sleep(3 * time.Second)
		if got := w.called(); got != "start web.service" {
			t.Errorf("calls when it can be started: %s", got)
		}
		if logged := release(); strings.Count(logged, "systemctl unmask web.service") != 1 {
			t.Errorf("not told once:\n%s", logged)
		}
	})
}

func TestActive(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		for _, c := range []struct {
			s    state
			text string
		}{
			{state{Active: "active"}, ""},
			{state{Active: "reloading"}, ""},
			{state{Active: "activating", Sub: "start"}, "web.service is activating (start)"},
			{state{Active: "inactive", Sub: "dead"}, "web.service is inactive (dead)"},
			{state{Active: "failed", Sub: "failed", Result: "signal", ExecMainCode: 2, ExecMainStatus: 9},
				"web.service is failed; Result=signal, main process killed by signal 9 (killed)"},
			{state{Load: "masked"}, "systemd unit web.service is masked and cannot be started: systemctl unmask web.service"},
		} {
			c.s.ID = web
			w.put(&unit{state: c.s})
			text := ""
			if err := (&Units{Root: w.root, dial: w.dial}).Active(t.Context(), "web"); err != nil {
				text = err.Error()
			}
			if text != c.text {
				t.Errorf("%+v: %q, want %q", c.s, text, c.text)
			}
		}
		go w.drop(time.Hour)
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := (&Units{Root: w.root, dial: w.dial}).Active(ctx, "web"); err == nil || !strings.Contains(err.Error(), "systemd is not responding") {
			t.Errorf("without systemd: %v", err)
		}
		time.Sleep(2 * time.Hour)
	})
}

func TestKeepCountsOnlyUnplannedEnds(t *testing.T) {
	for name, c := range map[string]struct {
		end          state
		isInstalling bool
		want         int
	}{
		"a crash":                  {end: state{Active: "failed", Result: "signal"}, want: 1},
		"a crash with Restart=":    {end: state{Active: "activating", Sub: "auto-restart", Result: "signal"}, want: 1},
		"a stop by hand":           {end: state{Active: "inactive"}, want: 1},
		"a stop by its package":    {end: state{Active: "inactive"}, isInstalling: true},
		"a restart by hand":        {end: state{Active: "deactivating", Job: 7}},
		"a clean exit":             {end: state{Active: "activating", Sub: "auto-restart", Result: "success"}},
		"the end of RuntimeMaxSec": {end: state{Active: "failed", Result: "timeout"}},

		"exit code 143 in a restart":  {end: state{Active: "failed", Result: "exit-code", MainEnded: time.Hour + 1, Job: 7}},
		"exit code 143 in an upgrade": {end: state{Active: "failed", Result: "exit-code", MainEnded: time.Hour + 1}, isInstalling: true},
		"a crash during an upgrade":   {end: state{Active: "failed", Result: "exit-code", MainEnded: time.Hour - 1}, isInstalling: true, want: 1},
	} {
		within(t, func(t *testing.T, w *fakeSystemd) {
			w.isInstalling = c.isInstalling
			u := w.put(&unit{ID: web, Active: "active", RuntimeLimit: time.Minute, Started: 1, StopBegan: time.Hour})
			release := w.keep(t)
			time.Sleep(time.Second)
			w.set(u, func(u *unit) {
				u.Active, u.Sub, u.Result, u.Job, u.MainEnded = c.end.Active, c.end.Sub, c.end.Result, c.end.Job, c.end.MainEnded
			})
			time.Sleep(2 * stallTimeout)
			if logged := release(); strings.Count(logged, "counted") != c.want {
				t.Errorf("%s:\n%s", name, logged)
			}
		})
	}
}

func TestExamine(t *testing.T) {
	const longAgo, future = -1000 * time.Hour, 1000000 * time.Hour // on CLOCK_MONOTONIC, which a test cannot set
	for name, c := range map[string]struct {
		s    state
		want Finding
	}{
		"it hangs":        {state{Active: "active", Started: longAgo, Changed: longAgo}, FoundUnhealthy},
		"it warms up":     {state{Active: "active", Started: future, Changed: future}, FoundRestarting},
		"it is starting":  {state{Active: "activating", Job: 7, Changed: future}, FoundRestarting},
		"its start hangs": {state{Active: "activating", Job: 7, Changed: longAgo}, FoundDown},
		"it has crashed":  {state{Active: "failed", Result: "signal"}, FoundDown},
		"it is masked":    {state{Load: "masked"}, FoundDown},
	} {
		within(t, func(t *testing.T, w *fakeSystemd) {
			c.s.ID = web
			w.put(&unit{state: c.s})
			if got, cause := w.newUnits().Examine(t.Context(), "web", time.Minute); got != c.want {
				t.Errorf("%s: %v (%s)", name, got, cause)
			}
		})
	}
}
