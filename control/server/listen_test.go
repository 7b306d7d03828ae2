package server

import (
	"errors"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"haven/control/internal/wire"
)

func socketPath(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "haven")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return filepath.Join(dir, "run", "haven.sock")
}

func mustListen(t *testing.T, path string) net.Listener {
	t.Helper()
	l, err := Listen(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

func TestListenMakesSocket(t *testing.T) {
	path := socketPath(t)
	l := mustListen(t, path)
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode() != os.ModeSocket|0o660 {
		t.Errorf("mode is %v", info.Mode())
	}
	if dir, err := os.Stat(filepath.Dir(path)); err != nil {
		t.Error(err)
	} else if dir.Mode().Perm() != 0o755 {
		t.Errorf("its directory has mode %v", dir.Mode())
	}
	if g, err := user.LookupGroup(wire.AdminGroup); err == nil && os.Geteuid() == 0 {
		gid, _ := strconv.Atoi(g.Gid)
		if got := info.Sys().(*syscall.Stat_t).Gid; int(got) != gid {
			t.Errorf("it belongs to group %d, want %d", got, gid)
		}
	}
	if l.Addr().String() != path {
		t.Errorf("Addr is %s", l.Addr())
	}
	if entries, _ := os.ReadDir(filepath.Dir(path)); len(entries) != 3 {
		t.Errorf("want only the sockets and the lock, got: %v", entries)
	}
	l.Close()
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("after Close the socket is still there: %v", err)
	}
	mustListen(t, path) // the path can be used again
}

func TestListenReplacesDeadSocket(t *testing.T) {
	path := socketPath(t)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	dead, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		t.Fatal(err)
	}
	dead.SetUnlinkOnClose(false)
	dead.Close()
	if _, err := net.Dial("unix", path); !errors.Is(err, unix.ECONNREFUSED) {
		t.Fatalf("the dead socket answers %v", err)
	}
	mustListen(t, path)
	c, err := net.Dial("unix", path)
	if err != nil {
		t.Fatalf("the new socket does not answer: %v", err)
	}
	c.Close()
}

func TestListenRefuses(t *testing.T) {
	refused := func(t *testing.T, path, want string) {
		t.Helper()
		l, err := Listen(path)
		if err == nil {
			l.Close()
			t.Fatalf("Listen succeeded on a path in use")
		}
		if !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), path) {
			t.Errorf("the error is %q; want %q in it, and the path", err, want)
		}
	}
	t.Run("second daemon", func(t *testing.T) {
		path := socketPath(t)
		mustListen(t, path)
		refused(t, path, "another daemon is already listening there")
		if _, err := net.Dial("unix", path); err != nil {
			t.Errorf("the first listener is gone: %v", err)
		}
	})
	t.Run("other program", func(t *testing.T) {
		path := socketPath(t)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		other, err := net.Listen("unix", path)
		if err != nil {
			t.Fatal(err)
		}
		defer other.Close()
		refused(t, path, "another program is already listening there")
	})
	t.Run("a file", func(t *testing.T) {
		path := socketPath(t)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte("mine"), 0o644); err != nil {
			t.Fatal(err)
		}
		refused(t, path, "not a socket")
		if b, err := os.ReadFile(path); err != nil || string(b) != "mine" {
			t.Errorf("the file is now %q, %v", b, err)
		}
	})
}

func TestUserName(t *testing.T) {
	for _, c := range []struct {
		uid  uint32
		want string
	}{{0, "root"}, {4123456789, "uid 4123456789"}} {
		if got := userName(c.uid); got != c.want {
			t.Errorf("userName(%d) = %q, want %q", c.uid, got, c.want)
		}
	}
}
