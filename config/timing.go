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

// defaultKeepalive returns the keepalive, or a quarter of deadtime if that is too short for it.
func defaultKeepalive(t Timing) time.Duration {
	if t.Deadtime >= 3*t.Keepalive {
		return t.Keepalive
	}
	return max((t.Deadtime / 4).Truncate(time.Millisecond), MinKeepalive)
}

// WithTiming adds a profile and a deadtime to the result of InitialFile. An empty one is left out.
// Parse checks them.
func WithTiming(first, profile, deadtime string) string {
	lines := ""
	if profile != "" {
		lines += "profile = " + Quote(profile) + "\n"
	}
	if deadtime != "" {
		lines += "deadtime = " + Quote(deadtime) + "\n"
	}
	return strings.Replace(first, "\n[nodes]\n", lines+"\n[nodes]\n", 1)
}

// Slack is what Grace allows for disks of normal speed: four times a commit on the slowest
// voter. The cluster measures commits when it forms, and uses a larger value if needed.
const Slack = 100 * time.Millisecond

// Pace is the time given to a step of an election, and to a busy machine
// before it counts as paused. It is keepalive, but at least 250 ms or deadtime/8, whichever is
// less: frequent heartbeats do not mean that the machines always answer at once.
func (t Timing) Pace() time.Duration {
	return max(t.Keepalive, min(t.Deadtime/8, 250*time.Millisecond))
}

// Grace is the length of a lease: how long a node may keep running its groups without contact. It is
// long enough to replace a dead coordinator: deadtime until the election, three times the pace plus
// slack for the election and the first entry, and one percent for clock drift.
func (t Timing) Grace(slack time.Duration) time.Duration {
	g := t.Deadtime + 3*t.Pace() + slack
	return g + g/100
}
