package resources

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"haven/process"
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
}
