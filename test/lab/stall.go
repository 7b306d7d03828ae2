package lab

import (
	"runtime"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Stalls records when the whole machine stalled. On every core a thread sleeps
// for a millisecond and measures how late it wakes. A busy hypervisor stops all
// nodes and the client at once; that must be reported, but not as an outage.
type Stalls struct {
	stop chan struct{}
	done sync.WaitGroup

	mu   sync.Mutex
	seen []stall
}

type stall struct{ from, to time.Time }

// StallThreshold is the longest interval between wake-ups that is not a stall.
const StallThreshold = 2 * time.Millisecond

// WatchStalls begins to watch every core.
func WatchStalls() *Stalls {
	s := &Stalls{stop: make(chan struct{})}
	for core := range runtime.NumCPU() {
		s.done.Go(func() { s.watch(core) })
	}
	return s
}

func (s *Stalls) watch(core int) {
	runtime.LockOSThread() // never unlocked, so that no other goroutine inherits the affinity and priority
	var set unix.CPUSet
	set.Set(core)
	_ = unix.SchedSetaffinity(0, &set)
	// With real-time priority, if allowed, only the machine itself can delay this
	// thread.
	_ = unix.SchedSetAttr(0, &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_FIFO, Priority: 1}, 0)

	last := time.Now()
	for {
		select {
		case <-s.stop:
			return
		default:
		}
		pause := unix.NsecToTimespec(int64(time.Millisecond))
		_ = unix.Nanosleep(&pause, nil)
		now := time.Now()
		if now.Sub(last) > StallThreshold {
			s.mu.Lock()
			s.seen = append(s.seen, stall{last, now})
			s.mu.Unlock()
		}
		last = now
	}
}

// Stop ends the watch. The recorded stalls remain available.
func (s *Stalls) Stop() {
	close(s.stop)
	s.done.Wait()
}

// Longest is the longest stall of any core that ended after since.
func (s *Stalls) Longest(since time.Time) (longest time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.seen {
		if w.to.After(since) {
			longest = max(longest, w.to.Sub(w.from))
		}
	}
	return longest
}

// Total sums the stalls of all cores between two times. It is an upper bound on
// the delay they caused.
func (s *Stalls) Total(from, to time.Time) (sum time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.seen {
		begin := later(w.from, from)
		end := earlier(w.to, to)
		if end.After(begin) {
			sum += end.Sub(begin)
		}
	}
	return sum
}
