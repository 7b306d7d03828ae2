package systemd_test

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"haven/agents/systemd"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/process"
)

// exporter is a service that has no process while it is active, as for a mount, a container or an iSCSI target.
const exporter = "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true\n"

// ask runs an operation with further flags on a unit, and checks its result.
func (m *machine) ask(op protocol.Operation, unit string, want api.Outcome, parts ...string) {
	m.t.Helper()
	m.id++
	op.ID, op.Group, op.Timeout = m.id, "g", 20*time.Second
	op.Resource = config.Resource{Name: unit, Agent: "systemd:" + unit}
	m.manager.Run(op)
	m.holds(want, parts...)
}

// The monitor of a standby, and the probe after haven resource cleanup.
var (
	watch   = protocol.Operation{Action: api.Monitor, Idle: true, Watch: true}
	cleanup = protocol.Operation{Action: api.Probe, Cleaned: true}
)

// awaitState waits until a property of a unit has a value.
func (m *machine) awaitState(unit, property, want string) {
	m.t.Helper()
	m.soon(unit+" has "+property+"="+want, func() error {
		if got := m.show(unit, property); got != want {
			return errors.New(got)
		}
		return nil
	})
}

// realFailedStop: the failure counts until an operator ends it, also for another daemon.
func realFailedStop(t *testing.T) {
	m := newMachine(t)
	m.unit("test-lun.service", exporter+"ExecStop=/bin/sh -c 'echo the LUN is in use; exit 32'\n[Unit]\nCollectMode=inactive-or-failed\n")
	m.run(api.Start, "test-lun", api.Running)
	m.run(api.Stop, "test-lun", api.Failed, "ExecStop=/bin/sh exit code 32", "systemctl reset-failed test-lun.service")
	m.run(api.Stop, "test-lun", api.Failed, "exit code 32")
	m.run(api.Probe, "test-lun", api.Running, "exit code 32")

	m = newMachine(t)
	for _, upheaval := range []string{"daemon-reload", "daemon-reexec"} {
		m.systemctl(upheaval)
		m.run(api.Probe, "test-lun", api.Running, "may still be active")
		m.ask(watch, "test-lun", api.Running)
		m.run(api.Stop, "test-lun", api.Failed, "may still be active")
	}
	m.ask(cleanup, "test-lun", api.Stopped)
	m.ask(watch, "test-lun", api.Stopped)
	m.run(api.Stop, "test-lun", api.Stopped)

	m.run(api.Start, "test-lun", api.Running)
	m.systemctl("stop", "test-lun")
	m.run(api.Monitor, "test-lun", api.Failed, "exit code 32")
	m.systemctl("reset-failed", "test-lun")
	m.run(api.Stop, "test-lun", api.Stopped)
}

// realKindsOfStop tells the failures that can leave something behind from the harmless ones.
func realKindsOfStop(t *testing.T) {
	const (
		daemon  = "[Service]\nExecStart=/bin/sleep infinity\n"
		fails   = "ExecStop=/bin/false\n"
		deafJob = "ExecStartPost=/bin/sh -c '(trap \"\" TERM; exec sleep infinity) &'\n"
	)
	for _, c := range []struct {
		name, text  string
		stop, probe api.Outcome
	}{
		{"daemon", daemon + fails, api.Stopped, api.Stopped},
		{"remaining-daemon", daemon + "RemainAfterExit=yes\n" + fails, api.Stopped, api.Stopped},
		{"daemon-with-hung-command", daemon + "TimeoutStopSec=1\nExecStop=/bin/sleep infinity\n", api.Stopped, api.Stopped},
		{"ignored", exporter + "ExecStop=-/bin/false\n", api.Stopped, api.Stopped},
		{"declared-success", exporter + fails + "SuccessExitStatus=1\n", api.Stopped, api.Stopped},
		{"killed-helper", exporter + deafJob + "TimeoutStopSec=1\nExecStop=/bin/true\n", api.Stopped, api.Stopped},
		{"spared-child", daemon + deafJob + "KillMode=process\nExecStop=/bin/true\n", api.Stopped, api.Stopped},

		{"second-command", exporter + "ExecStop=/bin/true\n" + fails, api.Failed, api.Running},
		{"last-command", exporter + "ExecStopPost=/bin/false\n", api.Failed, api.Running},
		{"missing-command", exporter + "ExecStop=/no/such/program\n", api.Failed, api.Running},
		{"hung-command", exporter + "TimeoutStopSec=1\nExecStop=-/bin/sleep infinity\n", api.Failed, api.Running},
		{"forking", "[Service]\nType=forking\nRemainAfterExit=yes\nExecStart=/bin/true\n" + fails, api.Failed, api.Running},
		{"simple", "[Service]\nRemainAfterExit=yes\nExecStart=/bin/true\n" + fails, api.Failed, api.Running},
		{"unkilled-daemon", daemon + "KillMode=none\n" + fails, api.Unfinished, api.Failed},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := newMachine(t)
			unit := "test-" + c.name + ".service"
			m.unit(unit, c.text)
			m.run(api.Start, unit, api.Running)
			m.runFor(6*time.Second, api.Stop, unit, c.stop)
			m.run(api.Probe, unit, c.probe)
			if c.stop != api.Stopped {
				m.systemctl("daemon-reload")
				m.ask(watch, unit, api.Running)
			}
		})
	}
}

// realNoStopHasFailed: units that have failed in other ways are stopped.
func realNoStopHasFailed(t *testing.T) {
	m := newMachine(t)
	m.unit("test-lun.service", exporter+"ExecStart=/bin/test ! -e /run/test-broken\nExecStop=/bin/true\nExecStopPost=/bin/test ! -e /run/test-broken\n")
	m.run(api.Start, "test-lun", api.Running)
	m.run(api.Stop, "test-lun", api.Stopped)
	if err := os.WriteFile("/run/test-broken", nil, 0o644); err != nil {
		t.Fatal(err)
	}
	defer os.Remove("/run/test-broken")
	m.run(api.Start, "test-lun", api.Failed)
	m.run(api.Stop, "test-lun", api.Stopped)

	m.unit("test-crash.service", sleeper+"RemainAfterExit=yes\nExecStop=/bin/false\n")
	m.run(api.Start, "test-crash", api.Running)
	m.systemctl("kill", "--signal=KILL", "test-crash")
	m.awaitState("test-crash", "ActiveState", "failed")
	m.run(api.Monitor, "test-crash", api.Stopped)
	m.run(api.Stop, "test-crash", api.Stopped)
}

// realSlowStopCommand: a kill would leave the work undone for ever, so the command may finish after the timeout.
func realSlowStopCommand(t *testing.T) {
	m := newMachine(t)
	m.unit("test-lun.service", exporter+"ExecStop=-/bin/sh -c 'until rm /run/test-released; do sleep 0.1; done 2>/dev/null'\n")
	m.run(api.Start, "test-lun", api.Running)
	m.runFor(2*time.Second, api.Stop, "test-lun", api.Unfinished, "deactivating (stop)")
	m.ask(watch, "test-lun", api.Running, "deactivating")
	if err := os.WriteFile("/run/test-released", nil, 0o644); err != nil {
		t.Fatal(err)
	}
	m.run(api.Stop, "test-lun", api.Stopped)
}

func realFailedStopOfMember(t *testing.T) {
	for name, wants := range map[string]string{"wanted": "Wants=test-lun.service\n", "only part of it": ""} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.unit("test-lun.service", exporter+"ExecStop=/bin/false\n[Unit]\nPartOf=test-san.target\n")
			m.unit("test-san.target", "[Unit]\nDescription=SAN\n"+wants)
			m.run(api.Start, "test-san.target", api.Running)
			m.systemctl("start", "test-lun")
			m.run(api.Stop, "test-san.target", api.Failed, "test-lun.service")
			m.run(api.Stop, "test-san.target", api.Failed, "test-lun.service")
			m.ask(watch, "test-san.target", api.Running)
			m.ask(cleanup, "test-san.target", api.Stopped)
			m.run(api.Stop, "test-san.target", api.Stopped)
		})
	}
}

// realUnsettled: a standby finds a unit that is not active yet, and can stop it.
func realUnsettled(t *testing.T) {
	m := newMachine(t)
	m.unit("test-slow.service", slowly(600)+"[Unit]\nPartOf=test-all.target\n")
	m.unit("test-all.target", "[Unit]\nWants=test-slow.service\n")
	m.unit("test-queued.service", sleeper+"[Unit]\nAfter=test-slow.service\n")
	m.unit("test-looping.service", "[Service]\nExecStart=/bin/false\nRestart=always\nRestartSec=1h\n")
	m.systemctl("start", "--no-block", "test-slow", "test-queued", "test-looping")
	m.awaitState("test-looping", "SubState", "auto-restart")
	for _, c := range []struct{ unit, state string }{
		{"test-queued", "inactive (dead), job"},
		{"test-looping", "auto-restart"},
		{"test-all.target", "test-slow.service is activating"},
	} {
		m.ask(watch, c.unit, api.Running, c.state)
		m.runFor(time.Second, api.Probe, c.unit, api.Failed)
		m.run(api.Stop, c.unit, api.Stopped)
		m.ask(watch, c.unit, api.Stopped)
	}
	m.systemctl("start", "--no-block", "test-slow")
	m.ask(watch, "test-slow", api.Running)
	m.run(api.Stop, "test-slow", api.Stopped)
}

// realSharedScope: a program joins the scope in which a process of an earlier start remains.
func realSharedScope(t *testing.T) {
	m := newMachine(t)
	for range 2 {
		cmd := exec.CommandContext(t.Context(), "sleep", "infinity")
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		if err := m.units.Scope(t.Context(), "web", "app", cmd.Process.Pid); err != nil {
			t.Fatal(err)
		}
		if got := process.Cgroup(cmd.Process.Pid); !strings.HasSuffix(got, systemd.ScopeName("web", "app")) {
			t.Errorf("the process is in %s", got)
		}
	}
	if got := m.show(systemd.ScopeName("web", "app"), "Delegate"); got != "yes" {
		t.Errorf("Delegate=%s", got)
	}
}
