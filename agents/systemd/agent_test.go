package systemd

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"haven/agents"
	"haven/agents/internal/agentstest"
	"haven/config"
)

const web = "web.service"

// expect checks a report's state and parts of its reason.
func expect(t *testing.T, r agents.Report, state agents.Outcome, parts ...string) {
	t.Helper()
	if r.Outcome != state {
		t.Errorf("%s, want %s: %s", r.Outcome, state, r.Reason)
	}
	for _, p := range parts {
		if !strings.Contains(r.Reason, p) {
			t.Errorf("no %q in %q", p, r.Reason)
		}
	}
}

func TestStartAndStop(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		u := w.put(&unit{ID: web, Type: "notify"})
		a := w.agent(t, "web")
		r, _ := try(a.Start)
		expect(t, r, agents.Running)
		if got := w.called(); got != "start haven-units.target, start web.service" {
			t.Errorf("calls: %s", got)
		}
		for path, want := range map[string]string{
			"web.service.d/50-haven.conf": "[Unit]\nBefore=haven-units.target\nCollectMode=inactive\n\n[Service]\nRestart=no\n",
			"haven-units.target":          "[Unit]\nDescription=Units that Haven has started\nBefore=havend.service\n",
		} {
			b, err := os.ReadFile(filepath.Join(w.root, "run/systemd/system", path))
			if err != nil || !strings.HasSuffix(string(b), want) {
				t.Errorf("%s: %v\n%s", path, err, b)
			}
		}
		r, _ = try(a.Start) // a running unit is not started again, and nothing is reloaded
		expect(t, r, agents.Running)
		if got := w.called(); got != "start web.service" {
			t.Errorf("calls: %s", got)
		}
		r, _ = try(a.Monitor)
		expect(t, r, agents.Running)
		r, _ = try(a.Stop)
		expect(t, r, agents.Stopped)
		synctest.Wait()
		if got := w.called(); got != "stop web.service" {
			t.Errorf("calls: %s", got)
		}
		r, _ = try(a.Stop)
		expect(t, r, agents.Stopped)
		if got := w.called(); got != "" {
			t.Errorf("calls: %s", got)
		}
		if released, err := a.Release(t.Context()); err != nil || !released {
			t.Error(released, err)
		}
		if dir := filepath.Join(w.root, "run/systemd/system/web.service.d"); exists(dir) {
			t.Errorf("%s is left", dir)
		}
		w.called()
		// A unit that systemd keeps loaded needs a full reload. That is not done by a
		// start, if it has been prepared, nor by a stop.
		w.set(u, func(u *unit) { u.pinned = true })
		for range 2 {
			if err := a.Prepare(t.Context()); err != nil {
				t.Error(err)
			}
		}
		r, _ = try(a.Start)
		expect(t, r, agents.Running)
		if released, err := a.Release(t.Context()); err != nil || released { // it runs
			t.Error(released, err)
		}
		r, _ = try(a.Stop)
		expect(t, r, agents.Stopped)
		r, _ = try(a.Start)
		expect(t, r, agents.Running)
		r, _ = try(a.Stop)
		expect(t, r, agents.Stopped)
		for range 2 {
			if released, err := a.Release(t.Context()); err != nil || !released {
				t.Error(released, err)
			}
		}
		if got := w.called(); got != "reload, start web.service, stop web.service, start web.service, stop web.service, reload" {
			t.Errorf("calls: %s", got)
		}
		// Without it the start has to.
		r, _ = try(a.Start)
		expect(t, r, agents.Running)
		if got := w.called(); got != "reload, start web.service" {
			t.Errorf("calls: %s", got)
		}
		if w.dials != 1 || len(w.conns) != 1 {
			t.Errorf("%d connections were made, and %d are open", w.dials, len(w.conns))
		}
		w.loud = true
		if r, _ = try(a.Monitor); r.Outcome != agents.Running || len(w.conns) != 0 {
			t.Errorf("one that brings everything is left open: %+v", r)
		}
	})
}

// TestReleaseAtShutdown: nothing is reloaded during a shutdown.
func TestReleaseAtShutdown(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		w.put(&unit{ID: web, Type: "notify", pinned: true})
		a := w.agent(t, "web")
		if err := a.Prepare(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.put(&unit{ID: "shutdown.target", Active: "inactive", Job: 7})
		w.called()
		if released, err := a.Release(t.Context()); err != nil || !released {
			t.Error(released, err)
		}
		if got := w.called(); got != "" {
			t.Errorf("calls: %s", got)
		}
	})
}

// TestOtherName: systemd knows a unit under an alias; its own name counts.
func TestOtherName(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		u := w.put(&unit{ID: "mariadb.service", Type: "notify"})
		w.units["mysql.service"] = u
		r, _ := try(w.agent(t, "mysql").Start)
		expect(t, r, agents.Running)
		if !exists(filepath.Join(w.root, "run/systemd/system/mariadb.service.d/50-haven.conf")) {
			t.Error("the drop-in is not there")
		}
		r, _ = try(w.agent(t, "mysql").Stop)
		expect(t, r, agents.Stopped)
		if released, err := w.agent(t, "mysql").Release(t.Context()); err != nil || !released {
			t.Error(released, err)
		}
		if exists(filepath.Join(w.root, "run/systemd/system/mariadb.service.d")) {
			t.Error("the drop-in is left")
		}
	})
}

func TestUnusable(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		for _, c := range []struct {
			s    state
			text string
		}{
			{state{Load: "not-found"}, "web.service was not found on this node"},
			{state{Load: "masked"}, "web.service is masked and cannot be started: systemctl unmask web.service"},
			{state{Load: "bad-setting", LoadError: "no ExecStart="}, "web.service cannot be used (bad-setting): no ExecStart="},
		} {
			c.s.ID = web
			w.put(&unit{state: c.s})
			a := w.agent(t, "web")
			r, _ := try(a.Start)
			expect(t, r, agents.Unable, c.text)
			r, _ = try(a.Monitor)
			expect(t, r, agents.Stopped, c.text)
			r, _ = try(a.Stop)
			expect(t, r, agents.Stopped)
			if got := agents.WhatIsMissing(t.Context(), a, &agents.Call{}); !strings.Contains(got, c.text) {
				t.Errorf("says %q, want %q", got, c.text)
			}
			if got := w.called(); got != "" {
				t.Errorf("calls: %s", got)
			}
		}
		r, _ := try(w.agent(t, "nowhere").Stop) // not even known
		expect(t, r, agents.Stopped)
	})
}

func verify(t *testing.T, a *Agent) string {
	return strings.Join(agentstest.Warnings(t, a, nil, &config.Group{Resources: []config.Resource{{StopTimeout: time.Minute}}}, 0), "\n")
}

func TestVerify(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		for _, c := range []struct {
			s    state
			text string
		}{
			{state{UnitFileState: "disabled", SendSIGKILL: true}, ""},
			{state{UnitFileState: "static", SendSIGKILL: true, StopTimeout: noTimeout}, ""},
			{state{UnitFileState: "enabled", SendSIGKILL: true},
				"web.service is enabled: it is started at boot, even if this node is not the owner; run systemctl disable web.service"},
			{state{UnitFileState: "generated", SendSIGKILL: true, Source: "/etc/containers/systemd/web.container", StartedBy: []string{"shop.target"}}, ""},
			{state{UnitFileState: "generated", SendSIGKILL: true, Source: "/etc/containers/systemd/web.container", StartedBy: []string{"multi-user.target"}},
				"remove [Install] from /etc/containers/systemd/web.container"},
			{state{UnitFileState: "disabled", StopTimeout: 15 * time.Minute}, "may take 15m0s to stop, but its stop timeout here is 1m0s"},
		} {
			c.s.ID = web
			w.put(&unit{state: c.s})
			if got := verify(t, w.agent(t, "web")); (c.text == "") != (got == "") || !strings.Contains(got, c.text) {
				t.Errorf("%+v: says %q, want %q", c.s, got, c.text)
			}
		}
		for _, r := range []config.Resource{{}, {StopTimeout: time.Minute, OwnStopTimeout: true}} {
			if got := agentstest.Warnings(t, w.agent(t, "web"), nil, &config.Group{Resources: []config.Resource{r}}, 0); len(got) > 0 {
				t.Errorf("the unit's own stop timeout applies, but verify says %q", got)
			}
		}
		w.put(&unit{ID: web, UnitFileState: "static", SendSIGKILL: true, TriggeredBy: []string{"web.socket", "web.timer"}})
		w.put(&unit{ID: "web.socket", UnitFileState: "enabled"})
		w.put(&unit{ID: "web.timer", UnitFileState: "disabled"})
		if got := verify(t, w.agent(t, "web")); got != "systemd unit web.service is also started by web.socket, which is enabled; "+
			"run systemctl disable --now web.socket, or use that unit as the resource" {
			t.Errorf("says %q", got)
		}
		began := time.Now()
		go w.drop(time.Hour)
		synctest.Wait()
		if got := verify(t, w.agent(t, "web")); got != "" || time.Since(began) > queryTimeout {
			t.Errorf("without systemd: %q after %s", got, time.Since(began))
		}
		time.Sleep(2 * time.Hour)
	})
}

// TestResults: the job's result becomes the start's result, with the reason.
func TestResults(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		for _, c := range []struct {
			result, active string
			s              state
			want           agents.Outcome
			parts          []string
		}{
			{"done", "active", state{Type: "notify"}, agents.Running, nil},
			{"failed", "failed", state{Type: "notify", Result: "exit-code", ExecMainCode: 1, ExecMainStatus: 3}, agents.Failed,
				[]string{`its job ended with "failed"; Result=exit-code, main process exit code 3: journal: it says | why`}},
			{"failed", "failed", state{Type: "notify", Result: "signal", ExecMainCode: 2, ExecMainStatus: 11},
				agents.Failed, []string{"main process killed by signal 11 (segmentation fault)"}},
			{"timeout", "failed", state{Type: "notify", Result: "timeout", StartTimeout: 90 * time.Second}, agents.Failed,
				[]string{`ended with "timeout"; Result=timeout (its own TimeoutStartSec is 1m30s)`}},
			{"dependency", "inactive", state{Type: "notify"}, agents.Failed, []string{`"dependency": a dependency could not be started`}},
			{"canceled", "inactive", state{Type: "notify"}, agents.Failed, []string{"another job has replaced it"}},
			{"skipped", "inactive", state{Type: "notify"}, agents.Failed, []string{`"skipped"`}},
			{"done", "inactive", state{Type: "notify", ConditionFailed: true}, agents.Failed, []string{"a condition of the unit is not met"}},
			{"done", "inactive", state{Type: "simple", ExecMainCode: 1}, agents.Failed, []string{"it is inactive afterwards", "main process exit code 0"}},
			{"done", "inactive", state{Type: "oneshot"}, agents.Unmonitored, []string{"RemainAfterExit=yes"}},
			{"done", "active", state{Type: "oneshot", RemainAfterExit: true}, agents.Running, nil},
			{"failed", "failed", state{Type: "oneshot", Result: "exit-code", ExecMainCode: 1, ExecMainStatus: 1},
				agents.Failed, []string{"main process exit code 1"}},
		} {
			c.s.ID = web
			w.put(&unit{state: c.s, start: func(w *fakeSystemd, u *unit, job uint32) {
				time.Sleep(time.Second)
				w.end(u, job, c.result, c.active)
			}})
			r, took := try(w.agent(t, "web").Start)
			expect(t, r, c.want, c.parts...)
			if took > time.Second+minUptime {
				t.Errorf("%s: %s", c.result, took)
			}
		}
	})
}

// TestEndsAtOnce: systemd reports done when a simple service has been started, and
// reports its exit a moment later.
func TestEndsAtOnce(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		w.put(&unit{ID: web, Type: "simple", start: func(w *fakeSystemd, u *unit, job uint32) {
			w.set(u, func(u *unit) { u.MainPID = 1 << 30 }) // no process has that number
			w.end(u, job, "done", "active")
			time.Sleep(150 * time.Millisecond)
			w.set(u, func(u *unit) {
				u.Active, u.MainPID, u.Result, u.ExecMainCode, u.ExecMainStatus = "failed", 0, "exit-code", 1, 7
			})
		}})
		r, _ := try(w.agent(t, "web").Start)
		expect(t, r, agents.Failed, "it is failed afterwards; Result=exit-code, main process exit code 7: journal: it says | why")
	})
}

// never is a job that does not end by itself.
func never(*fakeSystemd, *unit, uint32) {}

func TestStartBeyondItsDeadline(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		w.put(&unit{ID: web, Type: "notify", Sub: "start", StartTimeout: 90 * time.Second, SendSIGKILL: true, start: never})
		r, took := try(w.agent(t, "web").Start)
		expect(t, r, agents.Failed, "timed out after 10s; its state was activating (start), job 2, its own TimeoutStartSec is 1m30s: journal: it says | why")
		if took > 10*time.Second+cleanupTimeout {
			t.Errorf("it took %s", took)
		}
		if !strings.HasSuffix(w.called(), "start web.service, stop web.service") {
			t.Error("it was not stopped")
		}

		// One that does not stop either is killed,
		w.put(&unit{ID: web, Type: "notify", SendSIGKILL: true, start: never, stop: never})
		r, took = try(w.agent(t, "web").Start)
		expect(t, r, agents.Failed, "timed out after 10s")
		if !strings.Contains(w.called(), "kill web.service") || took > 10*time.Second+cleanupTimeout {
			t.Errorf("it was not killed, or too late: %s", took)
		}

		// unless that is forbidden: then the stop that follows waits for it.
		w.put(&unit{ID: web, Type: "notify", SendSIGKILL: false, start: never, stop: never})
		r, took = try(w.agent(t, "web").Start)
		expect(t, r, agents.Failed, "timed out after 10s")
		if strings.Contains(w.called(), "kill") || took > 10*time.Second+cleanupTimeout {
			t.Errorf("it was killed, or too late: %s", took)
		}
		r, _ = try(w.agent(t, "web").Monitor) // and it does not count as stopped
		expect(t, r, agents.Failed, "deactivating", "timed out after 10s")
	})
}

// TestLostConnection: systemd or the bus re-executes while a job is
// running; the unit's state gives the job's result.
func TestLostConnection(t *testing.T) {
	for _, active := range []string{"active", "failed"} {
		within(t, func(t *testing.T, w *fakeSystemd) {
			w.put(&unit{ID: web, Type: "notify", start: func(w *fakeSystemd, u *unit, job uint32) {
				time.Sleep(time.Second)
				go w.drop(2 * time.Second)
				time.Sleep(time.Second)
				w.end(u, job, "done", active) // while no connection can receive the signal
			}})
			r, took := try(w.agent(t, "web").Start)
			if active == "active" {
				expect(t, r, agents.Running)
			} else {
				expect(t, r, agents.Failed, "its job has disappeared")
			}
			if took > 6*time.Second {
				t.Errorf("it took %s", took)
			}
			if n := strings.Count(w.called(), "start web.service"); n != 1 {
				t.Errorf("it was started %d times", n)
			}
		})
	}
}

// TestLostSignal: the connection stays and the signal is not sent.
func TestLostSignal(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		w.deaf = true
		w.put(&unit{ID: web, Type: "notify", start: func(w *fakeSystemd, u *unit, job uint32) {
			time.Sleep(3 * time.Second)
			w.end(u, job, "done", "active")
		}})
		r, took := try(w.agent(t, "web").Start)
		expect(t, r, agents.Running)
		if took > 5*time.Second {
			t.Errorf("it took %s", took)
		}
	})
}

// TestAway: an operation waits for systemd as long as it may.
func TestAway(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		w.put(&unit{ID: web, Type: "notify", Active: "active"})
		a := w.agent(t, "web")
		go w.drop(5 * time.Second)
		synctest.Wait()
		r, took := try(a.Monitor)
		expect(t, r, agents.Running)
		if took < 5*time.Second {
			t.Errorf("after %s", took)
		}
		go w.drop(time.Minute)
		synctest.Wait()
		for _, c := range []struct {
			operation func(context.Context, *agents.Call) agents.Report
			want      agents.Outcome
		}{{a.Start, agents.Unable}, {a.Stop, agents.Unable}, {a.Monitor, agents.Unanswered}} {
			r, took := try(c.operation)
			expect(t, r, c.want, "timed out after 10s", "systemd is not responding: connection refused")
			if took > 10*time.Second+cleanupTimeout {
				t.Errorf("after %s", took)
			}
		}
		time.Sleep(time.Hour)
	})
}

func TestStopKills(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		w.put(&unit{ID: web, Active: "active", SendSIGKILL: true, StopTimeout: 90 * time.Second, stop: never})
		r, took := try(w.agent(t, "web").Stop)
		expect(t, r, agents.Stopped, "did not stop in 7.5s and was killed (its own TimeoutStopSec is 1m30s)")
		if took > 9*time.Second {
			t.Errorf("it took %s", took)
		}
		w.put(&unit{ID: web, Active: "active", StopTimeout: 90 * time.Second, stop: never})
		r, took = try(w.agent(t, "web").Stop)
		expect(t, r, agents.Unfinished, "still deactivating", "its own TimeoutStopSec is 1m30s")
		if took > 10*time.Second+cleanupTimeout {
			t.Errorf("it took %s", took)
		}
	})
}

// TestBusyMount: a mount that cannot be unmounted is active again.
func TestBusyMount(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		w.put(&unit{ID: "export.mount", Active: "active", Sub: "mounted", SendSIGKILL: true, stop: func(w *fakeSystemd, u *unit, job uint32) {
			w.end(u, job, "failed", "active")
		}})
		r, _ := try(w.agent(t, "export.mount").Stop)
		expect(t, r, agents.Failed, `its job ended with "failed", and it is active (mounted)`)
		if strings.Contains(w.called(), "kill") {
			t.Error("a mount was killed")
		}
	})
}

// TestShutdown: systemd has queued the unit's own stop, which waits as long as the
// unit is ordered before havend.
func TestShutdown(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		u := w.put(&unit{ID: web, Type: "notify"})
		a := w.agent(t, "web")
		r, _ := try(a.Start)
		expect(t, r, agents.Running)
		w.set(u, func(u *unit) {
			w.units[orderingTarget].Job = 99
			w.jobs++
			u.Job, u.queued, u.Active = w.jobs, "stop", "active"
		})
		r, _ = try(a.Monitor) // it runs as long as it runs
		expect(t, r, agents.Running)
		job := u.Job
		go func() {
			for {
				time.Sleep(10 * time.Millisecond)
				hurried := false
				w.set(u, func(u *unit) { hurried = u.hurried })
				if hurried {
					break
				}
			}
			w.end(u, job, "done", "inactive")
		}()
		r, took := try(a.Stop)
		expect(t, r, agents.Stopped)
		if took > time.Second {
			t.Errorf("it took %s", took)
		}
	})
}

func TestMonitor(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		for _, c := range []struct {
			s    state
			want agents.Outcome
			text string
		}{
			{state{Active: "active"}, agents.Running, ""},
			{state{Active: "reloading", Job: 7}, agents.Running, ""},
			{state{Active: "inactive"}, agents.Stopped, ""},
			{state{Active: "failed", Result: "signal", ExecMainCode: 2, ExecMainStatus: 9}, agents.Stopped,
				"web.service has failed; Result=signal, main process killed by signal 9 (killed): journal: it says | why"},
			{state{Active: "inactive", Job: 9}, agents.Failed, "inactive, job 9: timed out after 10s"}, // it is going to be started
			{state{Active: "activating", Sub: "start-pre"}, agents.Failed, "activating (start-pre): timed out after 10s"},
			{state{Active: "active", Load: "masked"}, agents.Running, ""}, // it was masked while it ran
		} {
			c.s.ID = web
			w.put(&unit{state: c.s})
			r, _ := try(w.agent(t, "web").Monitor)
			expect(t, r, c.want, c.text)
		}
		u := w.put(&unit{ID: web, Active: "activating"})
		go func() { time.Sleep(4 * time.Second); w.set(u, func(u *unit) { u.Active = "active" }) }()
		r, _ := try(w.agent(t, "web").Monitor)
		expect(t, r, agents.Running)
	})
}

// TestReloadsAreShared: units that are started at the same time wait for one
// reload, or for the next.
func TestReloadsAreShared(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		w.slow = time.Second
		var started sync.WaitGroup
		units := &Units{Root: w.root, dial: w.dial}
		began := time.Now()
		for i := range 7 {
			name := fmt.Sprintf("web%d.service", i)
			w.put(&unit{ID: name, Type: "notify", pinned: true})
			a, _, err := units.Unit(name)
			if err != nil {
				t.Fatal(err)
			}
			started.Go(func() {
				r, _ := try(a.Start)
				expect(t, r, agents.Running)
			})
		}
		started.Wait()
		for i := range 7 {
			if u := w.units[fmt.Sprintf("web%d.service", i)]; len(u.DropIns) != 1 {
				t.Errorf("%s was started without its drop-in", u.ID)
			}
		}
		if n := strings.Count(w.called(), "reload"); n > 2 || time.Since(began) > 3*time.Second {
			t.Errorf("%d reloads, %s", n, time.Since(began))
		}
	})
}

// TestFoundRunning: a unit started by hand is adopted by its monitor, and a
// probe touches nothing.
func TestFoundRunning(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		w.put(&unit{ID: web, Active: "active"})
		a := w.agent(t, "web")
		r, _ := try(func(ctx context.Context, c *agents.Call) agents.Report {
			c.Purpose = agents.Probe
			return a.Monitor(ctx, c)
		})
		expect(t, r, agents.Running)
		if got := w.called(); got != "" {
			t.Errorf("the probe calls: %s", got)
		}
		for i, want := range []string{"reload, start haven-units.target", ""} {
			r, _ = try(a.Monitor)
			expect(t, r, agents.Running)
			if got := w.called(); got != want {
				t.Errorf("monitor %d calls: %s", i, got)
			}
		}
		if !exists((&Units{Root: w.root}).dropIn(web)) {
			t.Error("the drop-in is not there")
		}
	})
}

// TestWait: the end of the main process is the end of the unit, unless it has
// another then.
func TestWait(t *testing.T) {
	w := newFakeSystemd(t)
	first, second := exec.Command("sleep", "60"), exec.Command("sleep", "60")
	for _, c := range []*exec.Cmd{first, second} {
		if err := c.Start(); err != nil {
			t.Fatal(err)
		}
		defer c.Wait()
		defer c.Process.Kill()
	}
	u := w.put(&unit{ID: web, Active: "active", MainPID: first.Process.Pid})
	ended := make(chan error, 1)
	go func() { ended <- w.agent(t, "web").Wait(context.Background(), nil) }()
	w.set(u, func(u *unit) { u.MainPID = second.Process.Pid })
	_ = first.Process.Kill()
	select {
	case err := <-ended:
		t.Fatalf("it has ended with its first process: %v", err)
	case <-time.After(300 * time.Millisecond):
	}
	w.set(u, func(u *unit) { u.Active, u.MainPID = "failed", 0 })
	_ = second.Process.Kill()
	select {
	case err := <-ended:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(10 * time.Second):
		t.Error("nobody has noticed its end")
	}

	// Without a main process there is nothing to wait for but the caller.
	w.set(u, func(u *unit) { u.Active = "active" })
	ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
	defer cancel()
	if err := w.agent(t, "web").Wait(ctx, nil); err == nil {
		t.Error("it has ended")
	}
}

func TestCheck(t *testing.T) {
	w := newFakeSystemd(t)
	a := w.agent(t, "web")
	if err := a.Check(config.Resource{}); err != nil {
		t.Error(err)
	}
	for _, r := range []config.Resource{{Args: []string{"x"}}, {Params: map[string]string{"x": "y"}}} {
		if err := a.Check(r); err == nil {
			t.Errorf("%+v is accepted", r)
		}
	}
	if !w.agent(t, "export.mount").Metadata(config.Resource{}).Exclusive || a.Metadata(config.Resource{}).Exclusive {
		t.Error("a mount is storage, a service is not")
	}
}
