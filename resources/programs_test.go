package resources_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"haven/agents/standard"
	"haven/cluster/protocol"
	"haven/internal/process"
	"haven/resources"
)

func TestPrograms(t *testing.T) {
	p := resources.Programs{Dir: t.TempDir(), Boot: "boot", Purpose: "test"}
	text := strings.Repeat("a line\n", 100_000) // more than a pipe holds
	out, err := p.Run(t.Context(), process.Command{Path: "/bin/sh", Args: []string{"-c", "wc -l; tr '\\0' ' ' </proc/$$/cmdline; exit 3"}, Stdin: text})
	if err != nil || out.Exit != 3 || !strings.HasPrefix(strings.TrimSpace(out.All), "100000") || strings.Contains(out.All, "a line") {
		t.Errorf("got %+v, %v", out, err)
	}
	if out, err := p.Run(t.Context(), process.Command{Path: "/bin/cat", Stdin: ""}); err != nil || out.All != "" {
		t.Errorf("without input: %+v, %v", out, err)
	}
	cause := errors.New("enough")
	ctx, cancel := context.WithTimeoutCause(t.Context(), 50*time.Millisecond, cause)
	defer cancel()
	if out, err := p.Run(ctx, process.Command{Path: "/bin/sleep", Args: []string{"600"}}); !errors.Is(err, cause) {
		t.Errorf("got %+v, %v", out, err)
	}
	if left, _ := os.ReadDir(filepath.Join(p.Dir, "operations")); len(left) > 0 {
		t.Errorf("%d records left", len(left))
	}
}

func TestProgramLeavesNoProcess(t *testing.T) {
	script := "setsid sleep 600 >/dev/null 2>&1 & echo $!"
	out, err := resources.Programs{Purpose: "test"}.Run(t.Context(), process.Command{Path: "/bin/sh", Args: []string{"-c", script}})
	if err != nil {
		t.Fatal(err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(out.All))
	if err != nil {
		t.Fatal(err)
	}
	if child, err := process.Read(pid); err == nil && !child.Exited() {
		t.Errorf("%v is still alive", child)
	}
}

// TestPredecessorsPrograms: programs that a killed daemon left running are
// ended by the next one: a fence agent must not switch a node off later.
func TestPredecessorsPrograms(t *testing.T) {
	dir := t.TempDir()
	ready := filepath.Join(dir, "ready")
	type end struct {
		out process.Output
		err error
	}
	ended := make(chan end, 1)
	go func() {
		out, err := resources.Programs{Dir: dir, Boot: "boot", Purpose: "fencing"}.Run(t.Context(),
			process.Command{Path: "/bin/sh", Args: []string{"-c", "mkfifo " + ready + "; echo >" + ready + "; exec sleep 600"}})
		ended <- end{out, err}
	}()
	// It has started when the pipe is written to.
	for deadline := time.Now().Add(10 * time.Second); ; {
		if info, err := os.Stat(ready); err == nil && info.Mode()&os.ModeNamedPipe != 0 {
			break
		}
		if time.Now().After(deadline) {
			t.Fatal("the program has not started")
		}
		time.Sleep(time.Millisecond) // a file: there is nothing to wait on
	}
	if _, err := os.ReadFile(ready); err != nil {
		t.Fatal(err)
	}
	m := resources.New(resources.Options{
		Node: "n1", Boot: "boot", Registry: standard.New(standard.Options{Dir: dir}), Dir: dir,
		Deliver: func(protocol.Event) {}, Now: now,
	})
	defer m.Close()
	// This predecessor lives, and removes the record too.
	if err := m.KillOrphans()(""); err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Error(err)
	}
	select {
	case e := <-ended:
		if e.err != nil || e.out.Exit != 128+9 {
			t.Errorf("got %+v", e)
		}
	case <-time.After(10 * time.Second):
		t.Fatal("the program of the daemon before is still running")
	}
}

// A check's script may restart a service, which must outlive it.
func TestProgramThatDaemonizes(t *testing.T) {
	p := resources.Programs{Dir: t.TempDir(), Boot: "boot", Purpose: "test"}
	out, err := p.Run(t.Context(), process.Command{Path: "/bin/sh", Args: []string{"-c", "sleep 600 & echo $!"}, Daemonizes: true})
	pid, _ := strconv.Atoi(string(out.Tail()))
	left, readErr := process.Read(pid)
	if err != nil || readErr != nil || left.Exited() {
		t.Fatalf("got %+v, %v, %v", out, err, readErr)
	}
	if err := left.Signal(syscall.SIGKILL); err != nil {
		t.Error(err)
	}
}

// A parser that gets a part of the output would take it for the whole.
func TestLongOutputIsCompleteOrAnError(t *testing.T) {
	p := resources.Programs{Dir: t.TempDir(), Boot: "boot", Purpose: "test"}
	printBytes := func(count int) (process.Output, error) {
		args := []string{"-c", "head -c " + strconv.Itoa(count) + " /dev/zero"}
		return p.Run(t.Context(), process.Command{Path: "/bin/sh", Args: args, SeparateStdout: true})
	}
	if out, err := printBytes(process.MaxStdout); err != nil || len(out.Stdout) != process.MaxStdout {
		t.Errorf("at the limit: got %d bytes and the error %v", len(out.Stdout), err)
	}
	if out, err := printBytes(process.MaxStdout + 1); !errors.Is(err, process.ErrOutputTooLong) || out.Stdout != "" {
		t.Errorf("above the limit: got %d bytes and the error %v", len(out.Stdout), err)
	}
}
