package filesystem

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"haven/agents"
	"haven/internal/blockdev"
	"haven/internal/phrase"
	"haven/internal/process"
)

// A check of a large file system can take hours, and the replay of its journal many minutes. A timeout would only make
// the next node begin again. So the start timeout counts from the last sign of work.
const (
	// sampleInterval is the time between two samples of a running e2fsck or mount.
	sampleInterval = time.Second
	// reportInterval is the time between two updates of the status.
	reportInterval = 10 * time.Second
	// minDeviceRead is how many bytes must be read from the device within sampleInterval to count as work. Monitors of
	// the disk stay below this limit. The program's own reads always count, so the limit matters only for the kernel's
	// threads.
	minDeviceRead = 64 << 10
	// minCPU is how much CPU time the program must use within sampleInterval to count as computing.
	minCPU = 50 * time.Millisecond
	// maxComputing is how long computing without any I/O counts as work. e2fsck does that for minutes when it compares
	// large bitmaps, but an endless loop looks the same.
	maxComputing = time.Hour
)

// workSample has the counters that grow while a file system is checked or recovered.
type workSample struct {
	program       process.Usage
	read, written uint64 // bytes that the device has completed
}

// workMeter decides from successive samples whether a program makes progress.
type workMeter struct {
	last             workSample
	deviceBytes      uint64 // read and written in the samples that count as work
	lastIO, lastWork time.Time
}

// add takes the next sample, and reports whether it shows progress.
func (m *workMeter) add(s workSample, now time.Time) bool {
	read := s.read - min(s.read, m.last.read) // the counters can wrap around
	written := s.written - min(s.written, m.last.written)
	hasDoneIO := s.program.Bytes > m.last.program.Bytes || written > 0 || read >= minDeviceRead
	isComputing := s.program.CPU >= m.last.program.CPU+minCPU && now.Sub(m.lastIO) < maxComputing
	m.last = s
	if !hasDoneIO && !isComputing {
		return false
	}
	if hasDoneIO {
		m.lastIO = now
	}
	m.deviceBytes += read + written
	m.lastWork = now
	return true
}

// describe says how much work has been done, and for how long no work has been seen.
func (m *workMeter) describe(now time.Time) string {
	text := phrase.Size(int64(max(m.deviceBytes, m.last.program.Bytes))) + " read and written"
	if idle := now.Sub(m.lastWork); idle >= reportInterval {
		text += ", no progress for " + phrase.Duration(idle.Truncate(time.Second))
	}
	return text
}

// watchProgress watches the program that the call runs next on a device or image, until end is called. While the
// program works, the watch restarts the start timeout. The watch also shows the activity, such as "checking the file
// system", in the status.
func (a *Agent) watchProgress(ctx context.Context, c *agents.Call, d definition, x device, activity string) (end func()) {
	if d.kind != kindStorage || !filepath.IsAbs(x.path) {
		return func() {} // a mount that retries a server, or waits for a cluster lock, is busy without making progress
	}
	meter := workMeter{last: a.sampleDevice(x), lastIO: time.Now(), lastWork: time.Now()}
	watching, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		var reported time.Time
		for process.Pause(watching, sampleInterval) == nil {
			sample := a.sampleDevice(x)
			sample.program = usageOfNewestProgram(c.Runner)
			now := time.Now()
			if meter.add(sample, now) {
				process.NoteProgress(ctx)
			}
			if c.Progress != nil && now.Sub(reported) >= reportInterval {
				c.Progress(fmt.Sprintf("%s: %s", activity, meter.describe(now)))
				reported = now
			}
		}
	})
	return func() {
		cancel()
		running.Wait()
		process.NoteProgress(ctx) // the next step gets a whole timeout
	}
}

// usageOfNewestProgram returns the usage of the program that a runner has started last, or zero if that is unknown.
func usageOfNewestProgram(runner process.Spawner) process.Usage {
	scope, ok := runner.(interface{ Processes() process.Scope })
	if !ok {
		return process.Usage{}
	}
	programs := scope.Processes().Sessions
	if len(programs) == 0 {
		return process.Usage{}
	}
	usage, _ := process.UsageOf([]int{programs[len(programs)-1].PID}) // the device's counters remain
	return usage
}

// sampleDevice returns the counters of a device, without accessing the device. The counters are zero for an unmounted
// image.
func (a *Agent) sampleDevice(x device) (s workSample) {
	for _, number := range x.devs {
		counters := blockdev.ReadCounters(filepath.Join(a.Sys, "dev/block", number))
		s.read += counters.BytesRead
		s.written += counters.BytesWritten
	}
	return s
}
