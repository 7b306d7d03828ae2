package lab

import (
	"errors"
	"fmt"
	"os"
	"runtime"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// inThread runs f on a thread of its own that has first entered the
// namespaces. The thread is thrown away afterwards; processes and sockets that
// f made keep the namespaces they were made in.
func inThread(enter func() error, f func() error) error {
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked: the thread ends with the goroutine
		err := enter()
		if err == nil {
			err = f()
		}
		result <- err
	}()
	return <-result
}

// inNetwork runs f in a network namespace.
func inNetwork(ns netns.NsHandle, f func() error) error {
	runtime.LockOSThread()
	original, err := netns.GetFromPath("/proc/thread-self/ns/net")
	if err != nil {
		runtime.UnlockOSThread()
		return fmt.Errorf("find own network namespace: %w", err)
	}
	defer original.Close()
	if err := netns.Set(ns); err != nil {
		runtime.UnlockOSThread()
		return fmt.Errorf("enter network namespace: %w", err)
	}
	err = f()
	if restoreErr := netns.Set(original); restoreErr != nil {
		// The thread stays locked, so that no other goroutine runs in the wrong
		// network.
		return errors.Join(err, fmt.Errorf("leave network namespace: %w", restoreErr))
	}
	runtime.UnlockOSThread()
	return err
}

// newNetwork makes an empty network namespace and leaves the caller where it is.
func newNetwork() (netns.NsHandle, error) {
	ns := netns.None()
	err := inThread(func() error { return unix.Unshare(unix.CLONE_NEWNET) }, func() (err error) {
		ns, err = netns.GetFromPath("/proc/thread-self/ns/net")
		return err
	})
	if err != nil {
		return netns.None(), fmt.Errorf("create network namespace: %w", err)
	}
	return ns, nil
}

// namespaceKind is one kind of namespace, as in namespaces(7).
type namespaceKind struct {
	name string // in /proc/PID/ns
	flag int
}

// nodeNamespaces are those that each node has for itself. The mounts come last:
// they replace the /proc through which the others are found.
var nodeNamespaces = []namespaceKind{
	{"pid", unix.CLONE_NEWPID}, {"net", unix.CLONE_NEWNET}, {"uts", unix.CLONE_NEWUTS}, {"mnt", unix.CLONE_NEWNS},
}

// enterAll makes the calling thread create its next child inside these
// namespaces of a process. The thread is unfit for anything else afterwards.
func enterAll(pid int, kinds []namespaceKind) error {
	// A thread that shares its root and working directory with others may not
	// enter a mount namespace.
	if err := unix.Unshare(unix.CLONE_FS); err != nil {
		return fmt.Errorf("unshare file system attributes: %w", err)
	}
	for _, kind := range kinds {
		f, err := os.Open(fmt.Sprintf("/proc/%d/ns/%s", pid, kind.name))
		if err != nil {
			return err
		}
		defer f.Close() // all are opened through the present /proc before the last one replaces it
		if err := unix.Setns(int(f.Fd()), kind.flag); err != nil {
			return fmt.Errorf("enter %s namespace of process %d: %w", kind.name, pid, err)
		}
	}
	return nil
}
