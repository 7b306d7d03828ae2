package process

import (
	"context"
	"errors"
	"net"
	"os/exec"
	"time"

	"golang.org/x/sys/unix"

	"haven/internal/diag"
)

// IsShortage reports whether err means that the kernel had no descriptor, process, memory or
// disk space left. The failed operation may succeed later.
func IsShortage(err error) bool {
	for _, errno := range []error{unix.EMFILE, unix.ENFILE, unix.EAGAIN, unix.ENOMEM, unix.ENOSPC} {
		if errors.Is(err, errno) {
			return true
		}
	}
	return false
}

// CheckDescriptors returns the shortage that keeps this process from opening as many files as
// running a program takes, or nil.
func CheckDescriptors() error {
	fd, err := unix.Eventfd(0, unix.EFD_CLOEXEC)
	for n := 1; err == nil; n++ {
		defer unix.Close(fd)
		if n == 12 {
			return nil
		}
		fd, err = unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
	}
	if !IsShortage(err) {
		return nil
	}
	return err
}

// CheckFork returns the shortage that keeps this process from running a small shell script,
// or nil. It takes a few milliseconds, and at most two seconds.
func CheckFork() error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", ": | : | : | :")
	cmd.Env = []string{}
	if err := cmd.Start(); err != nil {
		if errno, ok := errors.AsType[unix.Errno](err); ok && IsShortage(errno) {
			return errno
		}
		return nil
	}
	// Only a failed fork makes this script fail. 127: the shell itself is broken.
	_ = cmd.Wait()
	if code := cmd.ProcessState.ExitCode(); code > 0 && code != 127 {
		return unix.EAGAIN
	}
	return nil
}

// CheckDiskSpace returns a shortage if the file system of dir has no room for a few small files.
func CheckDiskSpace(dir string) error {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return nil // unknown
	}
	lowOnBlocks := fs.Blocks > 0 && fs.Bfree < 8
	lowOnInodes := fs.Files > 0 && fs.Ffree < 8
	if lowOnBlocks || lowOnInodes {
		return diag.Errorf("%s: %w", dir, unix.ENOSPC)
	}
	return nil
}

// RetryListener returns a listener whose Accept retries until a shortage is over. An http.Server would
// stop serving permanently after ENOMEM.
func RetryListener(l net.Listener) net.Listener { return retryListener{l} }

type retryListener struct{ net.Listener }

func (l retryListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if !IsShortage(err) && !errors.Is(err, unix.ENOBUFS) {
			return c, err
		}
		time.Sleep(100 * time.Millisecond) // after Close the next Accept fails
	}
}
