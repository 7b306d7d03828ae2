package resources_test

import (
	"context"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/process"
	"haven/resources"
)

func shellHook(script string) protocol.RunHook {
	return protocol.RunHook{Group: "web", Hook: config.HookStop, Reason: "a\x00 b\nc", Command: []string{"/bin/sh", "-c", script}, Timeout: time.Minute}
}

// childOf waits until a hook has written the pid of its child to a file.
func childOf(t *testing.T, file string) process.ID {
	t.Helper()
	var text []byte
	until(t, time.Minute, "the hook's child", func() bool { text, _ = os.ReadFile(file); return strings.HasSuffix(string(text), "\n") })
	pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	child, err := process.Read(pid)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = child.Signal(syscall.SIGKILL) })
	return child.ID
}

func TestHookEnvironmentAndFailure(t *testing.T) {
	err := newFixture(t).RunHook(t.Context(), shellHook(`echo "$HAVEN_GROUP $HAVEN_NODE $HAVEN_HOOK $HAVEN_REASON"; exit 3`))
	if want := "exit code 3: web n1 stop a b c"; err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

// The daemon that an earlier run has left holds the output open, and is no part of the run that is killed.
func TestHookLeavesADaemonUnlessItIsKilled(t *testing.T) {
	b, dir := newFixture(t), t.TempDir()
	first, second := filepath.Join(dir, "first"), filepath.Join(dir, "second")
	if err := b.RunHook(t.Context(), shellHook("sleep 600 & echo $! >"+first)); err != nil {
		t.Fatal(err)
	}
	daemon := childOf(t, first)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error)
	go func() { ended <- b.RunHook(ctx, shellHook("setsid sleep 600 & echo $! >"+second+"; wait")) }()
	child := childOf(t, second)
	cancel()
	if err := <-ended; err == nil || !child.Exited() || daemon.Exited() {
		t.Errorf("error: %v; its child has ended: %t; the earlier daemon has: %t", err, child.Exited(), daemon.Exited())
	}
}

func TestRolesLastForOneBoot(t *testing.T) {
	b := newFixture(t)
	want := []protocol.HookRole{{Group: "a/b", LastHook: config.HookStart, Started: true}}
	for _, role := range []protocol.HookRole{{Group: "a/b"}, want[0]} {
		if err := b.SaveRole(role); err != nil {
			t.Fatal(err)
		}
	}
	if got := resources.LoadRoles(b.dir, "this-boot"); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := resources.LoadRoles(b.dir, "next-boot"); got != nil {
		t.Errorf("after a reboot: %+v", got)
	}
}
