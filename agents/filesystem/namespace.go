package filesystem

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"haven/internal/diag"
	"haven/internal/process"
)

// view is the mount table of one namespace; see mount_namespaces(7).
type view struct {
	name   string // such as mnt:[4026531841]
	pid    int    // a process in the namespace; 0 for this process's namespace
	mounts mountTable
}

// describe describes a mount's location for messages.
func (v view) describe(m mount) string {
	if v.pid == 0 {
		return m.Point
	}
	who := strconv.Itoa(v.pid)
	if p, err := process.Read(v.pid); err == nil {
		who += " (" + p.Command + ")"
	}
	return fmt.Sprintf("%s in the mount namespace of process %s", m.Point, who)
}

// ownView returns the calling thread's view. The daemon's main thread could be in another namespace.
func (a *Agent) ownView() (view, error) {
	b, err := os.ReadFile(filepath.Join(a.Proc, "thread-self/mountinfo"))
	if err != nil {
		return view{}, diag.Errorf("read mounts: %w", err)
	}
	t, err := parseTable(b)
	if err != nil {
		return view{}, err
	}
	name, err := os.Readlink(filepath.Join(a.Proc, "thread-self/ns/mnt"))
	if err != nil {
		return view{}, diag.Errorf("read mounts: %w", err)
	}
	return view{name: name, mounts: t}, nil
}

// views returns all mount namespaces that have a process, the caller's namespace first. A chrooted process sees only
// part of its namespace, so there is a view for each root.
func (a *Agent) views() ([]view, error) {
	own, err := a.ownView()
	if err != nil {
		return nil, err
	}
	pids, err := process.PIDs()
	if err != nil {
		return nil, err
	}
	views := []view{own}
	seen := map[string]bool{}
	for _, pid := range pids {
		dir := filepath.Join(a.Proc, strconv.Itoa(pid))
		name, err := os.Readlink(filepath.Join(dir, "ns/mnt"))
		if err != nil || name == own.name {
			continue // exited, a kernel thread, or in this namespace
		}
		root, err := os.Readlink(filepath.Join(dir, "root"))
		if err != nil || seen[name+root] {
			continue
		}
		b, err := os.ReadFile(filepath.Join(dir, "mountinfo"))
		if err != nil {
			continue
		}
		t, err := parseTable(b)
		if err != nil {
			return nil, err
		}
		seen[name+root] = true
		if root != "/" {
			for i := range t {
				t[i].Point = strings.TrimSuffix(filepath.Join(root, t[i].Point), "/")
			}
		}
		views = append(views, view{name: name, pid: pid, mounts: t})
	}
	return views, nil
}

// unmountIn unmounts in another mount namespace. It uses the system call, because a program would come from that
// namespace. It has no deadline: a hung unmount may still complete, so the unmount must not be abandoned.
func (a *Agent) unmountIn(v view, m mount) error {
	ns, err := os.Open(filepath.Join(a.Proc, strconv.Itoa(v.pid), "ns/mnt"))
	if errors.Is(err, os.ErrNotExist) {
		return nil // the process exited; the caller checks again
	}
	if err != nil {
		return err
	}
	defer ns.Close()
	if link, err := os.Readlink(fmt.Sprintf("%s/%d/ns/mnt", a.Proc, v.pid)); err != nil || link != v.name {
		return nil // the PID was reused
	}
	return onThread(func() error {
		if err := unix.Unshare(unix.CLONE_FS); err != nil {
			return diag.Errorf("leave the daemon's root: %w", err)
		}
		if err := unix.Setns(int(ns.Fd()), unix.CLONE_NEWNS); err != nil {
			return diag.Errorf("enter %s: %w", v.name, err)
		}
		return unix.Unmount(m.Point, unix.UMOUNT_NOFOLLOW)
	})
}

// onThread runs f on a disposable thread. It avoids the main thread, which represents the
// process in /proc/self.
func onThread(f func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() == os.Getpid() {
			err := onThread(f) // the main thread is locked, so the new goroutine runs on another
			runtime.UnlockOSThread()
			done <- err
			return
		}
		done <- f()
	}()
	return <-done
}
