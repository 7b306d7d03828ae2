package systemd

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"haven/agents"
)

// TestReal has these cases and many more, with the states that systemd really reports.

func watching(a agents.Agent) func(context.Context, *agents.Call) agents.Report {
	return func(ctx context.Context, c *agents.Call) agents.Report {
		c.Purpose = agents.FindStray
		return a.Monitor(ctx, c)
	}
}

// failsToStop adds an active service without a process, whose stop command exits with 32.
func failsToStop(w *fakeSystemd) *unit {
	return w.put(&unit{
		ID: "lun.service", Active: "active", Type: "oneshot", RemainAfterExit: true, Started: time.Second,
		stop: func(w *fakeSystemd, u *unit, job uint32) {
			w.set(u, func(u *unit) { u.StopSteps = []step{{Setting: "ExecStop", Code: codeExited, Status: 32}} })
			w.end(u, job, "done", "failed")
		},
	})
}

func TestFailedStopCommand(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		lun := failsToStop(w)
		a := w.agent(t, "lun")
		takes(t, a.Stop, agents.Failed, 0)
		takes(t, a.Stop, agents.Failed, 0)
		takes(t, probe(a), agents.Running, 0)
		takes(t, watching(a), agents.Running, 0)
		w.set(lun, func(u *unit) { u.RemainAfterExit = false })
		takes(t, a.Stop, agents.Stopped, 0)
	})
}

func TestKilledContainerClient(t *testing.T) {
	const codeKilled = 2
	docker := []string{"/usr/bin/docker", "run", "app"}
	for name, c := range map[string]struct {
		args []string
		code int
		stop step
		want agents.Outcome
	}{
		"the container has ended":      {docker, codeExited, step{Path: "/usr/bin/docker", Code: codeExited, Status: 1}, agents.Stopped},
		"the stop command has worked":  {docker, codeKilled, step{Path: "/usr/bin/docker", Code: codeExited}, agents.Stopped},
		"the stop command has failed":  {docker, codeKilled, step{Path: "/usr/bin/docker", Code: codeExited, Status: 1, Optional: true}, agents.Failed},
		"its result is lost":           {docker, codeKilled, step{Path: "/usr/bin/docker"}, agents.Failed},
		"only a file was removed":      {docker, codeKilled, step{Path: "/bin/rm", Code: codeExited}, agents.Failed},
		"the container is in the unit": {[]string{"/usr/bin/podman", "run", "--cgroups=split"}, codeKilled, step{}, agents.Stopped},
		"it is no container":           {[]string{"/usr/sbin/nginx"}, codeKilled, step{}, agents.Stopped},
	} {
		t.Run(name, func(t *testing.T) {
			within(t, func(t *testing.T, w *fakeSystemd) {
				w.put(&unit{
					ID: "app.service", Active: "failed", Started: time.Second, SendSIGKILL: true,
					Start: execStart{Args: c.args}, ExecMainCode: c.code, ExecMainStatus: 9, StopSteps: []step{c.stop}})
				takes(t, w.agent(t, "app").Stop, c.want, 0)
			})
		})
	}
}

func TestStandbyFindsUnsettledUnit(t *testing.T) {
	for _, s := range []state{{Active: "activating"}, {Active: "deactivating"}, {Active: "inactive", Job: 7}, {Active: "failed", Job: 7}} {
		within(t, func(t *testing.T, w *fakeSystemd) {
			s.ID = "db.service"
			w.put(&unit{state: s})
			a := w.agent(t, "db")
			if r, took := try(watching(a)); r.Outcome != agents.Running || took > 0 {
				t.Errorf("%s: %+v after %s", s.describe(), r, took)
			}
			service := &Service{agent: *a}
			if p, err := service.Processes(t.Context()); err != nil || p.Starting != (s.Active != "deactivating") {
				t.Errorf("%s: %+v, %v", s.describe(), p, err)
			}
		})
	}
}

func TestStandbyWithoutAnswerFromSystemd(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		w.away = true
		takes(t, watching(w.agent(t, "db")), agents.Unanswered, 0)
	})
}

func TestUnreadableControlGroupIsNotEmpty(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		w.put(&unit{ID: "db.service", Active: "failed", ControlGroup: "/db"})
		a := w.agent(t, "db")
		takes(t, a.Stop, agents.Stopped, 0)
		if err := os.MkdirAll(filepath.Join(w.root, "sys/fs/cgroup/db/cgroup.events"), 0o755); err != nil {
			t.Fatal(err)
		}
		takes(t, a.Stop, agents.Unfinished, 0)
		takes(t, watching(a), agents.Running, 0)
	})
}

// redirected is an init script that passes its actions on to systemctl, whose status is "stopped" unless the unit is active.
type redirected struct{ handOver }

func (redirected) Monitor(context.Context, *agents.Call) agents.Report {
	return agents.Report{Outcome: agents.Stopped}
}

func TestInitScriptOfAUnit(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		lun := failsToStop(w)
		script := redirected{handOver{stop: func() { lun.stop(w, lun, 0) }}}
		units := w.agent(t, "lun").units
		a := units.Script(script, "/etc/init.d/lun")
		takes(t, a.Stop, agents.Failed, 0)
		takes(t, probe(a), agents.Running, 0)

		w.set(lun, func(u *unit) { u.Active = "activating" })
		takes(t, watching(a), agents.Running, 0)
		takes(t, probe(a), agents.Failed, 0)
		takes(t, watching(units.Script(script, "/usr/lib/ocf/resource.d/own/lun")), agents.Stopped, 0)
	})
}
