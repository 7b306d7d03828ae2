package nfs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"haven/agents"
	"haven/agents/internal/agentstest"
	"haven/config"
	"haven/internal/exports"
	"haven/internal/mountinfo"
	"haven/internal/process"
	"haven/test/support/machine"
)

// The real server runs in test/scenarios/nfs-*.txt.

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want an error with %q", err, text)
	}
}

func write(t *testing.T, path, text string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path, []byte(text), 0o644))
}

func newAgent(t *testing.T) *Agent {
	a := New(t.TempDir())
	a.root = t.TempDir()
	return a
}

// fakeExportfs activates the linked exports.
type fakeExportfs struct {
	process.Spawner
	t     *testing.T
	agent *Agent
	runs  int
}

func (f *fakeExportfs) Run(context.Context, process.Command) (process.Output, error) {
	f.runs++
	write(f.t, f.agent.path(exportTable), f.agent.kernel().read(exportsLink))
	return process.Output{}, nil
}

func TestFormatExports(t *testing.T) {
	_, got, _ := strings.Cut(formatExports([]config.Export{
		{Directory: "/srv/nfs/export", Clients: []string{"*"}},
		{Directory: "/srv/b", Clients: []string{"a", "fd00::/64"}, Options: []string{"ro", "fsid=7"}},
	}), "\n")
	// A change of the first fsid would make every client's file handles stale.
	const want = `/srv/nfs/export *(rw,sync,no_subtree_check,fsid=2f122311-4b99-6805-931d-aff3d05b602c)
/srv/b a(rw,sync,no_subtree_check,ro,fsid=7)
/srv/b fd00::/64(rw,sync,no_subtree_check,ro,fsid=7)
`
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestExportsFollowTheConfiguration(t *testing.T) {
	a := newAgent(t)
	volume, err := filepath.EvalSymlinks(t.TempDir())
	must(t, err)
	exportfs := &fakeExportfs{t: t, agent: a}
	c := &agents.Call{Runner: exportfs, Log: slog.New(slog.DiscardHandler)}
	add := func(name string) {
		c.Resource.Items = append(c.Resource.Items, config.Export{
			Directory: filepath.Join(volume, name), Clients: []string{"*"},
			Options: []string{fmt.Sprint("anonuid=", os.Getuid()), fmt.Sprint("anongid=", os.Getgid())},
		}.String())
	}
	check := func(runs, active int) error {
		t.Helper()
		err := a.checkExports(t.Context(), c, server{Volumes: []string{volume}})
		if exportfs.runs != runs || len(a.activeExports()) != active {
			t.Errorf("%d runs of exportfs, want %d; active: %v", exportfs.runs, runs, a.activeExports())
		}
		return err
	}

	add("a")
	must(t, check(1, 1))
	must(t, check(1, 1))
	add("b/c")
	must(t, check(2, 2))

	write(t, a.path(exportTable), "") // exportfs -ua
	must(t, check(3, 2))

	must(t, os.Remove(filepath.Join(volume, "b/c")))
	wantError(t, check(3, 2), "no such file")

	must(t, os.Symlink(t.TempDir(), filepath.Join(volume, "a/link")))
	add("a/link/escaped")
	wantError(t, check(4, 2), "is a symbolic link")

	c.Resource.Items = c.Resource.Items[:2]
	must(t, check(4, 2))
	must(t, os.Remove(filepath.Join(volume, "b/c")))
	must(t, os.Symlink(volume, filepath.Join(volume, "b/c")))
	wantError(t, check(5, 1), "is a symbolic link")

	wantError(t, compareExports(nil, []exports.Entry{{Path: "/opt"}}, nil, nil), "would not fail over")
}

func TestForeignServer(t *testing.T) {
	a := newAgent(t)
	write(t, a.path(exportTable), "/opt *(ro)\n") // left by a power cut
	must(t, a.checkForeignServer())
	write(t, a.path(threadsFile), "8\n")
	wantError(t, a.checkForeignServer(), "exports /opt")
	must(t, a.save(server{Group: "nfs"}))
	must(t, a.checkForeignServer())
}

func TestServerOfAnotherGroupIsLeftAlone(t *testing.T) {
	a := newAgent(t)
	must(t, a.save(server{Group: "a"}))
	other := &agents.Call{Group: "b"}
	got := []agents.Outcome{
		a.Monitor(t.Context(), other).Outcome,
		a.Start(t.Context(), other).Outcome,
		a.Stop(t.Context(), other).Outcome,
		a.Monitor(t.Context(), &agents.Call{Group: "a"}).Outcome, // its start was interrupted
	}
	if want := []agents.Outcome{agents.Stopped, agents.Failed, agents.Stopped, agents.Failed}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestServerStaysWithItsResourceInAnotherGroup(t *testing.T) {
	a := newAgent(t)
	must(t, a.save(server{Group: "a", Resource: "nfs"}))
	renamed := &agents.Call{Group: "b", Resource: config.Resource{Name: "nfs", ID: config.ResourceID{Group: "a", Name: "nfs"}}}
	if got := a.Monitor(t.Context(), renamed); got.Outcome != agents.Failed { // its start was interrupted
		t.Errorf("the renamed group does not find its server: %+v", got)
	}
	namesake := &agents.Call{Group: "a", Resource: config.Resource{Name: "nfs", ID: config.ResourceID{Group: "a", Name: "nfs-2"}}}
	if got := a.Monitor(t.Context(), namesake); got.Outcome != agents.Stopped {
		t.Errorf("a new group with the former name takes the server for its own: %+v", got)
	}
}

func TestVerify(t *testing.T) {
	for _, c := range []struct{ words, mounts, want string }{
		{"nfs::/srv/a::*::no_root_squash 10.0.0.1", "50 22 0:50 / /home rw - nfs nas:/ rw,vers=3,nolock", ""},
		{"nfs::/srv/a::*", "", "no virtual IP follows"},
		{"nfs::/srv/a::*::async 10.0.0.1", "", "can lose acknowledged writes"},
		{"nfs::/srv::*::no_root_squash 10.0.0.1", "", "export a subdirectory"},
		{"nfs::/srv::* 10.0.0.1", "50 22 0:50 / /home rw - nfs nas:/ rw,vers=3", "mounts /home with NFS 3"},
	} {
		a := newAgent(t)
		write(t, a.path(mountinfo.Self), c.mounts)
		g, _ := config.NewGroup("nfs", "n1 Filesystem::/dev/sdb::/srv "+c.words, 1, nil, nil)
		got := strings.Join(agentstest.Warnings(t, a, nil, &g, 1), "\n")
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", c.words, got, c.want)
		}
	}
}

func TestFrozenVolumeBlocksOneThread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := New("")
		thaw := make(chan error)
		var calls atomic.Int32
		for range 3 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			wantError(t, a.withVolume(ctx, func() error { calls.Add(1); return <-thaw }), "is not responding")
			cancel()
		}
		close(thaw)
		must(t, a.withVolume(t.Context(), func() error { return nil }))
		if calls.Load() != 1 {
			t.Errorf("%d calls", calls.Load())
		}
	})
}

// A client stays on the list until a running server has ended its grace period without it.
func TestLockClientsAreKept(t *testing.T) {
	a := newAgent(t)
	record := a.state().path(monitoredDir + "/c1")
	want := func(threads, graceEnded string, hosts ...string) {
		t.Helper()
		write(t, a.path(threadsFile), threads+"\n")
		write(t, a.path(lockdGraceFile), graceEnded+"\n\x00")
		must(t, a.updateClients())
		if got := a.state().clients().Locking; !slices.Equal(got, hosts) {
			t.Errorf("got %v, want %v", got, hosts)
		}
	}

	write(t, record, "0100007f 000186b5 00000003 00000010 00ff 10.0.0.7 haven-x\n")
	want("8", "Y", "10.0.0.7")
	must(t, os.Remove(record)) // by rpc.nfsd 0
	want("0", "Y", "10.0.0.7")
	want("8", "N", "10.0.0.7")
	want("8", "Y")
}

func TestOnlyARefusedConnectionIsDown(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	silent := service{name: "nfsd", port: uint16(listener.Addr().(*net.TCPAddr).Port)}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if err := silent.ping(ctx); err == nil || errors.Is(err, errDown) {
		t.Errorf("a silent server: %v", err)
	}
	must(t, listener.Close())
	if err := silent.ping(t.Context()); !errors.Is(err, errDown) {
		t.Errorf("no server: %v", err)
	}
}

func FuzzParsePort(f *testing.F) {
	f.Add("fd00::1", uint16(2049))
	f.Fuzz(func(t *testing.T, host string, port uint16) {
		parsePort([]byte(host))
		got, ok := parsePort(appendString(nil, fmt.Sprintf("%s.%d.%d", host, port>>8, port&0xff)))
		if got != port || ok != (port != 0) {
			t.Errorf("got %d, %v", got, ok)
		}
	})
}

func TestOnlyRootsFileIsAnImage(t *testing.T) {
	machine.Require(t, machine.Chown)
	image := filepath.Join(t.TempDir(), imageName)
	write(t, image, "")
	must(t, os.Truncate(image, imageSize))
	must(t, os.Symlink(image, image+".link"))
	if !isImage(image) || isImage(image+".link") {
		t.Error("want the file, and not a link to it")
	}
	must(t, os.Chmod(image, 0o666))
	if isImage(image) {
		t.Error("accepted a file that anyone can write")
	}
	must(t, errors.Join(os.Chmod(image, 0o600), os.Chown(image, nobody, nobody)))
	if isImage(image) {
		t.Error("accepted a client's file")
	}
}

func TestABootNeedsNoReloadOfSystemd(t *testing.T) {
	a := newAgent(t)
	programs := &fakeExportfs{t: t, agent: a}
	c := &agents.Call{Runner: programs}
	must(t, a.guardUnits(t.Context(), c))
	must(t, errors.Join(os.RemoveAll(a.dir), os.RemoveAll(a.path("/run"))))
	must(t, a.guardUnits(t.Context(), c))
	if programs.runs != 1 {
		t.Errorf("%d reloads", programs.runs)
	}

	must(t, a.Retire(t.Context(), c))
	if left, _ := os.ReadDir(a.path("/etc/systemd/system")); len(left) > 0 {
		t.Errorf("Retire has left %v", left)
	}
}
