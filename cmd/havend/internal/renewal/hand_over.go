package renewal

import (
	"context"
	"fmt"
	"os"
	"syscall"
	"time"

	"haven/control"
)

// handOverTimeout limits how long a stop waits for a daemon to answer. The stop of the groups has its own timeouts.
const handOverTimeout = 30 * time.Second

// handOver gives a stop of the service its usual effect, although the restart has not finished. If the new daemon works,
// systemd stops that one next. Otherwise the old daemon runs once more.
func (h Helper) handOver() error {
	ctx, cancel := context.WithTimeout(context.Background(), handOverTimeout)
	defer cancel()

	var old *oldDaemon
	err := h.awaitDaemon(ctx, func() {
		if !old.isRunning() { // systemd's signal to the helper may also have hit a daemon that was just being started
			old = h.replaceBrokenDaemon()
		}
	})
	if old.isRunning() {
		old.stop()
	}
	if err != nil {
		return fmt.Errorf("the groups were not handed over, and keep running, because no havend has come up: %w; see journalctl -u havend", err)
	}
	return nil
}

// replaceBrokenDaemon starts the old daemon. It returns nil if that fails, or if another daemon has yet to exit.
func (h Helper) replaceBrokenDaemon() *oldDaemon {
	if pid := control.DaemonPID(h.Socket); pid != 0 {
		// The new daemon waits for something, such as a key. systemd would stop it only after this helper.
		_ = syscall.Kill(pid, syscall.SIGINT) // fails if the daemon has exited
		return nil
	}

	h.Log.Warn("the new havend has not come up: starting the previous one, to hand the groups over")
	cmd := ownExecutable(h.Flags)
	if err := cmd.Start(); err != nil {
		h.Log.Error("cannot start the previous havend", "error", err)
		return nil
	}
	old := &oldDaemon{process: cmd.Process, exited: make(chan struct{})}
	go func() {
		_ = cmd.Wait() // the daemon logs its own errors
		close(old.exited)
	}()
	return old
}

// oldDaemon is a daemon that the helper has started from its own executable.
type oldDaemon struct {
	process *os.Process
	exited  chan struct{}
}

// isRunning is false for nil.
func (d *oldDaemon) isRunning() bool {
	if d == nil {
		return false
	}
	select {
	case <-d.exited:
		return false
	default:
		return true
	}
}

// stop returns when the daemon has handed its groups over, and has exited.
func (d *oldDaemon) stop() {
	_ = d.process.Signal(syscall.SIGINT) // fails if the daemon has exited
	<-d.exited
}
