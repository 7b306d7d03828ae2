package lab

import (
	"os"
	"runtime"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// makeRealtime puts a thread under SCHED_RR, so that probes and the echo service
// do not wait for a core. It fails for root of a user namespace.
func makeRealtime(thread int) error {
	return unix.SchedSetAttr(thread, &unix.SchedAttr{Policy: unix.SCHED_RR, Priority: 1}, 0)
}

// Realtime reports whether programs of a lab may run under SCHED_RR.
func Realtime() bool {
	return inThread(func() error { return makeRealtime(0) }, func() error { return nil }) == nil
}

// makeThreadRealtime makes the calling goroutine's thread real-time. The thread ends
// with the goroutine.
func makeThreadRealtime() {
	runtime.LockOSThread()
	_ = makeRealtime(0)
}

// makeProcessRealtime makes all threads of the process real-time, and those they start.
func makeProcessRealtime() {
	threads, err := os.ReadDir("/proc/self/task")
	if err != nil {
		return
	}
	for _, t := range threads {
		if id, err := strconv.Atoi(t.Name()); err == nil {
			_ = makeRealtime(id)
		}
	}
}

// tick calls f at the given interval until stop is closed. It sleeps in the
// kernel, on a real-time thread of its own, since Go's timers run on threads of
// normal priority.
func tick(interval time.Duration, stop <-chan struct{}, f func()) {
	makeThreadRealtime()
	next := time.Now()
	for {
		select {
		case <-stop:
			return
		default:
		}
		f()
		next = next.Add(interval)
		if time.Until(next) < -interval {
			next = time.Now() // late: do not catch up
		}
		if wait := time.Until(next); wait > 0 {
			pause := unix.NsecToTimespec(int64(wait))
			_ = unix.Nanosleep(&pause, nil)
		}
	}
}
