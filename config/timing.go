package config

import (
	"fmt"
	"strings"
	"time"
)

// Timing is a keepalive and a deadtime, from which the cluster's other times follow.
type Timing struct {
	Keepalive time.Duration `json:"k"`
	Deadtime  time.Duration `json:"d"`
}

// Timing returns the configured keepalive and deadtime.
func (c *Cluster) Timing() Timing { return Timing{c.Keepalive, c.Deadtime} }

// String formats both times for messages.
func (t Timing) String() string {
	return fmt.Sprintf("keepalive %s and deadtime %s", FormatDuration(t.Keepalive), FormatDuration(t.Deadtime))
}

// Shorter returns the shorter keepalive and the shorter deadtime of two timings.
func (t Timing) Shorter(other Timing) Timing {
	return Timing{Keepalive: min(t.Keepalive, other.Keepalive), Deadtime: min(t.Deadtime, other.Deadtime)}
}

// Promise returns how long a voter refuses its vote after it has answered a heartbeat.
func (t Timing) Promise() time.Duration { return t.Deadtime - t.Keepalive }

// Slack is what Grace allows for disks of normal speed: four times a commit on the slowest
// voter. The cluster measures commits when it forms, and uses a larger value if needed.
const Slack = 100 * time.Millisecond

// Pace returns the time given to a step of an election, and to a busy machine
// before it counts as paused. It is keepalive, but at least 250 ms or deadtime/8, whichever is
// less: frequent heartbeats do not mean that the machines always answer at once.
func (t Timing) Pace() time.Duration {
	return max(t.Keepalive, min(t.Deadtime/8, 250*time.Millisecond))
}

// Grace returns the length of a lease: how long a node may keep running its groups without contact. It is
// long enough to replace a dead coordinator: at most deadtime until the election, three times the pace
// plus slack for the election and the first entry, and one percent for clock drift.
func (t Timing) Grace(slack time.Duration) time.Duration {
	g := t.Deadtime + 3*t.Pace() + slack
	return g + g/100
}

// DefaultKeepalive returns the profile's keepalive, or a quarter of deadtime if deadtime is too short for that
// keepalive.
func DefaultKeepalive(ofProfile, deadtime time.Duration) time.Duration {
	if deadtime >= 3*ofProfile {
		return ofProfile
	}
	return max((deadtime / 4).Truncate(time.Millisecond), MinKeepalive)
}

// DefaultInitdead returns the default initdead, as in Heartbeat 3.0.6: deadtime above 10 s, twice
// deadtime from 6 s, and 12 s below.
func DefaultInitdead(deadtime time.Duration) time.Duration {
	switch {
	case deadtime > 10*time.Second:
		return deadtime
	case deadtime >= 6*time.Second:
		return 2 * deadtime
	default:
		return 12 * time.Second
	}
}

// FormatDuration formats a duration compactly: 2s, 500ms, 10m, 1h30m. time.ParseDuration can parse the
// result.
func FormatDuration(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

// Wait is the time from a failure until the group may start elsewhere.
type Wait struct {
	Min time.Duration `json:"min,omitempty"`
	Max time.Duration `json:"max,omitempty"`
	// Fencing is the longest additional time for one attempt to fence the owner. Most devices answer
	// within seconds. Zero: no fencing.
	Fencing time.Duration `json:"fencing,omitempty"`
	// Operator is true if the wait ends only with an operator's confirmation.
	Operator bool `json:"operator,omitempty"`
}

// AddressExpiry is how long after the end of a node's lease its addresses are
// certainly gone, whatever its daemon does and however many they are. A lifetime of one second may be
// set until the lease ends, and the kernel checks lifetimes only once a second. The rest is for a busy machine.
const AddressExpiry = 3 * time.Second

// String formats the wait, such as "1.5s to 2.2s".
func (w Wait) String() string {
	if w.Operator {
		return "when an operator confirms it"
	}
	s := roundedDuration(w.Min) + " to " + roundedDuration(w.Max)
	if w.Fencing > 0 {
		s += fmt.Sprintf(", plus fencing (at most %s per attempt)", roundedDuration(w.Fencing))
	}
	return s
}

// roundedDuration formats a duration for display, rounded up to 100 ms, or to 1 ms below a second.
func roundedDuration(d time.Duration) string {
	unit := 100 * time.Millisecond
	if d < time.Second {
		unit = time.Millisecond
	}
	return FormatDuration((d + unit - 1).Truncate(unit))
}
