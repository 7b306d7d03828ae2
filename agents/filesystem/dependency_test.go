package filesystem

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"haven/agents"
	"haven/config"
	"haven/internal/process"
	"haven/test/support/machine"
)

// failing runs no program and reports each as failed.
type failing struct{ process.Spawner }

func (failing) Run(context.Context, process.Command) (process.Output, error) {
	return process.Output{Exit: 32}, nil
}

// unmountable is a resource whose mount fails.
func unmountable(t *testing.T, args ...string) (*Agent, *agents.Call) {
	a := New()
	a.Path = []string{t.TempDir()}
	if err := os.WriteFile(a.Path[0]+"/mount", nil, 0o700); err != nil {
		t.Fatal(err)
	}
	return a, &agents.Call{Resource: config.Resource{Agent: "Filesystem", Args: args}, Runner: failing{}, Log: slog.New(slog.DiscardHandler)}
}

// TestAwaits: what a start found missing is lacking until it appears. Other failures are real failures.
func TestAwaits(t *testing.T) {
	server, dir := fmt.Sprint("127.0.0.1:", machine.FreePort(t)), t.TempDir()
	_, port, _ := net.SplitHostPort(server)
	listen := func(t *testing.T, at string) error {
		l, err := net.Listen("tcp", at)
		if err == nil {
			t.Cleanup(func() { l.Close() })
		}
		return err
	}
	mkdir := func(_ *testing.T, path string) error { return os.Mkdir(path, 0o700) }
	write := func(_ *testing.T, path string) error { return os.WriteFile(path, nil, 0o600) }
	for _, x := range []struct {
		name, missed string
		args         []string
		bring        func(*testing.T, string) error
	}{
		{"nfs", server, []string{"127.0.0.1:/x", dir, "auto", "port=" + port}, listen},
		{"cifs", server, []string{"//127.0.0.1/x", dir, "auto", "port=" + port}, listen},
		{"bind", dir + "/source", []string{dir + "/source", dir, "bind"}, mkdir},
		{"image", dir + "/image", []string{dir + "/image", dir}, write},
		{"parent", dir + "/parent", []string{"tmpfs", dir + "/parent/x", "tmpfs"}, mkdir},
	} {
		t.Run(x.name, func(t *testing.T) {
			a, c := unmountable(t, x.args...)
			want := func(when string, state agents.Outcome) {
				t.Helper()
				if r := a.Start(t.Context(), c); r.Outcome != state {
					t.Fatalf("start %s: %v, want %s", when, r, state)
				}
			}
			c.Earlier = []config.Resource{{Agent: "tunnel"}}
			want("after a script that may bring it", agents.Failed)
			c.Earlier = []config.Resource{{Agent: "IPaddr2", Address: true}}
			want("without it", agents.Unable)
			if why := agents.WhatIsMissing(t.Context(), a, c); !strings.Contains(why, x.missed) {
				t.Errorf("without it: lacks %q", why)
			}
			if err := x.bring(t, x.missed); err != nil {
				t.Fatal(err)
			}
			if reason := agents.WhatIsMissing(t.Context(), a, c); reason != "" {
				t.Fatal(reason)
			}
			want("with it", agents.Failed)
		})
	}
}

func TestAwaitsNotForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, c := unmountable(t, t.TempDir()+"/source", t.TempDir(), "bind")
		a.Start(t.Context(), c)
		time.Sleep(time.Minute)
		if why := agents.WhatIsMissing(t.Context(), a, c); why != "" {
			t.Errorf("after a minute: lacks %q", why)
		}
	})
}

func TestServer(t *testing.T) {
	for words, want := range map[string]string{
		"filer:/x /y":                    "filer:2049",
		"[2001:db8::1]:/x /y nfs4":       "[2001:db8::1]:2049",
		"filer:/x /y nfs proto=udp":      "",
		"filer:/x /y nfs port=0":         "",
		"filer:/x /y glusterfs":          "",
		"//filer/x/sub /y":               "filer:445",
		"//filer/x /y cifs ip=192.0.2.1": "192.0.2.1:445",
		"/dev/sda /y":                    "",
	} {
		d, err := parseDefinition(config.Resource{Args: strings.Fields(words)})
		if got := d.server(&agents.Call{}); err != nil || got != want {
			t.Errorf("%s: %q, %v; want %q", words, got, err, want)
		}
	}
}

func TestOnlyHelpersLeaveProcesses(t *testing.T) {
	a, _ := unmountable(t)
	if err := os.WriteFile(a.Path[0]+"/mount.ntfs", nil, 0o700); err != nil {
		t.Fatal(err)
	}
	for fstype, want := range map[string]bool{"ext4": false, "xfs": false, "": true, "ntfs": true, "fuse.sshfs": true, "nfs4": true} {
		if got := a.mayLeaveProcess(fstype); got != want {
			t.Errorf("%q: %v, want %v", fstype, got, want)
		}
	}
}
