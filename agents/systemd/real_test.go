package systemd_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"haven/agents"
	"haven/agents/internal/agentstest"
	"haven/agents/systemd"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
	"haven/internal/diag"
	"haven/resources"
	"haven/test/lab/nspawn"
	"haven/test/lab/scenario"
)

// machine is a disposable host that runs systemd, and the
// executor of a daemon on it.
type machine struct {
	t       *testing.T
	manager *resources.Manager
	results chan protocol.Result
	died    chan protocol.MonitorNow
	units   systemd.Units
	id      uint64
}

// newMachine is this machine. Its units are named test-….
func newMachine(t *testing.T) *machine {
	m := &machine{t: t, results: make(chan protocol.Result, 8), died: make(chan protocol.MonitorNow, 8)}
	m.manager = resources.New(resources.Options{
		Node: "n1", Boot: "boot", Dir: t.TempDir(), Registry: agents.NewRegistry(agents.Options{Unit: m.units.Unit}),
		Now: func() clock.Instant { return clock.Instant{Boot: time.Hour, Raw: time.Hour} },
		Deliver: func(e protocol.Event) {
			switch e := e.(type) {
			case protocol.Result:
				m.results <- e
			case protocol.MonitorNow:
				m.died <- e
			}
		},
	})
	t.Cleanup(m.manager.Close)
	return m
}

// unit writes a unit and makes systemd read it.
func (m *machine) unit(name, text string) {
	m.t.Helper()
	path := filepath.Join("/run/systemd/system", name)
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		m.t.Fatal(err)
	}
	m.systemctl("daemon-reload")
	m.t.Cleanup(func() {
		_, _ = systemctl("kill", "--signal=KILL", name)
		_, _ = systemctl("stop", name)
		_ = os.Remove(path)
		_ = os.RemoveAll(path + ".d")
		_, _ = systemctl("reset-failed", name)
	})
}

func systemctl(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	out, err := exec.CommandContext(ctx, "systemctl", args...).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (m *machine) systemctl(args ...string) string {
	m.t.Helper()
	out, err := systemctl(args...)
	if err != nil {
		m.t.Fatalf("systemctl %s: %v: %s", strings.Join(args, " "), err, out)
	}
	return out
}

// reloads counts the reloads that systemd has reported.
func (m *machine) reloads() string {
	m.t.Helper()
	out, err := exec.Command("sh", "-c", "journalctl --sync; journalctl --quiet --boot --output=cat _PID=1 | grep -c '^Reloading'").CombinedOutput()
	if err != nil {
		m.t.Fatalf("%v: %s", err, out)
	}
	return strings.TrimSpace(string(out))
}

// show is a property of a unit.
func (m *machine) show(unit, property string) string {
	m.t.Helper()
	return m.systemctl("show", "--value", "--property="+property, unit)
}

func (m *machine) begin(action api.Action, unit string, timeout time.Duration) {
	m.id++
	m.manager.Run(protocol.Operation{ID: m.id, Action: action, Group: "g", Timeout: timeout,
		Resource: config.Resource{Name: unit, Agent: "systemd:" + unit}})
}

func (m *machine) result() protocol.Result {
	m.t.Helper()
	select {
	case r := <-m.results:
		return r
	case <-time.After(time.Minute):
		m.t.Fatal("no result")
		return protocol.Result{}
	}
}

// run runs an operation with a deadline of 20 s and checks its result.
func (m *machine) run(action api.Action, unit string, want api.Outcome, parts ...string) time.Duration {
	m.t.Helper()
	return m.runFor(20*time.Second, action, unit, want, parts...)
}

func (m *machine) agent(unit string) *systemd.Agent {
	m.t.Helper()
	a, _, err := m.units.Unit(unit)
	if err != nil {
		m.t.Fatal(err)
	}
	return a.(*systemd.Agent)
}

func (m *machine) runFor(timeout time.Duration, action api.Action, unit string, want api.Outcome, parts ...string) time.Duration {
	m.t.Helper()
	began := time.Now()
	m.begin(action, unit, timeout)
	m.holds(want, parts...)
	return time.Since(began)
}

func (m *machine) holds(want api.Outcome, parts ...string) {
	m.t.Helper()
	r := m.result()
	m.t.Logf("%s: %s %s", r.Action, r.Outcome, r.Reason)
	if r.Outcome != want {
		m.t.Errorf("%s: %s, want %s: %s", r.Action, r.Outcome, want, r.Reason)
	}
	for _, p := range parts {
		if said := diag.Join(r.Reason, r.Output); !strings.Contains(said, p) {
			m.t.Errorf("%s: no %q in %q", r.Action, p, said)
		}
	}
}

// soon waits for a condition.
func (m *machine) soon(what string, so func() error) {
	m.t.Helper()
	deadline := time.Now().Add(20 * time.Second)
	for {
		err := so()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			m.t.Fatalf("%s: %v", what, err)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

const sleeper = "[Service]\nExecStart=/bin/sleep infinity\nRestart=always\n"

// slowly is ready after some seconds.
func slowly(seconds int) string {
	return fmt.Sprintf("[Service]\nType=notify\nNotifyAccess=all\nExecStart=/bin/sh -c 'sleep %d; systemd-notify --ready; exec sleep infinity'\n", seconds)
}

// stubborn is never ready and ignores SIGTERM.
const stubborn = "[Service]\nType=notify\nTimeoutSec=infinity\nExecStart=/bin/sh -c 'trap \"\" TERM; echo I never start; while :; do sleep 1; done'\n"

// TestReal tests the agent on a real systemd. It stops D-Bus and makes
// systemd re-execute, so it needs a dedicated machine: with
// HAVEN_TEST_SYSTEMD=lab it makes one, a container, and runs itself in there with
// HAVEN_TEST_SYSTEMD=1.
func TestReal(t *testing.T) {
	switch os.Getenv("HAVEN_TEST_SYSTEMD") {
	case "lab":
		inContainer(t)
		return
	case "1":
	default:
		t.Skip("it needs a machine with systemd that was made for it: make -C test lab-agent makes one")
	}
	for _, test := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"service", realService},
		{"limits", realLimits},
		{"death", realDeath},
		{"failures", realFailures},
		{"oneshot", realOneshot},
		{"slow start", realSlowStart},
		{"stop kills", realStopKills},
		{"mount", realMount},
		{"enabled", realEnabled},
		{"upheaval", realUpheaval},
		{"given up", realGivenUp},
		{"kept", realKept},
		{"failed stop", realFailedStop},
		{"failed stop of a member", realFailedStopOfMember},
		{"kinds of stop", realKindsOfStop},
		{"no stop has failed", realNoStopHasFailed},
		{"slow stop command", realSlowStopCommand},
		{"unsettled", realUnsettled},
		{"shared scope", realSharedScope},
	} {
		t.Run(test.name, test.run)
	}
}

// inContainer runs TestReal in a container of the systemd lab.
func inContainer(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Minute)
	defer cancel()
	lab, err := nspawn.Open(ctx, scenario.Topology{Nodes: []string{"n1"}, Links: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer lab.Close()
	host, err := lab.Host("n1")
	if err != nil {
		t.Fatal(err)
	}
	self, err := os.ReadFile("/proc/self/exe")
	if err != nil {
		t.Fatal(err)
	}
	const there = "/usr/local/bin/systemd.test"
	if err := host.Put(ctx, there, self, 0o755); err != nil {
		t.Fatal(err)
	}
	out, code, err := host.Run(ctx, "HAVEN_TEST_SYSTEMD=1 "+there+" -test.run '^TestReal$' -test.v -test.timeout 10m")
	t.Logf("in the container:\n%s", out)
	if err != nil || code != 0 {
		t.Errorf("exit code %d, %v; its console:\n%s", code, err, host.Console())
	}
}

// A service has the limits of its own unit, not those of the process that asks for its start.
func realLimits(t *testing.T) {
	m := newMachine(t)
	m.unit("test-limits.service", sleeper+"Type=exec\nLimitNOFILE=123\n")
	m.run(api.Start, "test-limits", api.Running)
	limits, err := os.ReadFile("/proc/" + m.show("test-limits.service", "MainPID") + "/limits")
	if err != nil || !strings.Contains(strings.Join(strings.Fields(string(limits)), " "), "Max open files 123 123 ") {
		t.Errorf("%v\n%s", err, limits)
	}
	m.run(api.Stop, "test-limits", api.Stopped)
}

func realService(t *testing.T) {
	m := newMachine(t)
	m.unit("test-web.service", sleeper)
	m.run(api.Probe, "test-web", api.Stopped)
	reloads := m.reloads()
	m.run(api.Start, "test-web", api.Running)
	if again := m.reloads(); again != reloads {
		t.Errorf("for a unit that systemd did not know all files were read anew: %s times, then %s", reloads, again)
	}
	if got := m.show("test-web.service", "Restart"); got != "no" {
		t.Errorf("Restart=%s", got)
	}
	if got := m.show("test-web.service", "Before"); !strings.Contains(got, "haven-units.target") {
		t.Errorf("Before=%s", got)
	}
	if got := m.show("haven-units.target", "ActiveState"); got != "active" {
		t.Errorf("the target is %s", got)
	}
	if got := m.show("haven-units.target", "Before"); !strings.Contains(got, "havend.service") {
		t.Errorf("the target is not ordered: Before=%s", got)
	}
	main := m.show("test-web.service", "MainPID")
	m.run(api.Start, "test-web", api.Running)
	m.run(api.Monitor, "test-web", api.Running)
	if again := m.show("test-web.service", "MainPID"); again != main {
		t.Error("what ran was started again")
	}
	m.run(api.Stop, "test-web", api.Stopped)
	m.run(api.Stop, "test-web", api.Stopped)
	m.run(api.Monitor, "test-web", api.Stopped)
	if got := m.show("test-web.service", "Restart"); got != "no" {
		t.Errorf("after the stop Restart=%s", got)
	}
	if released, err := m.agent("test-web").Release(t.Context()); err != nil || !released {
		t.Error(released, err)
	}
	m.soon("after the release it is as it was", func() error {
		if got := m.show("test-web.service", "Restart"); got != "always" {
			return errors.New("Restart=" + got)
		}
		return nil
	})
	if _, err := os.Stat("/run/systemd/system/test-web.service.d"); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the drop-in is left: %v", err)
	}
}

// realDeath: a unit whose process is killed is noticed at once, and not
// started again by systemd.
func realDeath(t *testing.T) {
	m := newMachine(t)
	m.unit("test-web.service", sleeper)
	m.run(api.Start, "test-web", api.Running)
	killed := time.Now()
	m.systemctl("kill", "--signal=KILL", "test-web.service")
	select {
	case <-m.died:
		t.Logf("noticed after %s", time.Since(killed))
	case <-time.After(10 * time.Second):
		t.Fatal("nobody has noticed")
	}
	m.run(api.Monitor, "test-web", api.Stopped, "Result=signal", "signal 9")
	m.run(api.Start, "test-web", api.Running)
	for range 6 { // systemd's own limit of starts does not count
		m.run(api.Stop, "test-web", api.Stopped)
		m.run(api.Start, "test-web", api.Running)
	}
}

func realFailures(t *testing.T) {
	m := newMachine(t)
	m.unit("test-bad.service", "[Service]\nType=forking\nExecStart=/bin/sh -c 'echo no configuration here >&2; exit 3'\n")
	m.run(api.Start, "test-bad", api.Failed, `its job ended with "failed"`,
		"Result=exit-code", "ExecStart=/bin/sh exit code 3", "no configuration here")
	m.unit("test-short.service", "[Service]\nExecStart=/bin/sh -c 'echo bye; sleep 0.1; exit 7'\nRestart=always\n")
	m.run(api.Start, "test-short", api.Failed, "afterwards", "main process exit code 7", "bye")
	m.unit("test-child.service", "[Unit]\nRequires=test-bad.service\nAfter=test-bad.service\n"+sleeper)
	m.run(api.Start, "test-child", api.Failed, `"dependency"`)
	m.unit("test-cond.service", "[Unit]\nConditionPathExists=/nowhere\n"+sleeper)
	m.run(api.Start, "test-cond", api.Failed, "condition")
	m.unit("test-limit.service", "[Service]\nType=notify\nTimeoutStartSec=1\nExecStart=/bin/sleep infinity\n")
	m.run(api.Start, "test-limit", api.Failed, "timeout", "TimeoutStartSec is 1s")
	m.run(api.Start, "test-nowhere", api.Unable, "was not found on this node")
	m.run(api.Probe, "test-nowhere", api.Stopped)
	m.run(api.Stop, "test-nowhere", api.Stopped)
	if err := os.Symlink("/dev/null", "/run/systemd/system/test-masked.service"); err != nil {
		t.Fatal(err)
	}
	defer os.Remove("/run/systemd/system/test-masked.service")
	m.systemctl("daemon-reload")
	m.run(api.Start, "test-masked", api.Unable, "is masked")
	m.run(api.Stop, "test-masked", api.Stopped)
}

func realOneshot(t *testing.T) {
	m := newMachine(t)
	m.unit("test-once.service", "[Service]\nType=oneshot\nExecStart=/bin/true\n")
	m.run(api.Start, "test-once", api.Unmonitored, "RemainAfterExit=yes")
	m.run(api.Stop, "test-once", api.Stopped)
	m.unit("test-stays.service", "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true\n")
	m.run(api.Start, "test-stays", api.Running)
	m.run(api.Monitor, "test-stays", api.Running)
	m.run(api.Stop, "test-stays", api.Stopped)
	m.unit("test-t@.service", sleeper)
	m.run(api.Start, "test-t@one", api.Running)
	m.run(api.Stop, "test-t@one", api.Stopped)
}

// realSlowStart: a start that reaches its deadline is undone.
func realSlowStart(t *testing.T) {
	m := newMachine(t)
	m.unit("test-slow.service", slowly(600))
	took := m.runFor(2*time.Second, api.Start, "test-slow", api.Failed, "timed out after 2s", "activating (start)", "TimeoutStartSec")
	if took > 7*time.Second {
		t.Errorf("it took %s", took)
	}
	if got := m.show("test-slow.service", "ActiveState"); got != "failed" && got != "inactive" {
		t.Errorf("it is %s", got)
	}
	m.unit("test-stubborn.service", stubborn)
	m.runFor(2*time.Second, api.Start, "test-stubborn", api.Failed, "timed out after 2s", "I never start")
	m.run(api.Monitor, "test-stubborn", api.Stopped)

	m.unit("test-holy.service", stubborn+"SendSIGKILL=no\n")
	m.runFor(2*time.Second, api.Start, "test-holy", api.Failed, "timed out after 2s")
	m.runFor(3*time.Second, api.Monitor, "test-holy", api.Failed, "deactivating")
	m.runFor(3*time.Second, api.Stop, "test-holy", api.Unfinished, "deactivating")
	m.systemctl("kill", "--signal=KILL", "test-holy.service")
	m.run(api.Stop, "test-holy", api.Stopped)
}

func realStopKills(t *testing.T) {
	m := newMachine(t)
	m.unit("test-deaf.service", "[Service]\nTimeoutStopSec=600\nExecStart=/bin/sh -c 'trap \"\" TERM; while :; do sleep 1; done'\n")
	m.run(api.Start, "test-deaf", api.Running)
	m.runFor(4*time.Second, api.Stop, "test-deaf", api.Stopped, "was killed", "TimeoutStopSec is 10m0s")
}

func realMount(t *testing.T) {
	m := newMachine(t)
	m.unit("mnt-test.mount", "[Mount]\nWhat=none\nWhere=/mnt/test\nType=tmpfs\n")
	m.run(api.Start, "mnt-test.mount", api.Running)
	holder, err := os.Create("/mnt/test/held")
	if err != nil {
		t.Fatal(err)
	}
	m.run(api.Stop, "mnt-test.mount", api.Failed, `"failed"`, "active (mounted)")
	m.run(api.Monitor, "mnt-test.mount", api.Running)
	holder.Close()
	m.run(api.Stop, "mnt-test.mount", api.Stopped)
}

func realEnabled(t *testing.T) {
	m := newMachine(t)
	m.unit("test-boot.service", sleeper+"[Install]\nWantedBy=multi-user.target\n")
	doubts := func() string {
		a, _, err := m.units.Unit("test-boot")
		if err != nil {
			t.Fatal(err)
		}
		return strings.Join(agentstest.Warnings(t, a, nil, &config.Group{Resources: []config.Resource{{}}}, 0), "\n")
	}
	if got := doubts(); got != "" {
		t.Errorf("disabled: %s", got)
	}
	m.systemctl("enable", "--runtime", "test-boot.service")
	if got := doubts(); !strings.Contains(got, "is enabled: it is started at boot") {
		t.Errorf("enabled: %q", got)
	}
	m.unit("test-trigger.socket", "[Socket]\nListenStream=/run/test.sock\nService=test-boot.service\n[Install]\nWantedBy=sockets.target\n")
	m.systemctl("enable", "--runtime", "test-trigger.socket")
	m.systemctl("start", "test-trigger.socket")
	if got := doubts(); !strings.Contains(got, "is also started by test-trigger.socket") {
		t.Errorf("with a socket: %q", got)
	}
	m.systemctl("disable", "--runtime", "--now", "test-trigger.socket")
	// It can be run all the same, and systemd knows what is done to it.
	m.run(api.Start, "test-boot", api.Running)
	if got := m.show("test-boot.service", "Restart"); got != "no" {
		t.Errorf("Restart=%s", got)
	}
	m.run(api.Stop, "test-boot", api.Stopped)
	if released, err := m.agent("test-boot").Release(t.Context()); err != nil || !released {
		t.Error(released, err)
	}
	m.soon("after the release it is as it was", func() error {
		if got := m.show("test-boot.service", "Restart"); got != "always" {
			return errors.New("Restart=" + got)
		}
		return nil
	})
	m.systemctl("disable", "--runtime", "test-boot.service")
}

// realUpheaval: systemd reloads and re-executes, and D-Bus is
// restarted or down, all in the middle of a start: the job is not lost.
func realUpheaval(t *testing.T) {
	m := newMachine(t)
	m.unit("test-slow.service", slowly(3))
	for name, upheaval := range map[string]func(){
		"daemon-reload":  func() { m.systemctl("daemon-reload") },
		"daemon-reexec":  func() { m.systemctl("daemon-reexec") },
		"dbus restarted": func() { m.systemctl("restart", "dbus.service") },
		"dbus killed":    func() { m.systemctl("kill", "--signal=KILL", "dbus.service") },
		"dbus away":      func() { m.systemctl("stop", "dbus.socket", "dbus.service") },
		"both anew":      func() { m.systemctl("kill", "--signal=KILL", "dbus.service"); m.systemctl("daemon-reexec") },
	} {
		t.Run(name, func(t *testing.T) {
			m.t = t
			began := time.Now()
			m.begin(api.Start, "test-slow", 20*time.Second)
			m.soon("it is being started", func() error {
				if got := m.show("test-slow.service", "ActiveState"); got != "activating" {
					return errors.New(got)
				}
				return nil
			})
			upheaval()
			m.holds(api.Running)
			if took := time.Since(began); took < 2*time.Second || took > 8*time.Second {
				t.Errorf("it took %s", took)
			}
			m.run(api.Monitor, "test-slow", api.Running)
			m.run(api.Stop, "test-slow", api.Stopped)
			m.systemctl("start", "dbus.socket")
		})
	}
	// The same with a start that fails meanwhile.
	m.t = t
	m.unit("test-fails.service", "[Service]\nType=forking\nExecStart=/bin/sh -c 'sleep 2; echo no luck; exit 5'\n")
	m.begin(api.Start, "test-fails", 20*time.Second)
	m.soon("it is being started", func() error {
		if got := m.show("test-fails.service", "ActiveState"); got != "activating" {
			return errors.New(got)
		}
		return nil
	})
	m.systemctl("daemon-reexec")
	m.holds(api.Failed, "exit code 5", "no luck")
}

// realGivenUp: a unit whose processes must not be killed, as MariaDB's, does not end. For
// systemd it has failed, and it runs and writes on.
func realGivenUp(t *testing.T) {
	m := newMachine(t)
	m.unit("stubborn.service", `[Service]
SendSIGKILL=no
TimeoutStopSec=1
ExecStart=/bin/sh -c "trap '' TERM; while :; do sleep 0.1; done"
`)
	m.run(api.Start, "stubborn", api.Running)
	m.runFor(8*time.Second, api.Stop, "stubborn", api.Unfinished, "given up on stubborn.service")
	m.run(api.Probe, "stubborn", api.Failed, "given up on stubborn.service")
	m.systemctl("kill", "--signal=KILL", "stubborn")
	m.run(api.Stop, "stubborn", api.Stopped)
}

// realKept is a unit that is kept running: its own Restart= stays, and it can be started after
// any kind of exit.
func realKept(t *testing.T) {
	m := newMachine(t)
	const unit = "test-kept.service"
	m.unit(unit, "[Service]\nExecStart=/bin/sleep infinity\nRestart=on-failure\n[Install]\nWantedBy=multi-user.target\n")
	m.systemctl("enable", "--runtime", unit)
	defer m.systemctl("disable", "--runtime", unit)
	if err := m.units.Active(t.Context(), "test-kept"); err == nil || err.Error() != unit+" is inactive (dead)" {
		t.Errorf("before: %v", err)
	}
	kept := m.units.Kept("test-kept", resources.Programs{}, slog.New(slog.NewTextHandler(t.Output(), nil)))
	for _, how := range [][]string{nil, {"stop", unit}, {"kill", "--signal=TERM", unit}, {"kill", "--signal=KILL", unit}} {
		before := m.show(unit, "MainPID")
		if how != nil {
			m.systemctl(how...)
		}
		m.soon(fmt.Sprintf("it runs after %q", how), func() error {
			if kept.Watch(t.Context(), 0, false).State.IsDown() {
				kept.Start(t.Context())
			}
			if now := m.show(unit, "MainPID"); now == "0" || now == before {
				return errors.New("its main process is " + now)
			}
			return m.units.Active(t.Context(), "test-kept")
		})
	}
	if got := m.show(unit, "Restart") + " " + m.show(unit, "Before"); !strings.HasPrefix(got, "on-failure") || !strings.Contains(got, "haven-units.target") {
		t.Errorf("Restart=, Before=: %s", got)
	}
	m.systemctl("stop", unit)
	m.systemctl("mask", "--runtime", "--now", "test-masked.service")
	defer m.systemctl("unmask", "--runtime", "test-masked.service")
	if err := m.units.Active(t.Context(), "test-masked"); err == nil || !strings.Contains(err.Error(), "systemctl unmask") {
		t.Errorf("masked: %v", err)
	}
}
