package resources

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"haven/test/support/machine"

	"haven/internal/process"
)

// TestGateStaysShut plays the daemon that is killed between starting a program
// and recording it: nothing has happened.
func TestGateStaysShut(t *testing.T) {
	file := filepath.Join(t.TempDir(), "began")
	g, err := newGate(process.Command{Path: "/bin/sh", Args: []string{"-c", "echo x >" + file}}, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := g.start(); err != nil {
		t.Fatal(err)
	}
	g.close() // as the kernel does
	if err := g.cmd.Wait(); err == nil {
		t.Error("the shell ended as if all was well")
	}
	if _, err := os.Stat(file); err == nil {
		t.Error("the program has begun")
	}
}

// through runs a program behind the gate and returns what it writes.
func through(t *testing.T, c process.Command, env []string, further *os.File) string {
	t.Helper()
	out, err := os.Create(filepath.Join(t.TempDir(), "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	g, err := newGate(c, env, further)
	if err != nil {
		t.Fatal(err)
	}
	defer g.close()
	g.cmd.Stdout, g.cmd.Stderr = out, out
	if err := g.start(); err != nil {
		t.Fatal(err)
	}
	if err := g.pass(); err != nil {
		t.Fatal(err)
	}
	_ = g.cmd.Wait()
	text, err := os.ReadFile(out.Name())
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// TestGateEnvironment: parameters of OCF agents may have names that no shell takes.
func TestGateEnvironment(t *testing.T) {
	got := through(t, process.Command{Path: "/usr/bin/env"}, []string{"A=1", "OCF_RESKEY_fake-size=a b"}, nil)
	if !strings.Contains(got, "A=1\n") || !strings.Contains(got, "OCF_RESKEY_fake-size=a b\n") {
		t.Errorf("got %s", got)
	}
}

// TestGateUser: a program can run as an unprivileged user, and with no
// group of the daemon's.
func TestGateUser(t *testing.T) {
	g, err := newGate(process.Command{Path: "/bin/true", User: "nobody"}, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer g.close()
	as := g.cmd.SysProcAttr.Credential
	if as == nil || as.Uid == 0 || as.Gid == 0 || as.NoSetGroups || slices.Contains(as.Groups, 0) {
		t.Errorf("it runs as %+v", as)
	}
	plain, err := newGate(process.Command{Path: "/bin/true"}, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer plain.close()
	if as := plain.cmd.SysProcAttr.Credential; as != nil {
		t.Errorf("without a user it runs as %+v, not as the daemon", as)
	}
}

// The waiting shell gets the priority that it would inherit from a daemon. The program must
// not have it.
func TestGateResetsPriority(t *testing.T) {
	for name, inherited := range map[string]unix.SchedAttr{
		"real time": {Policy: unix.SCHED_RR, Priority: 1},
		"nice":      {Nice: -5},
		"batch":     {Policy: unix.SCHED_BATCH}, // needs no privileges
	} {
		t.Run(name, func(t *testing.T) {
			g, err := newGate(process.Command{Path: "/bin/sh", Args: []string{"-c", "cut -d' ' -f19,41 /proc/self/stat"}}, environment("test", nil), nil)
			if err != nil {
				t.Fatal(err)
			}
			defer g.close()
			var out strings.Builder
			g.cmd.Stdout = &out
			if err := g.start(); err != nil {
				t.Fatal(err)
			}
			refused := unix.SchedSetAttr(g.cmd.Process.Pid, &inherited, 0)
			if err := errors.Join(g.pass(), g.cmd.Wait()); err != nil {
				t.Fatal(err)
			}
			if refused != nil {
				machine.Require(t, machine.HighPriority, machine.Realtime)
				t.Fatal(refused)
			}
			if out.String() != "0 0\n" {
				t.Errorf("nice value and policy are %q, want 0 0", out.String())
			}
		})
	}
}
