// Package drbdtest fakes a node with DRBD, from the recordings in agents/drbd/testdata.
package drbdtest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"haven/agents/drbd"
	"haven/internal/process"
)

// fakeRunner fakes drbdadm and drbdsetup. statusV9 is a recorded status of DRBD 9.
type fakeRunner struct{ root, statusV9 string }

// Programs fakes DRBD's programs on a node whose files are below root. Its drbdadm dumps /etc/drbd.conf as it is.
func Programs(root string) process.Runner { return fakeRunner{root: root} }

func (r fakeRunner) Run(_ context.Context, c process.Command) (process.Output, error) {
	switch command := filepath.Base(c.Path) + " " + strings.Join(c.Args, " "); command {
	case "drbdadm --dry-run dump":
		text, err := os.ReadFile(filepath.Join(r.root, "/etc/drbd.conf"))
		if err == nil {
			_, err = c.StdoutFile.Write(text)
		}
		return process.Output{}, err
	case "drbdadm sh-resources":
		return process.Output{Stdout: "r0\n"}, nil
	case "drbdsetup show all":
		return process.Output{Stdout: "resource r0 { _this_host { volume 0 { device minor 0; } } }\n"}, nil
	case "drbdsetup status --json":
		return process.Output{Stdout: r.statusV9}, nil
	default:
		return process.Output{Exit: 1, All: fmt.Sprintf("'%s' not defined in your config (for this host).", c.Args[len(c.Args)-1])}, nil
	}
}

// Kernel fakes a node with DRBD. The recording, from agents/drbd/testdata, becomes
// /proc/drbd or, for DRBD 9, the output of drbdsetup.
func Kernel(t testing.TB, recording string) *drbd.Kernel {
	t.Helper()
	root := t.TempDir()
	put := func(path, text string, mode os.FileMode) {
		path = filepath.Join(root, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), mode); err != nil {
			t.Fatal(err)
		}
	}
	put("/usr/sbin/drbdadm", "", 0o755)
	put("/usr/sbin/drbdsetup", "", 0o755)
	put("/proc/sys/kernel/hostname", "n1\n", 0o644)
	put("/etc/drbd.conf", "resource r0 { disk { fencing resource-and-stonith; } device /dev/drbd0; "+
		"on n1 { address 10.0.0.11:7788; } on n2 { address 10.0.0.12:7788; } }\n", 0o644)
	k := &drbd.Kernel{Root: root}
	if strings.HasPrefix(recording, "nine/") {
		put("/proc/drbd", Recording(t, "nine/version"), 0o644)
		k.Runner = fakeRunner{root, Recording(t, recording)}
		return k
	}
	if recording != "" {
		put("/proc/drbd", Recording(t, recording), 0o644)
	}
	k.Runner = Programs(root)
	return k
}

// Recording returns a file of agents/drbd/testdata, such as "proc/connected". The working
// directory must be inside the repository.
func Recording(t testing.TB, name string) string {
	t.Helper()
	dir, err := os.Getwd()
	for ; err == nil && dir != "/"; dir = filepath.Dir(dir) {
		if b, err := os.ReadFile(filepath.Join(dir, "agents/drbd/testdata", name)); err == nil {
			return string(b)
		}
	}
	t.Fatalf("there is no recording %s", name)
	return ""
}
