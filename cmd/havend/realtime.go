package main

import (
	"log/slog"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// goRealtime raises the priority of this process and locks its memory. If that is denied, it warns
// once and continues. MCL_ONFAULT locks only pages in use; locking all would make ten times as
// much resident (mlockall(2)).
func goRealtime(log *slog.Logger, witness bool) (locked bool) {
	var denied []string
	err := unix.Mlockall(unix.MCL_CURRENT | unix.MCL_FUTURE | unix.MCL_ONFAULT)
	locked = err == nil
	if !locked {
		denied = append(denied, "lock memory: "+err.Error())
	}
	if err := leastNice(); err != nil {
		denied = append(denied, "niceness -20: "+err.Error())
	}
	// The OOM killer must not pick havend when another program exhausts memory.
	if err := os.WriteFile("/proc/self/oom_score_adj", []byte("-1000"), 0o644); err != nil {
		denied = append(denied, "oom_score_adj: "+err.Error())
	}
	if len(denied) > 0 && !witness { // a witness that is late costs nothing while both nodes run
		log.Warn("cannot raise havend's priority: heartbeats may be late on a busy machine", "denied", strings.Join(denied, "; "))
	}
	return locked
}

// leastNice sets every thread to nice -20; later threads inherit it (sched(7)). It avoids
// real-time policies: under them a spinning thread of Go's runtime blocks the thread it waits for
// during a whole time slice of 100 ms (docs/internals/daemon.md).
func leastNice() error {
	// Since Linux 6.12, a thread with a short slice is scheduled sooner. Older kernels ignore this.
	const slice = 100 * time.Microsecond
	threads, err := os.ReadDir("/proc/self/task")
	if err != nil {
		return err
	}
	for _, t := range threads {
		id, err := strconv.Atoi(t.Name())
		if err != nil {
			continue
		}
		first := unix.SchedAttr{Size: unix.SizeofSchedAttr, Nice: -20, Runtime: uint64(slice)}
		if err := unix.SchedSetAttr(id, &first, 0); err != nil && err != unix.ESRCH {
			return err
		}
	}
	// With autogroups, niceness counts only within a session, and the session has its own. Raise that
	// too, unless it is a user's terminal session.
	if terminal, err := os.Open("/dev/tty"); err == nil {
		terminal.Close()
	} else {
		_ = os.WriteFile("/proc/self/autogroup", []byte("-20"), 0)
	}
	return nil
}

// spareThreads is how many threads the daemon has for system calls that block. The garbage collector
// also uses one for each processor.
const spareThreads = 24

// reserveThreads makes threads that Go's runtime keeps for later. The runtime ends the daemon if it
// needs another thread while the machine has no process left.
func reserveThreads() {
	var locked sync.WaitGroup
	threads := spareThreads + runtime.GOMAXPROCS(0)
	locked.Add(threads)
	for range threads {
		go func() {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			locked.Done()
			locked.Wait()
		}()
	}
}

// startID is unique to this start of the daemon, and later starts of the same
// boot compare greater.
func startID(boot time.Duration) string {
	s := strconv.FormatInt(int64(boot), 16)
	return strings.Repeat("0", 16-len(s)) + s
}
