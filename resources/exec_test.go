package resources_test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/process"
)

func (b *fixture) command(params ...string) config.Resource {
	r := config.Resource{Name: "svc", Agent: "exec", Params: map[string]string{}, StopTimeout: 2 * time.Second}
	for i := 0; i < len(params); i += 2 {
		r.Params[params[i]] = strings.ReplaceAll(params[i+1], "DIR", b.dir)
	}
	return r
}

// pid waits for a command to write to the file and returns the last pid in it.
func (b *fixture) pid(file string) int {
	b.t.Helper()
	var lines []string
	until(b.t, 10*time.Second, "a process id in "+file, func() bool {
		lines = b.lines(file)
		return len(lines) > 0
	})
	pid, err := strconv.Atoi(lines[len(lines)-1])
	if err != nil {
		b.t.Fatal(err)
	}
	return pid
}

func (b *fixture) noSuspect(span time.Duration) {
	b.t.Helper()
	select {
	case s := <-b.suspects:
		b.t.Errorf("suspected %+v", s)
	case <-time.After(span):
	}
}

func TestExec(t *testing.T) {
	b := newFixture(t)
	r := b.command("command", "echo $$ >> DIR/pids; echo hello; exec sleep 600")
	b.want(api.Stopped, api.Probe, r)
	b.want(api.Stopped, api.Stop, r)
	b.want(api.Running, api.Start, r)
	b.want(api.Running, api.Start, r)
	b.want(api.Running, api.Monitor, r)
	until(t, 10*time.Second, "its output", func() bool { return len(b.lines("exec/web+svc.log")) > 0 })
	pid := b.pid("pids")
	if n := len(b.lines("pids")); n != 1 {
		t.Fatalf("started %d times", n)
	}
	p, err := process.Read(pid)
	if err != nil || p.Session != pid || p.Group != pid {
		t.Errorf("%+v, %v: not in a session of its own", p, err)
	}
	if log := b.lines("exec/web+svc.log"); len(log) != 1 || log[0] != "hello" {
		t.Errorf("log: %v", log)
	}

	// It is killed: noticed at once, and started again.
	syscall.Kill(pid, syscall.SIGKILL)
	select {
	case s := <-b.suspects:
		if s != (protocol.MonitorNow{Group: "web", Resource: "svc"}) {
			t.Errorf("got %+v", s)
		}
	case <-time.After(10 * time.Second):
		t.Fatal("its end was not noticed")
	}
	b.want(api.Stopped, api.Monitor, r)
	b.want(api.Running, api.Start, r)
	b.want(api.Stopped, api.Stop, r)
	b.noSuspect(100 * time.Millisecond) // stopped on purpose
	b.gone("pids", 2)
}

// TestExecReason: an earlier start's output is not given as the reason for this one's failure.
func TestExecReason(t *testing.T) {
	b := newFixture(t)
	r := b.command("command", "test -e DIR/again || echo old trouble; touch DIR/again; exit 1", "settle", "5s")
	if res := b.want(api.Failed, api.Start, r); !strings.HasSuffix(message(res), ": old trouble") {
		t.Errorf("the output is missing: %s", message(res))
	}
	if res := b.want(api.Failed, api.Start, r); res.Output != "" || strings.Contains(message(res), "old trouble") {
		t.Errorf("want no output: %s", message(res))
	}
}

// TestFirstMonitor: a resource that reports a successful start is checked soon, not only after its
// interval.
func TestFirstMonitor(t *testing.T) {
	b := newFixture(t)
	r := b.command("command", "exec sleep 600")
	r.MonitorInterval = 20 * time.Second
	b.want(api.Running, api.Start, r)
	select {
	case <-b.suspects:
	case <-time.After(10 * time.Second):
		t.Fatal("nobody has looked")
	}
}

func TestExecArguments(t *testing.T) {
	b := newFixture(t)
	b.script("prog", "#!/bin/sh\necho \"$#:$1:$2\" >> DIR/args\nexec sleep 600\n")
	r := config.Resource{Name: "svc", Agent: "exec", Args: []string{filepath.Join(b.scripts, "prog"), "a b", "$HOME"}}
	b.want(api.Running, api.Start, r)
	var text []byte // a command counts as started before it has done anything
	until(t, 5*time.Second, "its arguments", func() bool {
		text, _ = os.ReadFile(filepath.Join(b.dir, "args"))
		return len(text) > 0
	})
	if string(text) != "2:a b:$HOME\n" {
		t.Errorf("arguments: %q", text)
	}
	b.want(api.Stopped, api.Stop, r)
}

// TestExecAdopted restarts the daemon: the command goes on, is adopted and
// watched.
func TestExecAdopted(t *testing.T) {
	b := newFixture(t)
	r := b.command("command", "echo $$ >> DIR/pids; exec sleep 600")
	b.want(api.Running, api.Start, r)
	b.Close()
	next := b.manager()
	defer next.Close()
	b.Manager = next
	if err := b.KillOrphans()(""); err != nil {
		t.Fatal(err)
	}
	b.want(api.Running, api.Probe, r)
	b.want(api.Running, api.Start, r)
	b.noSuspect(50 * time.Millisecond)
	syscall.Kill(b.pid("pids"), syscall.SIGKILL)
	select {
	case <-b.suspects:
	case <-time.After(10 * time.Second):
		t.Fatal("its end was not noticed")
	}
	if n := len(b.lines("pids")); n != 1 {
		t.Errorf("started %d times", n)
	}
}

func TestExecEndsAtOnce(t *testing.T) {
	b := newFixture(t)
	r := b.command("command", "echo cannot bind to port 80 >&2; exit 1", "settle", "10s")
	if res := b.want(api.Failed, api.Start, r); !strings.Contains(message(res), "exited") || !strings.Contains(message(res), "cannot bind to port 80") {
		t.Errorf("reason: %s", res.Reason)
	}
	b.want(api.Stopped, api.Probe, r)
	if res := b.want(api.Unable, api.Start,
		config.Resource{Name: "svc", Agent: "exec", Args: []string{"/no/such/program"}}); !strings.Contains(message(res), "was not found on this node") {
		t.Errorf("reason: %s", res.Reason)
	}
	b.noSuspect(50 * time.Millisecond)
}

// TestExecStopsAll stops a command that ignores SIGTERM, with children in
// other sessions.
func TestExecStopsAll(t *testing.T) {
	b := newFixture(t)
	r := b.command("stop_wait", "200ms", "command", `trap "" TERM; echo $$ >> DIR/pids
setsid sh -c 'trap "" TERM; echo $$ >> DIR/pids; while :; do sleep 1; done' &
( setsid sh -c 'trap "" TERM; echo $$ >> DIR/pids; while :; do sleep 1; done' & )
while :; do sleep 1; done`)
	b.want(api.Running, api.Start, r)
	until(t, 5*time.Second, "three processes", func() bool { return len(b.lines("pids")) == 3 })
	b.want(api.Stopped, api.Stop, r)
	b.gone("pids", 3)

	// The leader is gone, its child is not: that is not "stopped".
	r = b.command("command", `echo $$ >> DIR/more; setsid sh -c 'echo $$ >> DIR/more; while :; do sleep 1; done' & while :; do sleep 1; done`)
	b.want(api.Running, api.Start, r)
	until(t, 5*time.Second, "two processes", func() bool { return len(b.lines("more")) == 2 })
	for _, s := range b.lines("more") {
		pid, _ := strconv.Atoi(s)
		if p, err := process.Read(pid); err == nil && p.Parent == os.Getpid() {
			syscall.Kill(pid, syscall.SIGKILL)
		}
	}
	<-b.suspects
	if res := b.want(api.Failed, api.Monitor, r); !strings.Contains(message(res), "has exited, but its child processes are still running") {
		t.Errorf("reason: %s", res.Reason)
	}
	b.want(api.Stopped, api.Stop, r)
	b.gone("more", 2)
}
