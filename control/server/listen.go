package server

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"haven/control"
	"haven/control/internal/wire"
)

// ErrInUse means that another process has the socket.
var ErrInUse = errors.New("is already listening there")

// groupLookupTimeout is how long Listen waits for the socket's group, which is looked up in /etc. After that the socket
// gets its group whenever the lookup succeeds.
const groupLookupTimeout = 100 * time.Millisecond

// Listen creates the daemon's socket with mode 0660, owned by group "haven" if that exists. It creates a missing
// directory with mode 0755. It replaces a stale socket, but fails if another process listens on the socket. The
// listener holds a flock(2) on PATH.lock, so that two daemons starting at once cannot both replace a stale socket.
// Listen does the same at ReaderSocket, for group "haven-read", unless that path is too long; Server.Serve answers on
// both sockets. Close removes both sockets.
func Listen(path string) (net.Listener, error) {
	if err := makeDir(filepath.Dir(path)); err != nil {
		return nil, fmt.Errorf("listen on %s: create its directory: %w", path, err)
	}
	lock, err := lockFile(path + ".lock")
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", path, err)
	}
	l := &listener{path: path, lock: lock}
	// The readers' socket is created first and removed last: a reader who finds only the main socket gets a
	// permission error.
	if readers := control.ReaderSocket(path); len(readers+"~") < len(unix.RawSockaddrUnix{}.Path) {
		l.readers, err = listen(readers, wire.ReaderGroup)
		if err != nil {
			l.release()
			return nil, fmt.Errorf("listen on %s: %w", readers, err)
		}
	}
	l.UnixListener, err = listen(path, wire.AdminGroup)
	if err != nil {
		l.release()
		return nil, fmt.Errorf("listen on %s: %w", path, err)
	}
	return l, nil
}

// makeDir creates a directory with mode 0755, whatever the umask.
func makeDir(dir string) error {
	if _, err := os.Stat(dir); err == nil || !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return os.Chmod(dir, 0o755)
}

func lockFile(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		f.Close()
		if errors.Is(err, unix.EWOULDBLOCK) {
			return nil, fmt.Errorf("another daemon %w (it holds %s): stop it, or give this one another --socket",
				ErrInUse, path)
		}
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	return f, nil
}

func listen(path, group string) (*net.UnixListener, error) {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return nil, err
	case info.Mode()&fs.ModeSocket == 0:
		return nil, errors.New("the path exists and is not a socket: remove it, or choose another --socket")
	default:
		c, err := net.DialTimeout("unix", path, time.Second)
		if err == nil {
			c.Close()
			return nil, fmt.Errorf("another program %w: stop it, or choose another --socket", ErrInUse)
		}
		if !errors.Is(err, unix.ECONNREFUSED) {
			return nil, fmt.Errorf("cannot tell whether a daemon still uses the socket: %w", err)
		}
	}
	// Set the mode under a temporary name, so that the socket is never open to everybody.
	temp := path + "~"
	if err := os.Remove(temp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: temp, Net: "unix"})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false)
	if err := setPermissions(temp, path, group); err != nil {
		l.Close()
		os.Remove(temp)
		return nil, err
	}
	return l, nil
}

func setPermissions(temp, path, group string) error {
	if err := os.Chmod(temp, 0o660); err != nil {
		return err
	}
	if err := os.Rename(temp, path); err != nil {
		return err
	}
	done := make(chan error, 1)
	go func() { done <- setGroup(path, group) }()
	select {
	case err := <-done:
		return err
	case <-time.After(groupLookupTimeout):
		return nil
	}
}

func setGroup(path, group string) error {
	g, err := user.LookupGroup(group)
	if err != nil {
		return nil // the group is optional
	}
	gid, err := strconv.Atoi(g.Gid)
	if err != nil {
		return fmt.Errorf("group %s has the id %q: %w", group, g.Gid, err)
	}
	// A daemon that is not root may be unable to change the group; that is no error.
	err = os.Lchown(path, -1, gid)
	if err != nil && os.Geteuid() == 0 && !errors.Is(err, unix.EINVAL) {
		return fmt.Errorf("change its group to %s: %w", group, err)
	}
	return nil
}

type listener struct {
	*net.UnixListener
	readers *net.UnixListener // may be nil
	path    string
	lock    *os.File
}

func (l *listener) Addr() net.Addr { return &net.UnixAddr{Name: l.path, Net: "unix"} }

// Close removes the sockets and releases the lock.
func (l *listener) Close() error {
	err := l.UnixListener.Close()
	if !errors.Is(err, net.ErrClosed) {
		os.Remove(l.path)
		l.release()
	}
	return err
}

func (l *listener) release() {
	if l.readers != nil {
		l.readers.Close()
		os.Remove(control.ReaderSocket(l.path))
	}
	l.lock.Close()
}
