// Package inhibitor has systemd-logind refuse a shutdown of the machine while that would cause an outage.
//
// The lock only concerns requests to logind. A fence device or a watchdog does not ask logind. The lock ends with the
// daemon.
package inhibitor

import (
	"context"
	"io"
	"log/slog"
	"os"
	"time"

	"github.com/godbus/dbus/v5"

	"haven/internal/phrase"
	"haven/membership/published"
)

const (
	// callTimeout limits a request to logind, which D-Bus may have to start first.
	callTimeout = 10 * time.Second
	// retryInterval is the time between two requests after one has failed.
	retryInterval = 30 * time.Second
	// maxReason is the length of a reason, in characters. systemctl prints it in one line.
	maxReason = 300
)

// LockFunc takes a lock against a shutdown. Closing the result releases it.
type LockFunc func(ctx context.Context, reason string) (io.Closer, error)

// Run holds a lock whenever the status has a reason against a shutdown, until ctx ends. It wakes only when the status
// changes. Without logind it logs once, and retries slowly for as long as there is a reason.
func Run(ctx context.Context, v *published.State, lock LockFunc, log *slog.Logger) {
	h := holder{lock: lock, log: log}
	defer h.release()
	var warned bool
	for ctx.Err() == nil {
		changed := v.Changed()
		var retry <-chan time.Time
		if err := h.hold(ctx, obstacle(v)); err != nil {
			if !warned {
				log.Info("cannot inhibit a shutdown through systemd-logind: reboot this node with haven node reboot", "error", err)
			}
			warned = true
			changed = nil
			retry = time.After(retryInterval)
		}
		select {
		case <-changed:
		case <-retry:
		case <-ctx.Done():
		}
	}
}

// obstacle returns the reason against a shutdown, or "". A trial cluster, which only observes, has no such reason even
// without quorum. A witness does not know the groups, and relies on the coordinator to recognize a trial.
func obstacle(v *published.State) string {
	cfg, _ := v.Config()
	isTrial := cfg != nil && len(cfg.Groups) > 0 && cfg.Inert()
	if isTrial {
		return ""
	}
	return v.Status().RebootObstacle()
}

// holder has at most one lock.
type holder struct {
	lock   LockFunc
	log    *slog.Logger
	held   io.Closer // nil without a reason
	reason string
}

// hold replaces the lock by one with this reason, without a gap; an empty reason only releases the lock. After an error
// there is no lock: the old lock would outlast its reason.
func (h *holder) hold(ctx context.Context, reason string) error {
	if reason == h.reason {
		return nil
	}
	if reason == "" {
		h.release()
		return nil
	}
	isNew := h.held == nil
	next, err := h.lock(ctx, reason)
	h.release()
	if err != nil {
		return err
	}
	if isNew { // without a terminal, systemctl says only "Access denied"
		h.log.Info("blocking shutdowns and reboots of this node", "reason", reason)
	}
	h.held = next
	h.reason = reason
	return nil
}

func (h *holder) release() {
	if h.held != nil {
		_ = h.held.Close() // nothing was written
	}
	h.held = nil
	h.reason = ""
}

// Logind is the LockFunc of systemd-logind. The lock is a descriptor, which outlasts the connection and a restart of
// logind. Go receives it with close-on-exec, so no service inherits it.
func Logind(ctx context.Context, reason string) (io.Closer, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	conn, err := dbus.ConnectSystemBus(dbus.WithContext(ctx))
	if err != nil {
		return nil, err
	}
	defer conn.Close()

	why := phrase.Shorten(reason, maxReason) + "; to wait until it is safe: haven node reboot"
	logind := conn.Object("org.freedesktop.login1", "/org/freedesktop/login1")
	call := logind.CallWithContext(ctx, "org.freedesktop.login1.Manager.Inhibit", 0, "shutdown", "Haven", why, "block")
	var fd dbus.UnixFD
	if err := call.Store(&fd); err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), "inhibitor"), nil
}
