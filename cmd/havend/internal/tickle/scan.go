package tickle

import (
	"fmt"
	"maps"
	"net/netip"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"haven/internal/process"
	"haven/internal/tcp"
)

const (
	// scanInterval is how often an owner reads the kernel's counters. The owner scans only if the counters have
	// changed.
	scanInterval = time.Second
	// scanPauseFactor is the pause after a scan, as a multiple of its CPU time. So scans take at most 5 % of a processor.
	scanPauseFactor = 20
)

// scanner is the schedule of the scans.
type scanner struct {
	next     time.Time    // when to read the counters
	counters tcp.Counters // just before the last scan
	warned   bool         // an incomplete scan has been logged
}

// run calls f, and then schedules the next scan so that such calls stay within their share of the CPU time.
func (s *scanner) run(f func()) {
	runtime.LockOSThread() // for threadTime
	defer runtime.UnlockOSThread()
	began := threadTime()
	f()
	pause := max(process.UntilTick(scanInterval), scanPauseFactor*(threadTime()-began))
	s.next = time.Now().Add(pause)
}

// scanIfChanged scans if a connection has been opened or closed since the last scan.
func (t *Tracker) scanIfChanged() {
	current, err := t.kernel.counters()
	if err != nil || current != t.scanner.counters {
		t.scan(t.phases)
	}
}

// scan lists this node's connections, and makes the phases the current ones.
func (t *Tracker) scan(current phases) {
	previous := t.phases
	addresses := slices.AppendSeq(slices.Collect(maps.Keys(previous)), maps.Keys(current))
	found := t.list(addresses)

	// A client has been told of the end of its connection only if the address was working at the time. The status may be
	// late, so the kernel is asked too.
	wasInterrupted := func(a netip.Addr) bool { return !previous.isServed(a) || !current.isServed(a) || !t.kernel.has(a) }
	closed := t.open.without(found).where(wasInterrupted)
	open := found.where(current.mayHaveOpen)

	t.mu.Lock()
	defer t.mu.Unlock()
	t.phases = current
	t.open = open
	t.strand(closed.with(found.without(open)))
	t.publish()
}

// list returns the connections to the addresses, as far as they can be listed.
func (t *Tracker) list(addresses []netip.Addr) set {
	t.scanner.counters, _ = t.kernel.counters() // scanIfChanged handles the error
	keys := make([]key, 0, len(t.open)+len(t.open)/16)
	err := t.kernel.each(addresses, func(c tcp.Connection) bool {
		// A local client, such as a health check, fails together with this node and needs no tickle.
		isOwnClient := c.Remote.Addr() == c.Local.Addr()
		if !isOwnClient && len(keys) < maxConnections {
			keys = append(keys, keyOf(c))
		}
		return len(keys) < maxConnections
	})
	if err != nil {
		t.scanner.counters = tcp.Counters{} // so that the scan is repeated
	} else if len(keys) == maxConnections {
		err = fmt.Errorf("the limit is %d", maxConnections)
	}

	if err != nil && !t.scanner.warned {
		t.scanner.warned = true
		t.options.Log.Warn("cannot list all connections to virtual IPs; some waiting clients will notice a failover only when they time out",
			"error", err)
	}
	return newSet(keys)
}

// threadTime returns the CPU time of the calling thread. Unlike the elapsed time, it does not grow on a busy machine.
func threadTime() time.Duration {
	var ts unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &ts) // Linux always has this clock
	return time.Duration(ts.Nano())
}
