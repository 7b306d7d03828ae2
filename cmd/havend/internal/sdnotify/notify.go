// Package sdnotify reports the daemon's state to systemd without blocking (sd_notify(3)).
package sdnotify

import (
	"fmt"
	"io"
	"os"
	"time"

	sd "github.com/coreos/go-systemd/v22/daemon"
	"golang.org/x/sys/unix"

	"haven/cmd/havend/internal/logging"
)

// notifications takes the messages of sd_notify(3). daemon.SdNotify would block while systemd is busy,
// and needs a free descriptor for each message: without one, systemd would abort this daemon.
var notifications = openNotifications(os.Getenv("NOTIFY_SOCKET"))

// Send sends a state to systemd, if systemd has started the daemon. It never blocks.
func Send(state string) { _, _ = io.WriteString(notifications, state) }

// Stopping announces a clean shutdown, during which nothing feeds systemd's watchdog. It sets the watchdog's timeout
// until the next start, even if the unit has no WatchdogSec.
func Stopping(timeout time.Duration) {
	Send(fmt.Sprintf("%s\nWATCHDOG_USEC=%d", sd.SdNotifyStopping, timeout.Microseconds()))
}

func openNotifications(path string) io.Writer {
	if path == "" {
		return io.Discard
	}
	fd, _ := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0) // after an error every send fails
	return logging.NewSpool(datagrams{fd, path}, "")
}

// datagrams sends each Write to the unix socket at path.
type datagrams struct {
	fd   int
	path string
}

func (d datagrams) Write(b []byte) (int, error) {
	return len(b), unix.Sendto(d.fd, b, unix.MSG_NOSIGNAL, &unix.SockaddrUnix{Name: d.path})
}

// Watchdog notifies systemd's watchdog from the loop, so that a stuck core does not look alive.
// It is not safe for concurrent use.
type Watchdog struct {
	configured time.Duration // the unit's WatchdogSec; 0: disabled
	timeout    time.Duration // what systemd applies now
	last       time.Time
	send       func(state string)
}

// NewWatchdog returns the notifier for this process. It does nothing if the unit has no WatchdogSec.
func NewWatchdog() *Watchdog {
	limit, _ := sd.SdWatchdogEnabled(false)
	return &Watchdog{configured: limit, timeout: limit, send: Send}
}

// SetDeadtime extends systemd's timeout to twice deadtime if WatchdogSec is shorter than that. Otherwise systemd would
// abort a healthy daemon after a stall of the whole machine that the cluster is configured to tolerate.
func (n *Watchdog) SetDeadtime(deadtime time.Duration) {
	timeout := max(n.configured, 2*deadtime)
	if n.configured == 0 || timeout == n.timeout {
		return
	}
	n.timeout = timeout
	n.send(fmt.Sprintf("WATCHDOG_USEC=%d", timeout.Microseconds()))
}

// Tick is called in each round with the time the core may sleep. It returns the time the loop
// may sleep, which is shorter if systemd needs a notification first.
func (n *Watchdog) Tick(sleep time.Duration) time.Duration {
	if n.timeout == 0 {
		return sleep
	}
	if time.Since(n.last) >= n.timeout/3 {
		n.last = time.Now()
		n.send(sd.SdNotifyWatchdog)
	}
	return min(sleep, time.Until(n.last.Add(n.timeout/3)))
}
