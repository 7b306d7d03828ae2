package rehearsal

import (
	"os"
	"slices"
	"sync/atomic"
	"time"

	"haven/internal/process"
)

// sampleInterval is the resolution of an idleClock.
const sampleInterval = 200 * time.Millisecond

// idleClock advances only while no other process in the sandbox is working. A service needs the same time on this clock
// on a slow or busy node as on a fast one. It is safe for concurrent use.
type idleClock struct {
	samples atomic.Int64
}

// run advances the clock until the process ends.
func (c *idleClock) run() {
	self := os.Getpid()
	isBusy := func(pid int) bool { return pid != self && process.IsBusy(pid) }
	for range time.Tick(sampleInterval) {
		pids, err := process.PIDs()
		if err == nil && !slices.ContainsFunc(pids, isBusy) {
			c.samples.Add(1)
		}
	}
}

func (c *idleClock) now() time.Duration { return time.Duration(c.samples.Load()) * sampleInterval }
