package simulation

import (
	"time"

	"haven/internal/clock"
)

// nodeClock is the pair of clocks of one node: CLOCK_BOOTTIME and
// CLOCK_MONOTONIC_RAW, each going at its own rate, and a wall clock that is off
// by a constant.
type nodeClock struct {
	base      time.Duration // true time of the last change
	boot      time.Duration // readings then
	raw       time.Duration
	bootRate  int64 // parts per million faster than true time
	rawRate   int64
	suspended bool  // suspended: RAW is stopped
	stopped   bool  // both are stopped, by a hypervisor
	wall      int64 // milliseconds fast
}

// maxDrift is how far a crystal is off at most, in parts per million. Two nodes
// differ by twice that, which stays below the one percent of Instant.Shortest.
const maxDrift = 4500

// read gives the clocks at a true time.
func (c *nodeClock) read(now time.Duration) clock.Instant {
	boot, raw := c.readings(now)
	return clock.Instant{Boot: boot, Raw: raw, Wall: epoch + now.Milliseconds() + c.wall}
}

func (c *nodeClock) readings(now time.Duration) (boot, raw time.Duration) {
	if c.stopped {
		return c.boot, c.raw
	}
	d := now - c.base
	boot = c.boot + scale(d, c.bootRate)
	raw = c.raw
	if !c.suspended {
		raw += scale(d, c.rawRate)
	}
	return boot, raw
}

// rebase rebases the clocks, so that a rate or the sleep can be altered.
func (c *nodeClock) rebase(now time.Duration) {
	c.boot, c.raw = c.readings(now)
	c.base = now
}

// restart sets both clocks to a few seconds after a boot.
func (c *nodeClock) restart(now time.Duration) {
	c.base = now
	c.boot = 10 * time.Second
	c.raw = 10 * time.Second
	c.suspended = false
	c.stopped = false
}

// until returns the true time until either clock reaches the deadline; zero or
// less if one has.
func (c *nodeClock) until(now time.Duration, deadline clock.Instant) time.Duration {
	boot, raw := c.readings(now)
	b := unscale(deadline.Boot-boot, c.bootRate)
	if c.suspended {
		return b
	}
	return min(b, unscale(deadline.Raw-raw, c.rawRate))
}

func scale(d time.Duration, ppm int64) time.Duration {
	return d + time.Duration(int64(d/1000)*ppm/1000)
}

func unscale(d time.Duration, ppm int64) time.Duration {
	return d - time.Duration(int64(d/1000)*ppm/(1000+ppm/1000))
}
