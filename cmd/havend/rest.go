package main

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"haven/config"
	"haven/internal/process"
)

// A daemon at rest only exchanges heartbeats. With several processors, Go's runtime wakes a second thread whenever
// one goroutine hands something to another, and that costs more than the heartbeat. So it rests on one processor.

const (
	// busySecond is the processor time in one second that ends the rest, and busyRound the length of one round of the loop.
	busySecond, busyRound = 50 * time.Millisecond, 5 * time.Millisecond
	// restAfter is how many quiet seconds in a row begin it.
	restAfter = 3
)

// oneProcessorSuffices reports whether a daemon may rest on one processor. A goroutine that starts a program keeps its
// processor while the disk hangs, and one in a system call for up to 25 ms.
func oneProcessorSuffices(c *config.Cluster) bool {
	return onlyAddresses(c) && c.Deadtime >= time.Second
}

// processors sets how many processors Go's runtime uses. It is safe for concurrent use.
type processors struct {
	mu  sync.Mutex
	one bool
}

// use chooses between one processor with restSlack, and all. GOMAXPROCS in the environment overrides it.
func (p *processors) use(one bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if one == p.one || os.Getenv("GOMAXPROCS") != "" {
		return
	}
	p.one = one
	if one {
		runtime.GOMAXPROCS(1)
		setTimerSlack(int(restSlack))
	} else {
		runtime.SetDefaultGOMAXPROCS()
		setTimerSlack(usualSlack)
	}
}

// restSlack is how late a timer may be at rest. While any goroutine runs, Go's monitor thread sleeps for 20 µs
// at a time. With this slack it sleeps through a whole exchange of heartbeats.
const restSlack = 2 * time.Millisecond

// usualSlack is the timer slack that the daemon was started with, in nanoseconds.
var usualSlack, _ = unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0) // never fails

// setTimerSlack sets the timer slack of all threads (proc_pid_timerslack_ns(5)). Without CAP_SYS_NICE that is
// refused, and the rest only costs more.
func setTimerSlack(nanoseconds int) {
	threads, _ := os.ReadDir("/proc/self/task")
	for _, t := range threads {
		_ = os.WriteFile("/proc/"+t.Name()+"/timerslack_ns", []byte(strconv.Itoa(nanoseconds)), 0)
	}
}

// withSpare calls start, which starts a program, and leaves a processor for the heartbeats meanwhile.
func (p *processors) withSpare(start func() error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.one {
		runtime.GOMAXPROCS(2)
		defer runtime.GOMAXPROCS(1)
	}
	return start()
}

// noteRound ends the rest at once if a round of the loop has taken long: a failover may have begun.
func (d *daemon) noteRound(took time.Duration) {
	if took >= busyRound {
		d.endRest()
	}
}

// endRest has followLoad end the rest. It does not block.
func (d *daemon) endRest() {
	select {
	case d.hurry <- struct{}{}:
	default:
	}
}

// followLoad gives the daemon one processor while it rests and all while it is busy, until ctx ends.
// At its first rest under a configuration it also returns the memory that it does not need; with many groups, after all hard work.
func (d *daemon) followLoad(ctx context.Context) {
	var code residentCode
	var heap heapGrowth
	worked := false // there has been a busy second since memory was returned
	for quiet, before := 0, processorTime(); ; {
		select {
		case <-ctx.Done():
			return
		case <-d.hurry:
			quiet = 0
		case <-time.After(process.UntilTick(time.Second)):
			now := processorTime()
			quiet++
			if now-before >= busySecond {
				quiet, worked = 0, true
			}
			before = now
		}
		c, _ := d.Config()
		rests := quiet >= restAfter
		many := len(c.Groups) >= manyGroups
		heap.keepSmall(rests)
		if rests && (code.follow(d, c) || many && worked) {
			debug.FreeOSMemory()
			before, worked = processorTime(), false
		}
		d.processors.use(rests && oneProcessorSuffices(c) && d.deadtime() >= c.Deadtime)
	}
}

// manyGroups is the number from which the groups are most of the heap, and a failover leaves megabytes of garbage.
const manyGroups = 100

// heapGrowth sets by how much the heap grows between two collections.
type heapGrowth struct{ small bool }

// keepSmall chooses between a quarter and Go's default, which doubles it. GOGC in the environment overrides it.
func (h *heapGrowth) keepSmall(small bool) {
	if small == h.small || os.Getenv("GOGC") != "" {
		return
	}
	h.small = small
	if small {
		debug.SetGCPercent(25)
	} else {
		debug.SetGCPercent(100)
	}
}

func processorTime() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &t) // every Linux has this clock
	return time.Duration(t.Nano())
}
