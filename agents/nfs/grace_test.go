package nfs

import (
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"haven/agents"
	"haven/config"
	"haven/internal/process"
)

func TestLeaseTime(t *testing.T) {
	check := func(name, value string) error {
		return new(Agent).Check(config.Resource{Items: []string{"nfs::/srv::*"}, Params: map[string]string{name: value}})
	}
	for _, valid := range []string{"10s", "90s", "4m"} {
		must(t, check("lease_time", valid))
	}
	for _, invalid := range []string{"", "15", "9s", "241s", "10.5s"} {
		wantError(t, check("lease_time", invalid), "use whole seconds")
	}
	wantError(t, check("lease", "15s"), "only lease_time")
}

func TestGraceCoversTheOldLease(t *testing.T) {
	a := newAgent(t)
	write(t, a.state().path(nameFile), "haven-x")
	write(t, a.path(threadsFile), "8\n")
	serve := func(lease, wantGrace time.Duration, graceEnded string) {
		t.Helper()
		grace, err := a.state().beginGrace(lease * time.Second)
		if err != nil || grace != wantGrace*time.Second {
			t.Errorf("got %v, %v, want %d s", grace, err, wantGrace)
		}
		must(t, a.save(server{Lease: lease * time.Second}))
		write(t, a.path(nfsdGraceFile), graceEnded+"\n")
		must(t, a.updateClients())
	}
	serve(120, 120, "Y")
	serve(40, 120, "N")
	serve(40, 120, "Y") // the previous grace period was interrupted
	serve(10, 40, "Y")
	serve(10, 30, "Y")

	// An NFS 3 client does not come back sooner because the lease is short.
	must(t, a.state().saveClients(clients{Locking: []string{"10.0.0.7"}}))
	serve(10, 90, "Y")
}

// The previous server may have had a longer lease than the next one.
func TestGraceCoversThePreviousLease(t *testing.T) {
	a := newAgent(t)
	write(t, a.state().path(nameFile), "haven-x")
	write(t, a.path(threadsFile), "8\n")
	write(t, a.path(nfsdGraceFile), "Y\n")
	const lease = 30 * time.Second

	for _, running := range []time.Duration{90 * time.Second, 30 * time.Second} {
		must(t, a.save(server{Lease: running}))
		must(t, a.updateClients())
		if grace, err := a.state().beginGrace(lease); grace != running || err != nil {
			t.Errorf("after a server with a lease of %v: got a grace period of %v, %v", running, grace, err)
		}
	}

	must(t, os.Remove(a.state().path(leaseFile)))
	if grace, err := a.state().beginGrace(lease); grace != 90*time.Second || err != nil {
		t.Errorf("without a record: got a grace period of %v, %v", grace, err)
	}
}

func TestOnlyClientsWithNothingToLoseAreExpired(t *testing.T) {
	const open = `- 0x0100000076: { type: open, access: rw, deny: --, superblock: "fe:20:13", filename: "x" }` + "\n"
	type client struct{ minor, states string }
	for name, test := range map[string]struct {
		other         client
		isReaderFreed bool
	}{
		"another reader": {client{"1", open}, true},
		"a lock":         {client{"2", open + "- 0x02: { type: lock, filename: \"type: open, access: rw, deny: --,\" }\n"}, false},
		"a delegation":   {client{"2", "- 0x02: { type: deleg, access: r }\n"}, false},
		"a share mode":   {client{"2", strings.Replace(open, "deny: --", "deny: -w", 1)}, false},
		"NFS 4.0":        {client{"0", open}, false},
		"unreadable":     {client{}, false},
	} {
		a := newAgent(t)
		for id, c := range map[string]client{"idle": {"0", ""}, "reader": {"2", open}, "other": test.other} {
			write(t, a.path(clientsDir, id, "ctl"), "")
			if c.minor != "" {
				write(t, a.path(clientsDir, id, "states"), c.states)
				write(t, a.path(clientsDir, id, "info"), "status: confirmed\nname: \"Linux NFSv4."+c.minor+" c1\"\n")
			}
		}
		must(t, a.kernel().expireClients(t.Context()))
		for id, want := range map[string]bool{"idle": true, "reader": test.isReaderFreed, "other": test.isReaderFreed} {
			if got := a.kernel().read(filepath.Join(clientsDir, id, "ctl")); (got == "expire") != want {
				t.Errorf("beside %s, the client %s got %q", name, id, got)
			}
		}
	}
}

func TestReachableServer(t *testing.T) {
	for _, addresses := range [][]netip.Addr{nil, {netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("127.0.0.1")}} {
		if reachable, _ := (server{Addresses: addresses}).isReachable(); !reachable {
			t.Errorf("a server with the virtual IPs %v counts as unreachable", addresses)
		}
	}
}

func TestRecovery(t *testing.T) {
	a := newAgent(t)
	must(t, a.save(server{Restart: restartState{Grace: 90 * time.Second, Clients: clients{Locking: []string{"c1"}}}}))
	for _, c := range []struct{ nfsdEnded, lockdEnded, want string }{{"N", "Y", "up to 90s"}, {"Y", "N", "NFS 3"}, {"Y", "Y", ""}} {
		write(t, a.path(nfsdGraceFile), c.nfsdEnded+"\n")
		write(t, a.path(lockdGraceFile), c.lockdEnded+"\n\x00")
		if got := a.Recovery(); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

// runnerFunc is a process.Spawner that only runs programs.
type runnerFunc func(context.Context, process.Command) process.Output

func (f runnerFunc) Run(ctx context.Context, c process.Command) (process.Output, error) {
	return f(ctx, c), nil
}

func (runnerFunc) Spawn(context.Context, process.Command) (int, error) { panic("not used") }

func TestLoadModules(t *testing.T) {
	a := newAgent(t)
	write(t, a.path("/sys/module/loop/uevent"), "") // built in
	write(t, a.path("/sys/module/nfsd/initstate"), "coming\n")
	synctest.Test(t, func(t *testing.T) {
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		runs := 0
		modprobe := runnerFunc(func(ctx context.Context, c process.Command) process.Output {
			runs++
			if runs == 1 {
				return process.Output{Exit: 1, All: "could not insert 'nfsd': Device or resource busy"}
			}
			interrupt()
			if ctx.Err() != nil || strings.Join(c.Args, " ") != "-a nfsd" {
				t.Errorf("modprobe %v: %v", c.Args, ctx.Err())
			}
			return process.Output{}
		})
		must(t, a.kernel().loadModules(ctx, &agents.Call{Runner: modprobe}))
	})
}

func TestAnEmptyServerNameIsReplaced(t *testing.T) {
	s := state{dir: t.TempDir()}
	write(t, s.path(nameFile), "")
	first, err := s.serverName()
	must(t, err)
	if second, err := s.serverName(); first == "" || second != first || err != nil {
		t.Errorf("the names are %q and %q, %v", first, second, err)
	}
}
