// Package clock defines readings of the monotonic clocks as plain values. Package sysclock takes the readings.
package clock

import (
	"slices"
	"time"
)

// Instant is one reading of a node's clocks. It is valid only on that node, and in that boot.
//
// Neither clock can be trusted alone: CLOCK_BOOTTIME counts a suspend but is slewed by NTP;
// CLOCK_MONOTONIC_RAW is not slewed but may stop during a suspend. A node that must release
// something uses the larger difference (Longest), and a node that takes over uses the
// smaller (Shortest).
type Instant struct {
	Boot time.Duration `json:"boot"` // CLOCK_BOOTTIME
	Raw  time.Duration `json:"raw"`  // CLOCK_MONOTONIC_RAW
	Wall int64         `json:"wall"` // Unix milliseconds; for display, never for timeouts
}

// Longest returns the most time that can have passed since then.
func (t Instant) Longest(since Instant) time.Duration {
	return max(t.Boot-since.Boot, t.Raw-since.Raw)
}

// Shortest returns the least time that has surely passed since then, less one
// percent for clocks that run at different rates.
func (t Instant) Shortest(since Instant) time.Duration {
	d := min(t.Boot-since.Boot, t.Raw-since.Raw)
	return d - d/100
}

// Add moves both clocks.
func (t Instant) Add(d time.Duration) Instant {
	return Instant{Boot: t.Boot + d, Raw: t.Raw + d, Wall: t.Wall + d.Milliseconds()}
}

// Reached reports whether either clock has come to the deadline.
func (t Instant) Reached(deadline Instant) bool {
	return t.Boot >= deadline.Boot || t.Raw >= deadline.Raw
}

// IsZero reports whether the instant was never set.
func (t Instant) IsZero() bool { return t.Boot == 0 && t.Raw == 0 }

// After reports whether t is later than u on both clocks.
func (t Instant) After(u Instant) bool { return t.Boot > u.Boot && t.Raw > u.Raw }

// ReachedByMajority returns the latest time that more than half of the times have reached, or zero if there are none.
// Each clock is counted by itself, so that one false reading cannot spoil what a majority of true ones shows.
func ReachedByMajority(times []Instant) Instant {
	if len(times) == 0 {
		return Instant{}
	}
	// The capacity keeps the slices on the stack; a coordinator calls this function in every step.
	boot := make([]time.Duration, 0, 8)
	raw := make([]time.Duration, 0, 8)
	wall := make([]int64, 0, 8)
	for _, t := range times {
		boot = append(boot, t.Boot)
		raw = append(raw, t.Raw)
		wall = append(wall, t.Wall)
	}
	slices.Sort(boot)
	slices.Sort(raw)
	slices.Sort(wall)
	i := (len(times) - 1) / 2
	return Instant{Boot: boot[i], Raw: raw[i], Wall: wall[i]}
}
