package fencing

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
	"haven/internal/process"
	"haven/resources"
	"haven/test/support/machine"
)

// realAgents is a Fencer that runs real programs.
type realAgents struct {
	*Fencer
	dir     string
	results chan protocol.FenceResult
	health  chan protocol.FenceHealth
}

func newRealAgents(t testing.TB) *realAgents {
	s := &realAgents{dir: t.TempDir(), results: make(chan protocol.FenceResult, 100), health: make(chan protocol.FenceHealth, 100)}
	s.Fencer = New(Options{
		Node: "n0", Dirs: []string{s.dir, "/usr/sbin"}, RetryInterval: 10 * time.Millisecond, FirstCheck: time.Millisecond,
		Runner:   resources.Programs{Dir: filepath.Join(s.dir, "run"), Boot: "boot", Purpose: "fencing"},
		IsOnline: func(context.Context, string) bool { return true },
		Now: func() clock.Instant {
			var b, r unix.Timespec
			_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &b)
			_ = unix.ClockGettime(unix.CLOCK_MONOTONIC_RAW, &r)
			return clock.Instant{Boot: time.Duration(b.Nano()), Raw: time.Duration(r.Nano())}
		},
		Deliver: func(ev protocol.Event) {
			switch ev := ev.(type) {
			case protocol.FenceResult:
				s.results <- ev
			case protocol.FenceHealth:
				s.health <- ev
			}
		},
	})
	t.Cleanup(s.Close)
	return s
}

// agent writes a fence agent. The script finds the action in $action, its whole input in
// $in, and the test's directory in $dir.
func (s *realAgents) agent(t testing.TB, name, script string) {
	t.Helper()
	text := fmt.Sprintf(`#!/bin/sh
dir=%s
in=$(cat)
action=$(printf '%%s\n' "$in" | sed -n 's/^action=//p' | tail -1)
if [ "$action" = metadata ]; then
cat <<'END'
%s
END
exit 0
fi
%s`, s.dir, plainMetadata, script)
	if err := os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
}

func (s *realAgents) fenceN1(t testing.TB, d ...config.FenceDevice) protocol.FenceResult {
	t.Helper()
	s.Fence(protocol.Fence{ID: 1, Target: "n1", Devices: d})
	return s.result(t)
}

func (s *realAgents) result(t testing.TB) protocol.FenceResult {
	t.Helper()
	select {
	case r := <-s.results:
		return r
	case <-time.After(time.Minute):
		t.Fatal("no result within a minute")
		panic("unreachable")
	}
}

// ended fails if a process whose PID is in the file is still running.
func (s *realAgents) ended(t testing.TB, file string, least int) {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(s.dir, file))
	if err != nil {
		t.Fatal(err)
	}
	numbers := strings.Fields(string(b))
	if len(numbers) < least {
		t.Fatalf("%d PIDs recorded, want %d", len(numbers), least)
	}
	for _, text := range numbers {
		pid, err := strconv.Atoi(text)
		if err != nil {
			t.Fatal(err)
		}
		if p, err := process.Read(pid); err == nil && !p.Exited() {
			t.Errorf("%s is alive", p)
		}
	}
	if left, _ := os.ReadDir(filepath.Join(s.dir, "run", "operations")); len(left) > 0 {
		t.Errorf("%d records of operations left", len(left))
	}
}

func TestRealAgent(t *testing.T) {
	s := newRealAgents(t)
	s.agent(t, "fence_x", `printf '%s\n---\n' "$in" >>$dir/said
case $action in
off) touch $dir/off;;
on) rm $dir/off; kill -0 $$; mv $dir/said $dir/done;;
status) if [ -e $dir/off ]; then exit 2; fi;;
esac
exit 0
`)
	d := device("x", 1, "n1")
	d.Params = map[string]string{"ip": "10.0.0.1 with = and \"quotes\"", "password": "p"}
	wantResult(t, s.fenceN1(t, d), true, "powered off by x")
	done := filepath.Join(s.dir, "done")
	eventually(t, func() bool { _, err := os.Stat(done); return err == nil })
	b, err := os.ReadFile(done)
	if err != nil {
		t.Fatal(err)
	}
	want := ""
	for _, action := range []string{"off", "status", "on"} {
		want += "ip=10.0.0.1 with = and \"quotes\"\npassword=p\nnodename=n1\nplug=n1\naction=" + action + "\n---\n"
	}
	if string(b) != want {
		t.Errorf("sent\n%s\nwant\n%s", b, want)
	}
}

// checked waits for the next health check result.
func (s *realAgents) checked(t testing.TB) protocol.FenceHealth {
	t.Helper()
	select {
	case h := <-s.health:
		return h
	case <-time.After(time.Minute):
		t.Fatal("no check within a minute")
		panic("unreachable")
	}
}

func eventually(t testing.TB, ok func() bool) {
	t.Helper()
	deadline := time.Now().Add(30 * time.Second)
	for !ok() {
		if time.Now().After(deadline) {
			t.Fatal("condition not met within 30 s")
		}
		time.Sleep(5 * time.Millisecond) // callers wait for a file, so poll
	}
}

// The agent ignores SIGTERM and has two children, one in its own session. All three must
// be killed at the timeout.
func TestHangingAgent(t *testing.T) {
	s := newRealAgents(t)
	s.agent(t, "fence_x", `trap '' TERM HUP INT
echo $$ >>$dir/pids
( trap '' TERM; echo $(exec sh -c 'echo $PPID') >>$dir/pids; sleep 600 ) &
setsid sh -c 'trap "" TERM; echo $$ >>'$dir'/pids; sleep 600; :' &
while [ $(wc -l <$dir/pids) -lt 3 ]; do sleep 0.01; done
touch $dir/ready
sleep 600
`)
	d := device("x", 1, "n1")
	d.Timeout = 3 * time.Second
	began := time.Now()
	wantResult(t, s.fenceN1(t, d), false, "off: timed out after 3s")
	if took := time.Since(began); took < 3*time.Second || took > 20*time.Second {
		t.Errorf("took %s", took)
	}
	if _, err := os.Stat(filepath.Join(s.dir, "ready")); err != nil {
		t.Error("the agent had not started everything: ", err)
	}
	s.ended(t, "pids", 3)
}

// Close kills the programs of a fencing attempt in progress.
func TestCloseEndsPrograms(t *testing.T) {
	s := newRealAgents(t)
	s.agent(t, "fence_x", `trap '' TERM
sleep 600 & echo $$ $! >$dir/pids.new
mv $dir/pids.new $dir/pids
sleep 600
`)
	s.Fence(protocol.Fence{ID: 1, Target: "n1", Devices: []config.FenceDevice{device("x", 1, "n1")}})
	eventually(t, func() bool { _, err := os.Stat(filepath.Join(s.dir, "pids")); return err == nil })
	s.Close()
	s.ended(t, "pids", 2)
	if len(s.results) > 0 {
		t.Errorf("a closed Fencer gave %+v", <-s.results)
	}
}

// An agent may print megabytes, or never read its input.
func TestFlood(t *testing.T) {
	s := newRealAgents(t)
	s.agent(t, "fence_x", `[ $action = status ] && exit 2
head -c 5000000 /dev/zero | tr '\0' x
echo; echo "the end" >&2
[ $action = off ]
`)
	d := device("x", 1, "n1")
	d.Action = "off"
	wantResult(t, s.fenceN1(t, d), true)
	s.agent(t, "fence_y", `yes "no end" | head -c 3000000; echo; echo "what matters" >&2; exit 1`)
	d.Agent, d.Retries = "fence_y", 0
	r := s.fenceN1(t, d)
	wantResult(t, r, false, "exit code 1", "what matters")
	if len(r.Reason)+len(r.Output) > 2000 {
		t.Errorf("a reason of %d bytes", len(r.Reason))
	}
	if err := os.WriteFile(filepath.Join(s.dir, "fence_z"), []byte("#!/bin/sh\nexec </dev/null\necho deaf; exit 1\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	d.Agent, d.Params = "fence_z", map[string]string{"x": strings.Repeat("y", 1<<20)}
	wantResult(t, s.fenceN1(t, d), false, "exit code 1: deaf")
}

func TestAgentsThatCannotRun(t *testing.T) {
	s := newRealAgents(t)
	d := device("x", 1, "n1")
	d.Retries = 0
	for text, want := range map[string]string{
		"#!/no/such/interpreter\n": "interpreter",
		"#!/bin/sh\nkill -9 $$\n":  "exit code 137",
	} {
		if err := os.WriteFile(filepath.Join(s.dir, "fence_x"), []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
		wantResult(t, s.fenceN1(t, d), false, "x (fence_x): off", want)
	}
	if err := os.Chmod(filepath.Join(s.dir, "fence_x"), 0o644); err != nil {
		t.Fatal(err)
	}
	wantResult(t, s.fenceN1(t, d), false, "not executable: chmod +x")
}

// TestFenceDummy runs Debian's unmodified test agent.
func TestFenceDummy(t *testing.T) {
	machine.Need(t, "/usr/sbin/fence_dummy")
	s := newRealAgents(t)
	status := filepath.Join(s.dir, "status")
	if err := os.WriteFile(status, []byte("on"), 0o600); err != nil {
		t.Fatal(err)
	}
	state := func() string { b, _ := os.ReadFile(status); return string(b) }
	d := config.FenceDevice{
		Name: "dummy", Agent: "fence_dummy", Targets: []string{"n1"}, Level: 1, Action: "off", Timeout: time.Minute,
		Params: map[string]string{"status_file": status},
	}
	wantResult(t, s.fenceN1(t, d), true, "powered off by dummy")
	if state() != "off" {
		t.Errorf("power state is %q", state())
	}
	wantResult(t, s.fenceN1(t, d), true) // a node that is already off counts as fenced
	d.Action = "reboot"
	wantResult(t, s.fenceN1(t, d), true)
	eventually(t, func() bool { return state() == "on" })

	d.MonitorInterval = time.Hour
	s.Configure(configuration(d))
	if h := s.checked(t); !h.OK {
		t.Errorf("health %+v", h)
	}
	d.Params = map[string]string{"status_file": status, "type": "fail", "power_timeout": "1"}
	wantResult(t, s.fenceN1(t, d), false, "dummy (fence_dummy): off failed with exit code 1: Failed: Timed out waiting to power OFF")
	if state() != "on" {
		t.Errorf("power state is %q", state())
	}
	// Fencing fails if the device exceeds its timeout.
	d.Params = map[string]string{"status_file": status, "delay": "30"}
	d.Timeout = 3 * time.Second
	wantResult(t, s.fenceN1(t, d), false, "timed out after 3s")
	if state() != "on" {
		t.Errorf("power state is %q", state())
	}
}

// A real agent's error for an unreachable device is reported, without the password.
func TestDeviceAway(t *testing.T) {
	machine.Need(t, "/usr/sbin/fence_dummy")
	s := newRealAgents(t)
	d := config.FenceDevice{Name: "bmc", Agent: "fence_redfish", Targets: []string{"n1"}, Timeout: time.Minute, MonitorInterval: time.Hour,
		Params: map[string]string{"ip": "127.0.0.1", "ipport": "1", "username": "x", "password": "hush-hush", "ssl_insecure": "1"}}
	s.Configure(configuration(d))
	if h := s.checked(t); h.OK || !strings.Contains(h.Reason, "status of n1 failed with exit code 1") ||
		!strings.Contains(string(h.Output), "Max retries exceeded") || strings.Contains(h.Reason+string(h.Output), "hush") {
		t.Errorf("health %+v", h)
	}
	wantResult(t, s.fenceN1(t, d), false, "off failed with exit code 1", "Max retries exceeded")
}

// Every agent in fence-agents must return metadata that Haven can parse. The test also
// pins the capabilities that fencing and Check rely on.
func TestAllMetadata(t *testing.T) {
	machine.Slow(t)
	machine.Need(t, "/usr/sbin/fence_dummy")
	paths, err := filepath.Glob("/usr/sbin/fence_*")
	if err != nil || len(paths) < 50 {
		t.Fatalf("%d fence agents: %v", len(paths), err)
	}
	p := &Programs{Runner: resources.Programs{}, Dirs: []string{"/usr/sbin"}}
	var mu sync.Mutex
	known := map[string]*agentMetadata{}
	var work sync.WaitGroup
	slots := make(chan struct{}, 4)
	for _, path := range paths {
		name := filepath.Base(path)
		if name == "fence_legacy" {
			continue // Pacemaker's; on Debian 13 it needs a module that its package does not depend on
		}
		work.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			m, err := p.metadata(t.Context(), name)
			if name == "fence_ack_manual" { // prompts at a terminal
				if err == nil {
					t.Errorf("%s: got %+v", name, m)
				}
				return
			}
			if err != nil {
				t.Error(err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			known[name] = m
		})
	}
	work.Wait()
	var fabric, mute []string
	for name, m := range known {
		if len(m.Params) < 3 || !m.hasAction("metadata") {
			t.Errorf("%s: %+v", name, m)
		}
		if plug, ok := m.plug(); ok && plug.Deprecated {
			t.Errorf("%s: the plug goes to the deprecated %s", name, plug.Name)
		}
		if m.isFabric() {
			fabric = append(fabric, name)
		}
		if !m.hasAction("status") {
			mute = append(mute, name)
		}
	}
	for name, want := range map[string]string{"fence_ipmilan": "plug", "fence_apc": "plug", "fence_virsh": "plug", "fence_dummy": ""} {
		if plug, _ := known[name].plug(); plug.Name != want {
			t.Errorf("%s: plug is called %q, want %q", name, plug.Name, want)
		}
	}
	t.Logf("%d agents; cut off only: %s; without status: %s", len(known), strings.Join(fabric, " "), strings.Join(mute, " "))
	for _, name := range []string{"fence_scsi", "fence_mpath", "fence_brocade"} {
		if !strings.Contains(strings.Join(fabric, " "), name) {
			t.Errorf("%s is not recognized as a fabric agent", name)
		}
	}
}

// A metadata query also ends at its deadline.
func TestDescriptionHangs(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "fence_x"), []byte("#!/bin/sh\nsleep 600\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	p := &Programs{Runner: resources.Programs{}, Dirs: []string{dir}}
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	m, err := p.metadata(ctx, "fence_x")
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %+v, %v", m, err)
	}
}
