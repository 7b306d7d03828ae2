package drbd

import (
	"context"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"haven/agents"
	"haven/config"
	"haven/internal/process"
)

// host is a node with DRBD: its files, and a drbdadm whose answers are functions.
type host struct {
	root string
	t    *testing.T
	// do runs a command other than the queries for names and minors; nil: none is expected.
	do   func(command string) process.Output
	asks []string // the commands that were carried out
	// unreadable makes drbdadm refuse every command because of an error in drbd.conf.
	unreadable bool
	shown      string // what drbdsetup show prints
	dumps      int    // how often drbdadm has dumped drbd.conf, which it does verbatim
}

// newHost makes a node on which /proc/drbd is a recording and r0 is minor 0.
func newHost(t *testing.T, recording string) *host {
	h := &host{root: t.TempDir(), t: t, shown: pairShown}
	for _, program := range []string{"sbin/drbdadm", "sbin/drbdsetup", "bin/haven"} {
		h.put("/usr/"+program, "", 0o755)
	}
	h.record(recording)
	name, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	h.put("/etc/drbd.conf", strings.ReplaceAll(pairConf, "HOST", name), 0o644)
	return h
}

const pairConf = `resource r0 {
	device /dev/drbd0;
	disk /dev/vdb;
	meta-disk internal;
	on HOST { address 10.77.1.11:7788; }
	on n2 { address 10.77.1.12:7788; }
}
`

// pairShown is what drbdsetup show prints when it is up.
const pairShown = `resource r0 {
    options {
    }
    net {
    }
    _remote_host {
        address			ipv4 10.77.1.12:7788;
    }
    _this_host {
        address			ipv4 10.77.1.11:7788;
        volume 0 {
            device			minor 0;
            disk			"/dev/vdb";
            meta-disk			internal;
            disk {
            }
        }
    }
}
`

func (h *host) put(path, text string, mode os.FileMode) {
	h.t.Helper()
	path = filepath.Join(h.root, path)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		h.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), mode); err != nil {
		h.t.Fatal(err)
	}
}

// record makes /proc/drbd a recording; empty: the module is not loaded.
func (h *host) record(name string) {
	h.t.Helper()
	if name == "" {
		os.Remove(filepath.Join(h.root, "/proc/drbd"))
		return
	}
	h.put("/proc/drbd", recorded(h.t, name), 0o644)
}

func recorded(t testing.TB, name string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// Run answers as drbdadm and drbdsetup do.
func (h *host) Run(ctx context.Context, c process.Command) (process.Output, error) {
	if err := context.Cause(ctx); err != nil {
		return process.Output{}, err
	}
	command := filepath.Base(c.Path) + " " + strings.Join(c.Args, " ")
	switch {
	case h.unreadable && strings.HasPrefix(command, "drbdadm "):
		return process.Output{Exit: 10, All: "/etc/drbd.d/r1.res:2: Parse error: ';' expected,\n\tbut got '' (TK 0)\n"}, nil
	case command == "drbdadm --dry-run dump":
		h.dumps++
		text, err := os.ReadFile(filepath.Join(h.root, "/etc/drbd.conf"))
		if err == nil {
			_, err = c.StdoutFile.Write(text)
		}
		return process.Output{}, err
	case command == "drbdadm sh-resources":
		return process.Output{Stdout: "r0\n", All: "r0\n"}, nil
	case command == "drbdsetup show all":
		return process.Output{Stdout: h.shown, All: h.shown}, nil
	}
	if h.do == nil {
		h.t.Errorf("%s was not expected", command)
		return process.Output{Exit: 1}, nil
	}
	out := h.do(command)
	if !strings.HasPrefix(command, "drbdsetup status") {
		h.asks = append(h.asks, command)
	}
	return out, nil
}

func (h *host) Spawn(context.Context, process.Command) (int, error) { panic("nothing is spawned") }

func (h *host) agent() *Agent   { return &Agent{Root: h.root, Programs: h} }
func (h *host) kernel() *Kernel { return &Kernel{Runner: h, Root: h.root} }

func (h *host) call() *agents.Call {
	return &agents.Call{
		Group: "g", Resource: config.Resource{Name: "drbddisk", Agent: "drbddisk", Args: []string{"r0"}}, Runner: h,
		Log: slog.New(slog.NewTextHandler(io.Discard, nil)),
	}
}

// answers builds a do function from commands and their effects on /proc/drbd.
func (h *host) answers(steps map[string]func() process.Output) {
	h.do = func(command string) process.Output {
		f := steps[command]
		if f == nil {
			h.t.Errorf("%s was not expected; known: %s", command, slices.Sorted(maps.Keys(steps)))
			return process.Output{Exit: 1}
		}
		return f()
	}
}

// becomes is a command that succeeds, after which /proc/drbd is the recording.
func (h *host) becomes(recording string) func() process.Output {
	return func() process.Output { h.record(recording); return process.Output{} }
}

// refuses is a command that the kernel refuses, as drbdadm prints it.
func refuses(exit int, text string) func() process.Output {
	return func() process.Output { return process.Output{Exit: exit, All: text} }
}
