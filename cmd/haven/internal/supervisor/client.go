package supervisor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"haven/control"
	"haven/internal/instance"
	"haven/internal/process"
)

// daemonTimeout is how long Start, Stop and Restart wait for the daemon at most.
const daemonTimeout = time.Minute

// lockHolder returns the process that holds one of the supervisor's locks. The result is 0 if the holder is in another
// container.
func lockHolder(i instance.Instance, offset int64) (pid int, held bool) {
	f, err := os.Open(lockFile(i))
	if err != nil {
		return 0, false
	}
	defer f.Close()
	lock := unix.Flock_t{Type: unix.F_WRLCK, Start: offset, Len: 1}
	err = unix.FcntlFlock(f.Fd(), unix.F_GETLK, &lock)
	return int(lock.Pid), err == nil && lock.Type != unix.F_UNLCK
}

// Start has the supervisor start the daemon, and returns when the daemon listens at socket. If there is no supervisor,
// Start launches one in the background, and spawned is true.
func Start(ctx context.Context, i instance.Instance, socket string) (spawned bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if pid, runs := lockHolder(i, supervisorLock); runs {
		sendSignal(pid, signalStart)
		return false, awaitDaemon(ctx, socket, 0)
	}

	self, err := os.Executable()
	if err != nil {
		return false, err
	}
	log, err := os.OpenFile(i.Log(), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return false, err
	}
	defer log.Close()
	cmd := exec.Command(self, append(i.Flags(), "run")...)
	cmd.Env = append(os.Environ(), "HAVEN_JOIN=", "HAVEN_TOKEN=")
	cmd.Dir = "/"
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return false, err
	}
	go func() { cancel(errors.Join(errors.New("haven run has exited"), cmd.Wait())) }()
	return true, awaitDaemon(ctx, socket, 0)
}

// awaitDaemon waits for a daemon other than the process old to listen at the socket.
func awaitDaemon(ctx context.Context, socket string, old int) error {
	return poll(ctx, "havend is not responding", func() bool {
		pid := control.DaemonPID(socket)
		return pid != 0 && pid != old
	})
}

// Stop stops the daemon permanently, and returns when the daemon has ended.
func Stop(ctx context.Context, i instance.Instance) error {
	pid, _ := lockHolder(i, supervisorLock)
	sendSignal(pid, signalStop)
	return poll(ctx, "havend has not exited", func() bool {
		_, running := lockHolder(i, daemonLock)
		return !running
	})
}

// Restart ends the daemon, and returns when the next one listens at socket.
func Restart(ctx context.Context, i instance.Instance, socket string) error {
	if _, runs := lockHolder(i, daemonLock); !runs {
		return errors.New("this daemon was not started by haven run, so it would not be restarted")
	}
	old := control.DaemonPID(socket)
	sendSignal(old, unix.SIGTERM)
	return awaitDaemon(ctx, socket, old)
}

// poll waits up to daemonTimeout for done.
func poll(ctx context.Context, timeoutMessage string, done func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, daemonTimeout)
	defer cancel()
	for !done() {
		if process.Pause(ctx, 20*time.Millisecond) != nil {
			return fmt.Errorf("%s: %w", timeoutMessage, context.Cause(ctx))
		}
	}
	return nil
}
