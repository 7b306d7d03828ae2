package config

import (
	"slices"
	"strings"
	"time"
)

// FenceDevice is one [fencing.NAME]: a way to make sure that a node is off.
type FenceDevice struct {
	Name    string   `json:"name"`
	Agent   string   `json:"agent"`   // a fence agent's program such as fence_ipmilan; manual; watchdog
	Targets []string `json:"targets"` // the nodes the device can fence
	// Ports maps a target to the device's name for that node, such as an outlet number or a virtual machine. The
	// default is the node's name.
	Ports  map[string]string `json:"ports,omitempty"`
	Params map[string]string `json:"params,omitempty"` // sent to the agent as they are
	// Level is 1 to MaxFenceLevel. All devices of a target's lowest level must succeed; if one fails, the next
	// level is tried.
	Level int `json:"level"`
	// Action is "reboot" (power off, confirm, power on; the default) or "off".
	Action          string        `json:"action"`
	Timeout         time.Duration `json:"timeout"`          // for one call of the agent; a timeout is a failure
	Retries         int           `json:"retries"`          // further calls after a failed one, per fencing attempt
	MonitorInterval time.Duration `json:"monitor_interval"` // between two checks of the device's health

	Line int `json:"-"` // line number, for messages
}

// MaxFenceLevel is the highest FenceDevice.Level.
const MaxFenceLevel = 9

// UsesBMC reports whether the device is a management controller inside its target.
func (d *FenceDevice) UsesBMC() bool {
	prefixes := []string{
		"fence_ipmilan", "fence_ilo", "fence_idrac", "fence_drac", "fence_imm", "fence_redfish", "fence_rsa",
		"fence_rsb", "fence_amt", "fence_hpblade_ilo", "fence_cisco_ucs_cimc",
	}
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(d.Agent, prefix) })
}

// The native fence agents.
const (
	// FenceManual waits for an operator's confirmation (`haven node confirm-fenced`).
	FenceManual = "manual"
	// FenceWatchdog waits until the target's watchdog has certainly reset the target.
	FenceWatchdog = "watchdog"
)

// WatchdogMode sets whether a node must have a watchdog.
type WatchdogMode string

// The values of mode in [watchdog].
const (
	WatchdogOff       WatchdogMode = "off"
	WatchdogAutomatic WatchdogMode = "automatic" // armed if the node has one
	WatchdogRequired  WatchdogMode = "required"  // a node without one starts no exclusive resource
)

// Watchdog is the device that resets a node whose daemon no longer feeds the device. The zero value is off.
type Watchdog struct {
	Device  string        `json:"device,omitempty"` // /dev/watchdog
	Mode    WatchdogMode  `json:"mode,omitempty"`
	Timeout time.Duration `json:"timeout,omitempty"` // the driver may round the timeout; zero: the driver's default
	// StopTime is how long a node whose lease has expired keeps feeding the watchdog while it stops
	// its groups. Zero: MinStopTime.
	StopTime time.Duration `json:"stop_time,omitempty"`
}

// EffectiveStopTime is StopTime, or its default.
func (w *Watchdog) EffectiveStopTime() time.Duration { return max(w.StopTime, MinStopTime) }

// These are the watchdog timeouts that Haven offers, unless twice deadtime is longer.
const (
	// ShortWatchdogTimeout is for a cluster in which a failover waits for the watchdog. It is also sbd's default.
	ShortWatchdogTimeout = 5 * time.Second
	// LongWatchdogTimeout is for any other cluster, in which a long timeout costs nothing and prevents needless resets.
	LongWatchdogTimeout = 30 * time.Second
)

// MinWatchdogTimeout returns the shortest timeout with which a watchdog does not reset a machine that stalls for less
// than deadtime. A stall can begin just before a feed, and the machine is slow afterwards, so the result is twice
// deadtime. It is rounded up to whole seconds, as the kernel's drivers require.
func MinWatchdogTimeout(deadtime time.Duration) time.Duration {
	return (2*deadtime + time.Second - 1).Truncate(time.Second)
}

// RecommendedWatchdogTimeout returns the timeout that Haven offers, depending on whether any failover waits for it.
func RecommendedWatchdogTimeout(deadtime time.Duration, failoverWaits bool) time.Duration {
	if failoverWaits {
		return max(ShortWatchdogTimeout, MinWatchdogTimeout(deadtime))
	}
	return max(LongWatchdogTimeout, MinWatchdogTimeout(deadtime))
}

// Enabled reports whether a watchdog is to be armed.
func (w *Watchdog) Enabled() bool { return w.Mode == WatchdogAutomatic || w.Mode == WatchdogRequired }

// Devices returns the fence devices of a target, by level and then in the order of the file.
func (c *Cluster) Devices(target string) []FenceDevice {
	var devices []FenceDevice
	for _, d := range c.Fencing {
		if slices.Contains(d.Targets, target) {
			devices = append(devices, d)
		}
	}
	slices.SortStableFunc(devices, func(a, b FenceDevice) int { return a.Level - b.Level })
	return devices
}

// Defaults of fence devices. The timeout and the retries are Pacemaker's.
const (
	DefaultFenceTimeout  = 60 * time.Second
	DefaultFenceRetries  = 2
	DefaultFenceInterval = 60 * time.Second
)

// The values of a fence device's action.
const (
	FenceReboot = "reboot"
	FenceOff    = "off"
)

// MinStopTime is the shortest stop_time of [watchdog], and its default. A stop can also use
// most of the watchdog's timeout.
const MinStopTime = time.Second

// FenceDelayMargin is added to deadtime for the default fence_delay.
const FenceDelayMargin = 10 * time.Second

// DefaultWatchdog is the default device of [watchdog].
const DefaultWatchdog = "/dev/watchdog"

// DefaultFenceDelay returns the default fence_delay: long enough for one node to finish fencing
// before the other begins. It is zero without fence devices.
func DefaultFenceDelay(c *Cluster) time.Duration {
	if len(c.Fencing) == 0 {
		return 0
	}
	return c.Deadtime + FenceDelayMargin
}

// Unfenceable returns those of nodes that no device can fence.
func (c *Cluster) Unfenceable(nodes []string) []string {
	var unfenceable []string
	for _, n := range nodes {
		if len(c.Devices(n)) == 0 {
			unfenceable = append(unfenceable, n)
		}
	}
	return unfenceable
}

// FencingTime returns the longest time for one attempt to fence a node with its devices. The time is zero if no device
// can switch the node off.
func FencingTime(devices []FenceDevice) (total time.Duration) {
	for _, d := range devices {
		if d.Agent != FenceManual && d.Agent != FenceWatchdog {
			// Every call but the last may fail just before its timeout, and confirming the power-off takes one
			// more call.
			total += time.Duration(d.Retries+2) * d.Timeout
		}
	}
	return total
}
