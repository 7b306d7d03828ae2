package watchdog

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// openPath opens the kernel device or the socket at the configured path.
func openPath(o *Options) (device, error) {
	st, err := os.Stat(o.Device)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil, fmt.Errorf("%s does not exist: load this node's watchdog driver, or softdog if it has no hardware watchdog (modprobe softdog)", o.Device)
	case err != nil:
		return nil, err
	case st.Mode()&os.ModeSocket != 0:
		return dialSocket(o)
	case st.Mode()&os.ModeCharDevice == 0:
		return nil, fmt.Errorf("%s is neither a device nor a unix socket", o.Device)
	}
	return openHardware(o)
}

// hardware is a watchdog of the kernel.
type hardware struct {
	fd       int
	path     string
	identity string
	noWayOut bool
}

// openHardware opens the device, which starts its countdown. The kernel lets only one process at a time open a
// watchdog.
func openHardware(o *Options) (device, error) {
	fd, err := unix.Open(o.Device, unix.O_WRONLY|unix.O_CLOEXEC|unix.O_NOCTTY|unix.O_NONBLOCK, 0)
	switch {
	case errors.Is(err, unix.EBUSY):
		return nil, fmt.Errorf("%s: in use by another program (systemd with RuntimeWatchdogSec=, sbd, watchdog(8)); only one program can use a watchdog: %w",
			o.Device, err)
	case err != nil:
		return nil, &os.PathError{Op: "open", Path: o.Device, Err: err}
	}
	info, err := unix.IoctlGetWatchdogInfo(fd)
	if err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("%s is not a watchdog: %w", o.Device, err)
	}
	identity := strings.TrimSpace(unix.ByteSliceToString(info.Identity[:]))
	h := &hardware{fd: fd, path: o.Device, identity: identity, noWayOut: noWayOut(fd)}
	if reason := unsupportedReason(info.Options, h.noWayOut); reason != "" {
		return nil, errors.Join(fmt.Errorf("%s cannot be used: %s", h, reason), h.close(o.Inherited == nil))
	}
	if o.Log != nil {
		if h.noWayOut {
			o.Log.Warn("this watchdog cannot be disarmed (nowayout): the node is reset when Haven exits, even cleanly, unless it is restarted in time",
				"watchdog", h.String())
		}
		if last, err := unix.IoctlGetInt(fd, unix.WDIOC_GETBOOTSTATUS); err == nil && last > 0 && last&unix.WDIOF_CARDRESET != 0 {
			o.Log.Warn("the last reset of this node was caused by the watchdog", "watchdog", h.String())
		}
	}
	return h, nil
}

// unsupportedReason returns why a driver with these options cannot guard a node, or "".
func unsupportedReason(options uint32, noWayOut bool) string {
	switch {
	case options&unix.WDIOF_ALARMONLY != 0:
		return "its driver only raises an alarm and does not reset the node"
	case options&unix.WDIOF_KEEPALIVEPING == 0:
		return "its driver does not support keepalive pings"
	case options&unix.WDIOF_MAGICCLOSE == 0 && !noWayOut:
		return "its driver has no magic close: it would stop counting when Haven is killed (load the driver with nowayout=1)"
	}
	return ""
}

// noWayOut reports whether the kernel never stops this watchdog once it
// counts. It returns false if sysfs cannot be read.
func noWayOut(fd int) bool {
	var st unix.Stat_t
	if unix.Fstat(fd, &st) != nil {
		return false
	}
	major := unix.Major(st.Rdev)
	minor := unix.Minor(st.Rdev)
	path := fmt.Sprintf("/sys/dev/char/%d:%d/nowayout", major, minor)
	if major == 10 && minor == 130 { // /dev/watchdog is an alias of watchdog0
		path = "/sys/class/watchdog/watchdog0/nowayout"
	}
	b, err := os.ReadFile(path)
	return err == nil && strings.TrimSpace(string(b)) == "1"
}

func (h *hardware) String() string { return fmt.Sprintf("%q at %s", h.identity, h.path) }

func (h *hardware) setTimeout(d time.Duration) error {
	seconds := max((d+time.Second-1)/time.Second, 1)
	if err := unix.IoctlSetPointerInt(h.fd, unix.WDIOC_SETTIMEOUT, int(seconds)); err != nil {
		return fmt.Errorf("set a timeout of %d s: %w", seconds, err)
	}
	return nil
}

func (h *hardware) timeout() (time.Duration, error) {
	seconds, err := unix.IoctlGetInt(h.fd, unix.WDIOC_GETTIMEOUT)
	if err != nil {
		return 0, fmt.Errorf("read the timeout: %w", err)
	}
	return time.Duration(seconds) * time.Second, nil
}

func (h *hardware) feed() error {
	err := unix.IoctlWatchdogKeepalive(h.fd)
	if err == unix.ENODEV {
		return errGone
	}
	return err
}

// close closes the device. To disarm, it first writes "V" (watchdog-api.rst,
// "magic close").
func (h *hardware) close(disarm bool) (err error) {
	if disarm {
		if _, err = unix.Write(h.fd, []byte("V")); err != nil {
			err = fmt.Errorf("disarm: %w", err)
		} else if h.noWayOut {
			err = fmt.Errorf("it cannot be disarmed (nowayout) and keeps counting")
		}
	}
	if e := unix.Close(h.fd); err == nil && e != nil {
		err = e
	}
	return err
}
