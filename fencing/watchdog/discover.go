package watchdog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"haven/internal/process"
)

// programTimeout bounds udevadm, modprobe and systemd-detect-virt. The node starts no storage meanwhile.
const programTimeout = 10 * time.Second

// A finder chooses among the watchdogs of a machine.
type finder struct {
	root     string // of /dev and /sys
	programs process.Runner
	log      *slog.Logger
	open     func(device string) (*Watchdog, error)
}

// openOrReplace opens the given device, or the best other one if that device may never reset the node.
func (f finder) openOrReplace(device string) (*Watchdog, error) {
	w, err := f.open(device)
	if errors.Is(err, errMayNeverReset) {
		return f.openBest()
	}
	return w, err
}

// openBest opens a hardware watchdog if one is usable, and otherwise softdog, which fails if the kernel hangs.
func (f finder) openBest() (*Watchdog, error) {
	if len(f.devices()) == 0 {
		// During a boot, udev may still be loading the driver. Without udev there is nothing to wait for.
		_ = f.run("udevadm", "settle", "--timeout=5")
	}
	var failures []error
	for _, device := range slices.DeleteFunc(f.devices(), f.isSoftdog) {
		w, err := f.open(device)
		if err == nil || process.IsShortage(err) { // a shortage passes, and is retried
			return w, err
		}
		f.log.Warn("a hardware watchdog cannot be used", "error", err)
		failures = append(failures, err)
	}

	w, err := f.openSoftdog()
	if err != nil {
		return nil, errors.Join(append(failures, err)...)
	}
	return w, nil
}

func (f finder) openSoftdog() (*Watchdog, error) {
	before := f.devices()
	if i := slices.IndexFunc(before, f.isSoftdog); i >= 0 {
		return f.open(before[i])
	}
	// Ubuntu blacklists softdog. That stops modules-load.d, but not modprobe with the module's own name.
	if err := f.run("modprobe", "softdog"); err != nil {
		return nil, fmt.Errorf("no hardware watchdog is usable, and softdog cannot be loaded: %w", err)
	}
	for _, device := range f.devices() {
		if !slices.Contains(before, device) {
			return f.open(device)
		}
	}
	return nil, errors.New("no hardware watchdog is usable, and loading softdog added no device to /dev")
}

// devices returns the path of each watchdog. /dev/watchdog is an alias of watchdog0, unless an old driver such as
// ipmi_watchdog owns that path; the numbers then begin with 1.
func (f finder) devices() []string {
	first := filepath.Join(f.root, "dev/watchdog")
	all, _ := filepath.Glob(first + "*") // the pattern is valid
	if !slices.Contains(all, first) {
		return all
	}
	return slices.DeleteFunc(all, func(device string) bool { return device == first+"0" })
}

func (f finder) isSoftdog(device string) bool { return isSoftdog(identityOf(f.root, device)) }

// isSoftdog reports whether a driver's identity is that of the kernel's software watchdog.
func isSoftdog(identity string) bool { return identity == softdogIdentity }

// identityOf returns what the driver of a device calls itself, or "" if sysfs has no answer. It asks sysfs, because
// opening the device would start the countdown.
func identityOf(root, device string) string {
	name := filepath.Base(device)
	if name == "watchdog" {
		name = "watchdog0"
	}
	identity, _ := os.ReadFile(filepath.Join(root, "sys/class/watchdog", name, "identity"))
	return strings.TrimSpace(string(identity))
}

func (f finder) run(program string, args ...string) error {
	ctx, cancel := context.WithTimeout(context.Background(), programTimeout)
	defer cancel()
	path := cmp.Or(process.Find(program), "/sbin/"+program) // if the program is missing, the error says so
	_, err := process.RunChecked(ctx, f.programs, process.Command{Path: path, Args: args})
	return err
}
