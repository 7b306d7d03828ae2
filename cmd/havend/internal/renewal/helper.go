// Package renewal has the helper of a restart by systemctl, which is a second process of the old daemon's executable. The
// helper outlives that daemon, and exits when the next one answers. If the next daemon never comes up, the services keep
// running, and the helper is all that can still hand them over when the service is stopped or the machine shuts down.
package renewal

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"time"

	"haven/control"
	"haven/internal/process"
)

// Command is the first argument with which havend acts as the helper. The daemon's flags follow.
const Command = "renewal"

// startTimeout limits how long a daemon waits for its helper. It must exceed the timeouts of Helper.Attach.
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

// Start starts the helper of this daemon, and returns when the helper has a scope of its own, or has failed to get one.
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
	Flags  []string // the flags of the old daemon
	Log    *slog.Logger
	// Attach has a stop of the service, or a shutdown, send SIGTERM to this process and wait for its exit. The result is
	// false if such a stop has already replaced the restart.
	Attach func() (restarts bool)
}

// Run does the helper's work. stopped ends when the service is to stop.
func (h Helper) Run(stopped context.Context) error {
	if !h.Attach() {
		return nil
	}
	_ = os.Stdout.Close()                // after an error, the daemon goes on at its timeout
	_, _ = io.Copy(io.Discard, os.Stdin) // the old daemon must not count as the next one

	// This wait has no deadline. A handover after some time would stop healthy services, and would do so on all nodes if
	// they have all got the same broken daemon.
	if h.awaitDaemon(stopped, func() {}) == nil {
		return nil
	}
	return h.handOver()
}

// pollInterval is the time between two attempts to reach a daemon.
const pollInterval = 100 * time.Millisecond

// awaitDaemon returns when a daemon answers, and fails only if ctx ends first. It calls absent after each attempt in vain.
func (h Helper) awaitDaemon(ctx context.Context, absent func()) error {
	client := control.Dial(h.Socket)
	for {
		_, err := client.Status(ctx)
		if err == nil || ctx.Err() != nil {
			return err
		}
		absent()
		if process.Pause(ctx, pollInterval) != nil {
			return err
		}
	}
}
