// Package pguser acts as the account that runs a PostgreSQL server, so that this account cannot make root read or write
// other files.
package pguser

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"haven/agents/database/internal/datadir"
	"haven/internal/diag"
	"haven/internal/fileproxy"
)

// User is the account that runs the server. The server's superuser has the same name.
type User struct {
	Name     string
	UID, GID int
}

// Find returns the unit's user. If the unit runs as root, it returns the owner of the first file that exists and is
// not root's, or else postgres.
func Find(unitUser string, files ...string) (User, error) {
	lookup := func() (*user.User, error) { return user.Lookup("postgres") }
	for _, file := range files {
		info, err := fileproxy.Stat(file)
		if err != nil {
			continue
		}
		if uid := info.Sys().(*syscall.Stat_t).Uid; uid != 0 {
			lookup = func() (*user.User, error) { return user.LookupId(fmt.Sprint(uid)) }
			break
		}
	}
	if _, err := strconv.Atoi(unitUser); err != nil && unitUser != "" && unitUser != "root" {
		lookup = func() (*user.User, error) { return user.Lookup(unitUser) }
	}
	u, err := lookup()
	if err != nil {
		return User{}, diag.Errorf("PostgreSQL does not seem to be installed: %w", err)
	}
	uid, _ := strconv.Atoi(u.Uid)
	gid, _ := strconv.Atoi(u.Gid)
	return User{u.Username, uid, gid}, nil
}

// IsOtherUser reports whether the owner is another user than that of this process.
func (o User) IsOtherUser() bool { return o.UID != os.Getuid() }

// RunAs calls f on a thread that has the owner's effective IDs; the rest of the process keeps its own. That makes peer
// authentication work (SO_PEERCRED in unix(7)), and keeps the owner from redirecting root's writes with a symlink.
func (o User) RunAs(f func() error) error {
	if !o.IsOtherUser() {
		return f()
	}
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		uid, gid := os.Geteuid(), os.Getegid()
		err := errors.Join(setThreadID(unix.SYS_SETRESGID, o.GID), setThreadUser(o.UID))
		if err == nil && os.Geteuid() != o.UID { // the call takes 16 bits on 32-bit ARM
			err = unix.EOVERFLOW
		}
		if err == nil {
			err = f()
		} else {
			err = diag.Errorf("cannot act as the user %s: %w", o.Name, err)
		}

		restoreErr := setThreadID(unix.SYS_SETRESUID, uid)
		if restoreErr == nil {
			restoreErr = setThreadID(unix.SYS_SETRESGID, gid)
		}
		if restoreErr == nil {
			runtime.UnlockOSThread() // else the thread ends with this goroutine
		}
		done <- err
	}()
	return <-done
}

// setThreadUser sets the effective user, and drops all effective capabilities except CAP_IPC_LOCK. The daemon locks its
// future memory, so without that capability the runtime aborts if it maps memory on this thread beyond RLIMIT_MEMLOCK
// (mlock(2)). For the same reason nothing may be allocated between the last two system calls.
func setThreadUser(uid int) error {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	sets := [2]unix.CapUserData{}
	if err := unix.Capget(&header, &sets[0]); err != nil {
		return err
	}
	sets[0].Effective &= 1 << unix.CAP_IPC_LOCK
	sets[1].Effective = 0
	if err := setThreadID(unix.SYS_SETRESUID, uid); err != nil {
		return err
	}
	return unix.Capset(&header, &sets[0])
}

// setThreadID sets an effective ID. The functions of package syscall would set the ID for all threads.
func setThreadID(call uintptr, id int) error {
	const keep = ^uintptr(0)
	if _, _, errno := syscall.RawSyscall(call, keep, uintptr(id), keep); errno != 0 {
		return errno
	}
	return nil
}

// Read reads a file as the owner. Use it for everything that is written back: otherwise a symlink would get the owner
// a copy of one of root's files.
func (o User) Read(file string) (text []byte, err error) {
	err = o.RunAs(func() (err error) {
		text, err = datadir.ReadFile(file)
		return err
	})
	return text, err
}

// SaveCopy is datadir.SaveCopy for a file that is opened as the owner.
func (o User) SaveCopy(path, file string) error {
	var from *os.File
	err := o.RunAs(func() (err error) {
		from, err = os.Open(file)
		return err
	})
	if err != nil {
		return err
	}
	defer from.Close()
	_, err = datadir.SaveCopy(path, from)
	return err
}

// Write replaces a file atomically and durably, unless the file already has that text. A new file gets mode 0600.
func (o User) Write(file, text string) error {
	return o.RunAs(func() error {
		if old, err := datadir.ReadFile(file); err == nil && string(old) == text {
			return nil
		}
		mode := fs.FileMode(0o600)
		if info, err := fileproxy.Stat(file); err == nil {
			mode = info.Mode().Perm()
		}
		dir := filepath.Dir(file)
		if err := fileproxy.MkdirAll(dir, 0o700); err != nil {
			return err
		}

		draft := file + ".new"
		if err := fileproxy.Write(draft, []byte(text), os.O_CREATE|os.O_TRUNC, mode); err != nil {
			return err
		}
		if err := fileproxy.Sync(draft); err != nil {
			return err
		}
		if err := fileproxy.Rename(draft, file); err != nil {
			return err
		}
		return fileproxy.Sync(dir)
	})
}

// Remove removes a file if it exists.
func (o User) Remove(file string) error {
	if _, err := fileproxy.Lstat(file); os.IsNotExist(err) {
		return nil // on a frozen file system, unlink(2) blocks even for a missing file
	}
	if err := o.RunAs(func() error { return fileproxy.Remove(file) }); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
