// Package renewal does for systemctl restart what haven node renew does: the node is in maintenance while it has no daemon.
//
// The work falls to a helper, which is a second process of the old daemon's executable. The helper outlives that daemon,
// and exits when the next one has ended the maintenance. If the next daemon never comes up, the services keep running, and
// the helper is all that can still hand them over when the service is stopped or the machine shuts down.
package renewal

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"haven/internal/process"
)

// Command is the first argument with which havend acts as the helper. The daemon's flags follow.
const Command = "renewal"

// startTimeout limits how long a daemon waits for its helper. It must exceed the timeouts of the helper's first steps.
const startTimeout = time.Minute

// ownExecutable returns a command that runs this very version, even if its file has been replaced or removed.
func ownExecutable(args []string) *exec.Cmd {
	return &exec.Cmd{
		Path:   process.OwnExecutable,
		Args:   append([]string{os.Args[0]}, args...),
		Env:    append(os.Environ(), "NOTIFY_SOCKET="), // systemd listens only to the service's main process
		Stderr: os.Stderr,
	}
}

// Start starts the helper of this daemon, and returns when the helper has done what it can to begin the maintenance.
// The helper says so by closing its standard output. It learns of the daemon's exit by the end of its standard input.
func Start(flags []string) error {
	helper := ownExecutable(append([]string{Command}, flags...))
	if _, err := helper.StdinPipe(); err != nil {
		return err
	}
	output, err := helper.StdoutPipe()
	if err != nil {
		return err
	}
	if err := helper.Start(); err != nil {
		return err
	}

	prepared := make(chan struct{})
	go func() {
		_, _ = io.Copy(io.Discard, output) // an error ends the wait too
		close(prepared)
		_ = helper.Wait() // the helper logs its own errors
	}()
	select {
	case <-prepared:
		return nil
	case <-time.After(startTimeout):
		return fmt.Errorf("the helper has not answered within %v", startTimeout)
	}
}

// Helper is the helper's side of a restart.
type Helper struct {
	Socket string   // the daemon's control socket
	RunDir string   // the daemon's directory for runtime files
	Flags  []string // the flags of the old daemon
	Log    *slog.Logger
	// Attach has a stop of the service, or a shutdown, send SIGTERM to this process and wait for its exit. The result is
	// false if such a stop has already replaced the restart.
	Attach func() (restarts bool)
}

// Run does the helper's work. stopped ends when the service is to stop.
func (h Helper) Run(stopped context.Context) error {
	lock, err := takeLock(stopped, h.RunDir)
	if err != nil {
		return err
	}
	defer lock.Close()
	if !h.Attach() {
		return nil
	}

	m := newMaintenance(h.Socket, h.Log)
	m.begin(stopped)
	if len(m.nodes) == 0 {
		return nil
	}
	_ = os.Stdout.Close()                // after an error, the daemon goes on at its timeout
	_, _ = io.Copy(io.Discard, os.Stdin) // the old daemon must not end the maintenance

	// This wait has no deadline. A handover after some time would stop healthy services, and would do so on all nodes if
	// they have all got the same broken daemon.
	if m.end(stopped, func() {}) == nil {
		return nil
	}
	return h.handOver(m)
}

// lockTimeout limits the wait for a helper that is still at work.
const lockTimeout = 15 * time.Second

// takeLock returns an open file whose lock says that a helper is at work. It keeps an earlier helper from ending a
// maintenance on which the next restart relies.
func takeLock(ctx context.Context, runDir string) (*os.File, error) {
	file, err := os.OpenFile(filepath.Join(runDir, "renewal.lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	locked, err := process.Await(ctx, lockTimeout, func() (bool, error) {
		return unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB) == nil, nil
	})
	if !locked {
		file.Close()
		return nil, errors.Join(errors.New("an earlier restart has not ended its maintenance yet"), err)
	}
	return file, nil
}

// AwaitEnd returns when no helper is at work, or after a timeout. A new daemon calls it before it reports to systemd that
// it is ready, so that the command after systemctl restart finds the maintenance ended.
func AwaitEnd(ctx context.Context, runDir string) {
	if lock, err := takeLock(ctx, runDir); err == nil {
		lock.Close()
	}
}
