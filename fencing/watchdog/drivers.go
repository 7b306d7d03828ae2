package watchdog

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// What the kernel's drivers call themselves.
const (
	softdogIdentity  = "Software Watchdog"
	tcoIdentity      = "iTCO_wdt"
	ib700Identity    = "IB700 WDT"
	ipmiIdentity     = "IPMI"
	i6300esbIdentity = "i6300ESB timer"
	hpeIdentity      = "HPE iLO2+ HW Watchdog Timer"
)

// resetTime returns the longest time from a feed to the reset, for the timeout that a driver reports.
func resetTime(identity string, timeout time.Duration) time.Duration {
	switch identity {
	case tcoIdentity:
		// The timer must expire twice. The driver allows for that only with the first generation of chips, and does not
		// tell the generation. The timeout cannot be halved instead, because some boards reset at the first expiry.
		return 2 * timeout
	case ib700Identity:
		// The board counts in steps of 2 s, with a tolerance of 20%. The driver reports the timeout before rounding.
		const step = 2 * time.Second
		rounded := (timeout + step - 1).Truncate(step)
		return rounded + rounded/5
	}
	return timeout
}

// takesShorterTimeouts reports whether a driver is known never to round a timeout up by more than resetTime allows for.
// With another driver, asking for the remaining time may postpone the reset.
func takesShorterTimeouts(identity string) bool {
	return slices.Contains([]string{softdogIdentity, tcoIdentity, ib700Identity, ipmiIdentity, i6300esbIdentity, hpeIdentity}, identity)
}

// mayNeverReset reports whether a watchdog may count without ever resetting the machine. Every q35 machine of QEMU has
// Intel's timer, but the machine types up to 7.2 forbid the reset, and the guest cannot see that.
func mayNeverReset(identity string, isVirtual func() bool) bool {
	return identity == tcoIdentity && isVirtual != nil && isVirtual()
}

// ipmiParameter returns a parameter of the module ipmi_watchdog, or "". root is the directory that contains /sys.
func ipmiParameter(root, name string) string {
	value, _ := os.ReadFile(filepath.Join(root, "sys/module/ipmi_watchdog/parameters", name))
	return strings.TrimSpace(string(value))
}

// unsupportedIPMIReason returns why ipmi_watchdog cannot guard a node with the given action, or "". The driver has
// keepalive pings and magic close, but reports no options.
func unsupportedIPMIReason(action string) string {
	if slices.Contains([]string{"reset", "power_cycle", "power_off"}, action) {
		return ""
	}
	return fmt.Sprintf("its action is %q, which does not stop the node (load ipmi_watchdog with action=reset)", action)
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
