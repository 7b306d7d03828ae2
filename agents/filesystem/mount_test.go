package filesystem_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"haven/agents"
	"haven/agents/filesystem"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
	"haven/internal/diag"
	"haven/internal/process"
	"haven/resources"
)

// fixture is a daemon's resource layer with this one agent.
type fixture struct {
	standby bool // monitors are those of a standby
	// unable qualifies standby: an earlier monitor has found a prerequisite missing, so that monitors are no mere watch.
	unable bool

	t        testing.TB
	dir      string // run directory
	agent    *filesystem.Agent
	manager  *resources.Manager
	mu       sync.Mutex
	results  map[uint64]chan protocol.Result
	suspects chan protocol.MonitorNow
	progress []string // of all starts
	id       uint64
	earlier  []config.Resource // in the group of what is done
}

func newFixture(t testing.TB, change ...func(*filesystem.Agent)) *fixture {
	t.Helper()
	need(t)
	b := &fixture{t: t, dir: t.TempDir(), agent: filesystem.New(), results: map[uint64]chan protocol.Result{}, suspects: make(chan protocol.MonitorNow, 8)}
	b.agent.Dir = b.dir + "/filesystem"
	for _, f := range change {
		f(b.agent)
	}
	b.restart()
	t.Cleanup(func() { b.manager.Close() })
	return b
}

// restart simulates killing and restarting the daemon.
func (b *fixture) restart() {
	if b.manager != nil {
		b.manager.Close()
	}
	b.manager = resources.New(resources.Options{
		Node: "n1", Boot: "this-boot", Dir: b.dir, Log: slog.New(slog.DiscardHandler),
		Registry: agents.NewRegistry(agents.Options{Natives: []agents.Agent{b.agent}}),
		Now: func() clock.Instant {
			var c, r unix.Timespec
			_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &c)
			_ = unix.ClockGettime(unix.CLOCK_MONOTONIC_RAW, &r)
			return clock.Instant{Boot: time.Duration(c.Nano()), Raw: time.Duration(r.Nano())}
		},
		Deliver: func(e protocol.Event) {
			switch e := e.(type) {
			case protocol.Result:
				if strings.HasPrefix(e.Reason, "see the output") {
					b.t.Errorf("%s has no cause: %s", e.Action, e.Output)
				}
				e.Reason = diag.Join(e.Reason, e.Output) // as root sees it
				b.mu.Lock()
				defer b.mu.Unlock()
				b.results[e.ID] <- e
			case protocol.Progressed:
				b.mu.Lock()
				defer b.mu.Unlock()
				b.progress = append(b.progress, e.Text)
			case protocol.MonitorNow:
				b.suspects <- e
			}
		},
	})
}

// do runs an operation and waits for its end.
func (b *fixture) do(action api.Action, r config.Resource, timeout time.Duration) protocol.Result {
	b.t.Helper()
	r.Params = maps.Clone(r.Params) // the manager goes on reading them
	b.mu.Lock()
	b.id++
	id, c := b.id, make(chan protocol.Result, 1)
	b.results[id] = c
	b.mu.Unlock()
	watch := b.standby && action == api.Monitor
	b.manager.Run(protocol.Operation{
		ID: id, Action: action, Group: "web", Resource: r, Earlier: b.earlier, Timeout: timeout, Idle: watch, Watch: watch && !b.unable,
	})
	select {
	case x := <-c:
		return x
	case <-time.After(timeout + 30*time.Second):
		b.t.Fatalf("%s has not ended", action)
	}
	return protocol.Result{}
}

// want runs an operation and checks its result.
func (b *fixture) want(action api.Action, r config.Resource, outcome api.Outcome, reasons ...string) protocol.Result {
	b.t.Helper()
	x := b.do(action, r, 15*time.Second)
	if x.Outcome != outcome {
		b.t.Fatalf("%s: %s (%s), want %s", action, x.Outcome, x.Reason, outcome)
	}
	for _, reason := range reasons {
		if !strings.Contains(x.Reason, reason) {
			b.t.Fatalf("%s: %q, want %q in it", action, x.Reason, reason)
		}
	}
	return x
}

func fs(device, directory, fstype, options string, params ...string) config.Resource {
	r := config.Resource{
		Name: "fs", Agent: "Filesystem",
		Params: map[string]string{"device": device, "directory": directory, "fstype": fstype, "options": options},
	}
	for i := 0; i < len(params); i += 2 {
		r.Params[params[i]] = params[i+1]
	}
	return r
}

// clean unmounts whatever a test has left below a directory.
func clean(t testing.TB, dir string) {
	t.Cleanup(func() {
		for range 20 {
			b, _ := os.ReadFile("/proc/self/mountinfo")
			left := false
			for line := range strings.Lines(string(b)) {
				if f := strings.Fields(line); len(f) > 4 && strings.HasPrefix(f[4], dir) {
					left = true
					unix.Unmount(f[4], unix.MNT_DETACH)
				}
			}
			if !left {
				return
			}
		}
	})
}

func place(t testing.TB) string {
	t.Helper()
	need(t)
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	clean(t, dir)
	return dir
}

func run(t testing.TB, name string, args ...string) string {
	t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %v: %v: %s", name, args, err, out)
	}
	return strings.TrimSpace(string(out))
}

func mountedOn(dir string) int {
	b, _ := os.ReadFile("/proc/self/mountinfo")
	n := 0
	for line := range strings.Lines(string(b)) {
		if f := strings.Fields(line); len(f) > 4 && f[4] == dir {
			n++
		}
	}
	return n
}

// helper is a process that holds something and reports when it does.
type helper struct {
	*exec.Cmd
	id    process.ID
	ended chan struct{}
}

const helps = "HAVEN_TEST_HELP"

// alive reports whether the helper has not begun to exit. The kernel takes a process's program first, then closes its
// files, and ends it last. So a stop may have the file system back a moment before the holder has ended.
func (h helper) alive() bool {
	_, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", h.id.PID))
	return err == nil && !h.id.Exited()
}

func hold(t testing.TB, what, path string, change ...func(*exec.Cmd)) helper {
	t.Helper()
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), helps+"="+what, "HAVEN_TEST_PATH="+path)
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	for _, f := range change {
		f(cmd)
	}
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	h := helper{Cmd: cmd, ended: make(chan struct{})}
	t.Cleanup(func() {
		in.Close()
		cmd.Process.Kill()
		<-h.ended
	})
	p, err := process.Read(cmd.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	h.id = p.ID
	line, err := bufio.NewReader(out).ReadString('\n')
	go func() { cmd.Wait(); close(h.ended) }()
	if err != nil || line != "ready\n" {
		t.Fatalf("helper %s: %q, %v", what, line, err)
	}
	return h
}

// help is what a helper does. It ends when its standard input does.
func help() {
	what, path := os.Getenv(helps), os.Getenv("HAVEN_TEST_PATH")
	if what == "" {
		return
	}
	must := func(err error) {
		if err != nil {
			fmt.Fprintln(os.Stderr, "helper", what, err)
			os.Exit(1)
		}
	}
	switch what {
	case "open", "stubborn":
		f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
		must(err)
		defer f.Close()
		if what == "stubborn" {
			signal.Ignore(syscall.SIGTERM)
		}
	case "directory":
		must(os.Chdir(path))
	case "root":
		must(unix.Chroot(path))
	case "map":
		f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
		must(err)
		must(f.Truncate(4096))
		_, err = unix.Mmap(int(f.Fd()), 0, 4096, unix.PROT_READ, unix.MAP_SHARED)
		must(err)
		must(f.Close())
	case "socket":
		l, err := net.Listen("unix", path)
		must(err)
		defer l.Close()
	case "namespace": // has a copy of all mounts, and no file open
		must(unix.Mount("none", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""))
	case "stop": // a daemon whose parent holds the mount
		outcome, _, err := resources.TestAgent(context.Background(), agents.NewRegistry(agents.Options{Natives: []agents.Agent{filesystem.New()}}),
			"test", config.Resource{Name: "fs", Agent: "Filesystem", Args: strings.Split(path, "::"), StopTimeout: time.Second}, api.Stop)
		fmt.Println("ready")
		fmt.Fprintln(os.NewFile(3, "answer"), outcome, err)
		os.Exit(0)
	}
	fmt.Println("ready")
	io.Copy(io.Discard, os.Stdin)
	os.Exit(0)
}

func TestTmpfs(t *testing.T) {
	b := newFixture(t)
	dir := place(t) + "/a b\\c" // the last part is made
	r := fs("tmpfs", dir, "tmpfs", "size=1m", "check", "writable")
	b.want(api.Probe, r, api.Stopped)
	b.want(api.Stop, r, api.Stopped)
	b.want(api.Start, r, api.Running)
	b.want(api.Start, r, api.Running)
	if n := mountedOn(strings.NewReplacer(" ", `\040`, `\`, `\134`).Replace(dir)); n != 1 {
		t.Fatalf("mounted %d times", n)
	}
	b.want(api.Monitor, r, api.Running)
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("a monitor has left %v", left)
	}
	b.want(api.Stop, r, api.Stopped)
	b.want(api.Monitor, r, api.Stopped)
}

// TestMountedManually: a manual unmount, overmount or remount is noticed, the first
// two at once.
func TestMountedManually(t *testing.T) {
	b := newFixture(t)
	dir := place(t)
	r := fs("tmpfs", dir, "tmpfs", "")
	noticed := func() {
		t.Helper()
		select {
		case <-b.suspects:
		case <-time.After(10 * time.Second):
			t.Fatal("not noticed")
		}
	}
	b.want(api.Start, r, api.Running)
	run(t, "umount", dir)
	noticed()
	b.want(api.Monitor, r, api.Stopped)
	b.want(api.Start, r, api.Running)
	remount := func(flags uintptr) {
		if err := unix.Mount("", dir, "", unix.MS_REMOUNT|flags, ""); err != nil {
			t.Fatal(err)
		}
	}
	remount(unix.MS_RDONLY)
	b.want(api.Monitor, r, api.Failed, "read-only")
	remount(0)
	b.want(api.Monitor, r, api.Running)
	run(t, "mount", "-t", "ramfs", "cover", dir)
	noticed()
	b.want(api.Monitor, r, api.Failed, "hidden by cover on "+dir)
	b.want(api.Stop, r, api.Stopped) // with what lies on it
	if n := mountedOn(dir); n != 0 {
		t.Errorf("still mounted %d times", n)
	}
}

// TestForeign: what the definition does not describe is not touched.
func TestForeign(t *testing.T) {
	b := newFixture(t)
	dir := place(t)
	run(t, "mount", "-t", "ramfs", "foreign", dir)
	r := fs("tmpfs", dir, "tmpfs", "")
	b.want(api.Probe, r, api.Stopped, "something else is mounted")
	b.want(api.Start, r, api.Failed, "something else is mounted on "+dir+": foreign")
	b.want(api.Stop, r, api.Stopped)
	if mountedOn(dir) != 1 {
		t.Error("it has been unmounted")
	}
}

func TestStartFails(t *testing.T) {
	b := newFixture(t)
	dir := place(t)
	if err := os.WriteFile(dir+"/file", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		r      config.Resource
		reason string
	}{
		{fs("tmpfs", dir+"/file", "tmpfs", ""), "is not a directory"},
		{fs("tmpfs", dir, "tmpfs", "nosuchoption=1"), "exit code 32"},
		{fs(dir, dir+"/x", "ext4", ""), "set options = bind"},
	} {
		b.want(api.Start, c.r, api.Failed, c.reason)
		b.want(api.Stop, c.r, api.Stopped)
		b.want(api.Probe, c.r, api.Stopped)
	}
	b.want(api.Start, fs("tmpfs", dir+"/no/such", "tmpfs", ""), api.Unable, dir+"/no is missing")
	b.want(api.Start, fs(dir+"/no", dir, "", "bind"), api.Unable, dir+"/no is missing")
	for device, reason := range map[string]string{
		"/dev/no-such-device": "no such device on this node", "UUID=0-no-such": "UUID=0-no-such: no such device on this node",
		"/dev/null": "not a block device",
	} {
		b.want(api.Start, fs(device, dir, "ext4", ""), api.Unable, reason)
	}
	if mountedOn(dir) != 0 {
		t.Error("something is mounted")
	}
}

// TestNested: mounts on and below go too, in their order.
func TestNested(t *testing.T) {
	b := newFixture(t)
	dir := place(t)
	r := fs("tmpfs", dir, "tmpfs", "")
	b.want(api.Start, r, api.Running)
	for _, sub := range []string{"a", "a/b", "a/b", "c"} {
		if err := os.MkdirAll(dir+"/"+sub, 0o755); err != nil {
			t.Fatal(err)
		}
		run(t, "mount", "-t", "tmpfs", "nested", dir+"/"+sub)
	}
	b.want(api.Stop, r, api.Stopped)
	for _, sub := range []string{"", "/a", "/a/b", "/c"} {
		if mountedOn(dir+sub) != 0 {
			t.Errorf("%s is still mounted", sub)
		}
	}
}

// TestHolders: whatever way a process holds the mount, it is found and ended,
// and no other process is.
func TestHolders(t *testing.T) {
	for _, c := range []struct{ what, path string }{
		{"open", "/file"}, {"stubborn", "/file"}, {"directory", ""}, {"root", ""}, {"map", "/file"}, {"socket", "/sock"}, {"open", "/below/file"},
	} {
		t.Run(c.what+strings.ReplaceAll(c.path, "/", " "), func(t *testing.T) {
			b := newFixture(t)
			dir := place(t)
			// The same path, but beneath the mount; and one whose name only begins like it.
			beneath := hold(t, "open", dir+"/beneath")
			other := hold(t, "open", dir+"x")
			t.Cleanup(func() { os.Remove(dir + "x") })
			r := fs("tmpfs", dir, "tmpfs", "", "stop_wait", "300ms")
			b.want(api.Start, r, api.Running)
			if strings.HasPrefix(c.path, "/below") {
				if err := os.Mkdir(dir+"/below", 0o755); err != nil {
					t.Fatal(err)
				}
				run(t, "mount", "-t", "tmpfs", "below", dir+"/below")
			}
			h := hold(t, c.what, dir+c.path)
			began := time.Now()
			b.want(api.Stop, r, api.Stopped)
			took := time.Since(began)
			if h.alive() || mountedOn(dir) != 0 {
				t.Error("the holder is alive, or it is still mounted")
			}
			if c.what == "stubborn" && took < 300*time.Millisecond {
				t.Errorf("killed after %s, before stop_wait", took)
			}
			if !beneath.alive() || !other.alive() {
				t.Error("killed somebody who does not hold the mount")
			}
		})
	}
}

// TestNotKilled: with kill = no, or if the holder is this process, the stop fails and
// names the holder.
func TestNotKilled(t *testing.T) {
	b := newFixture(t)
	dir := place(t)
	r := fs("tmpfs", dir, "tmpfs", "", "kill", "no")
	b.want(api.Start, r, api.Running)
	h := hold(t, "open", dir+"/file")
	x := b.do(api.Stop, r, time.Second)
	p, _ := process.Read(h.id.PID)
	if want := fmt.Sprintf("%d (%s: has open %s/file)", h.id.PID, p.Command, dir); x.Outcome != api.Failed ||
		!strings.Contains(x.Reason, want) || !strings.Contains(x.Reason, "kill = no") ||
		!strings.Contains(x.Reason, "still mounted on "+dir) {
		t.Errorf("%s: %s; want %q", x.Outcome, x.Reason, want)
	}
	if !h.alive() {
		t.Fatal("killed")
	}
	b.want(api.Monitor, r, api.Running)
	h.Process.Kill()
	<-h.ended

	f, err := os.Create(dir + "/mine")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	delete(r.Params, "kill")
	x = b.do(api.Stop, r, time.Second)
	if want := strconv.Itoa(os.Getpid()) + " ("; x.Outcome != api.Failed ||
		!strings.Contains(x.Reason, want) || !strings.Contains(x.Reason, "protected from being killed") {
		t.Errorf("%s: %s; want %q", x.Outcome, x.Reason, want)
	}

	// A daemon's parent: this process, which would not be here any more.
	read, write, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer read.Close()
	hold(t, "stop", "tmpfs::"+dir+"::tmpfs", func(cmd *exec.Cmd) { cmd.ExtraFiles = []*os.File{write} })
	write.Close()
	answer, _ := io.ReadAll(read)
	if s := string(answer); !strings.HasPrefix(s, "failed") ||
		!strings.Contains(s, "held by "+strconv.Itoa(os.Getpid())) || !strings.Contains(s, "protected from being killed") {
		t.Errorf("the child's stop: %s", s)
	}
	f.Close()
	b.want(api.Stop, r, api.Stopped)
}

// TestBind: only the bound mount is stopped, and only its holders are ended.
func TestBind(t *testing.T) {
	b := newFixture(t)
	source, dir := place(t), place(t)
	run(t, "mount", "-t", "tmpfs", "source", source)
	if err := os.Mkdir(source+"/data", 0o755); err != nil {
		t.Fatal(err)
	}
	r := fs(source+"/data", dir, "none", "bind", "check", "readable")
	b.want(api.Probe, r, api.Stopped)
	b.want(api.Start, r, api.Running)
	b.want(api.Monitor, r, api.Running)
	original, mapped := hold(t, "open", source+"/data/a"), hold(t, "map", source+"/data/b")
	bound, boundMap := hold(t, "open", dir+"/c"), hold(t, "map", dir+"/d")
	b.want(api.Stop, r, api.Stopped)
	if !original.alive() || !mapped.alive() {
		t.Error("ended a process that uses the original")
	}
	if bound.alive() || boundMap.alive() || mountedOn(dir) != 0 || mountedOn(source) != 1 {
		t.Error("the bound mount is still there, or the original is not")
	}
	// It is still its own when the original has another name.
	b.want(api.Start, r, api.Running)
	run(t, "mv", source+"/data", source+"/old")
	b.restart()
	b.want(api.Monitor, r, api.Failed, "something else is mounted instead of "+source+"/data")
	b.want(api.Stop, r, api.Stopped)
	if mountedOn(dir) != 0 {
		t.Error("still mounted after its original was renamed")
	}
	// Another directory in its place is not it.
	run(t, "mount", "--bind", source, dir)
	b.want(api.Probe, r, api.Stopped, "something else is mounted")
	b.want(api.Start, r, api.Failed, "something else is mounted")
}

// TestHangingProgram: a hanging program is killed at the deadline, which does not
// count as a stop.
func TestHangingProgram(t *testing.T) {
	fake := t.TempDir()
	b := newFixture(t, func(a *filesystem.Agent) { a.Path = append([]string{fake}, a.Path...) })
	dir := place(t)
	r := fs("tmpfs", dir, "tmpfs", "")
	for _, program := range []string{"mount", "umount"} {
		if err := os.WriteFile(filepath.Join(fake, program), []byte("#!/bin/sh\nsleep 1000 & wait\n"), 0o755); err != nil {
			t.Fatal(err)
		}
		action := api.Start
		if program == "umount" {
			b.want(api.Start, r, api.Running)
			action = api.Stop
		}
		if x := b.do(action, r, time.Second); x.Outcome != api.Failed || !strings.Contains(x.Reason, "timed out after 1s") {
			t.Errorf("%s: %s: %s", action, x.Outcome, x.Reason)
		}
		os.Remove(filepath.Join(fake, program))
	}
	b.want(api.Monitor, r, api.Running)
	b.want(api.Stop, r, api.Stopped)
}

// mount(8) lists a missing helper among the possible causes of many errors. That is no reason to name a package.
func TestWrongOptionNamesNoPackage(t *testing.T) {
	b, dir := newFixture(t), place(t)
	x := b.want(api.Start, fs("tmpfs", dir+"/data", "tmpfs", "no-such-option"), api.Failed, "exit code 32")
	if strings.Contains(x.Reason, "nfs-common") {
		t.Error(x.Reason)
	}
}

// TestLinksOfAnotherUser: the owner of a mount point's parent cannot choose where root mounts or unmounts.
func TestLinksOfAnotherUser(t *testing.T) {
	b, dir := newFixture(t), place(t)
	run(t, "sh", "-c", "cd "+dir+" && mkdir -m 777 home && mkdir etc && ln -s ../etc home/link")
	b.want(api.Start, fs("tmpfs", dir+"/home/link", "tmpfs", ""), api.Failed, "symbolic link")
	b.want(api.Start, fs("tmpfs", dir+"/home/link/sub", "tmpfs", ""), api.Failed, "symbolic link")
	b.want(api.Start, fs(dir+"/home/link", dir+"/home/bound", "none", "bind"), api.Failed, "symbolic link")

	run(t, "mount", "-t", "tmpfs", "tmpfs", dir+"/etc")
	b.want(api.Stop, fs("tmpfs", dir+"/home/link", "tmpfs", ""), api.Stopped)
	if mountedOn(dir+"/etc") != 1 {
		t.Error("a stop has followed the link")
	}

	own := fs("tmpfs", dir+"/home/data", "tmpfs", "")
	b.want(api.Start, own, api.Running)
	b.want(api.Stop, own, api.Stopped)
}
