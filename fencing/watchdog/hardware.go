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
	if o.Inherited == nil && mayNeverReset(identityOf("/", o.Device), o.IsVirtual) {
		return nil, fmt.Errorf("%s cannot be used: %w", o.Device, errMayNeverReset) // with nowayout, opening could not be undone
	}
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
	if identity == ipmiIdentity {
		h.noWayOut = ipmiParameter("/", "nowayout") == "Y"
	}
	if err := h.prepare(info.Options, o); err != nil {
		return nil, errors.Join(fmt.Errorf("%s cannot be used: %w", h, err), h.close(o.Inherited == nil))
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

// errMayNeverReset refuses a device for which mayNeverReset holds.
var errMayNeverReset = errors.New("in a virtual machine, " + tcoIdentity + " may never reset the node " +
	"(give the machine an i6300esb watchdog, or install the module softdog)")

// prepare returns why the open device cannot guard a node, or nil.
func (h *hardware) prepare(options uint32, o *Options) error {
	reason := unsupportedReason(options, h.noWayOut)
	if h.identity == ipmiIdentity {
		reason = unsupportedIPMIReason(ipmiParameter("/", "action"))
	}
	if reason != "" {
		return errors.New(reason)
	}
	if o.Inherited == nil && mayNeverReset(h.identity, o.IsVirtual) {
		return errMayNeverReset
	}
	// A pretimeout ends the node early: hpwdt panics 9 s before the timeout. Most drivers have none, and refuse the call.
	err := unix.IoctlSetPointerInt(h.fd, unix.WDIOC_SETPRETIMEOUT, 0)
	if err != nil && options&unix.WDIOF_PRETIMEOUT != 0 && o.Log != nil {
		o.Log.Warn("cannot turn off the watchdog's pretimeout: the node may panic before the timeout", "watchdog", h.String(), "error", err)
	}
	return nil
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
