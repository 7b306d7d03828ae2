// Package realtime keeps the daemon responsive on a machine that is short of CPU time, memory or processes.
// A late heartbeat looks like a dead node, and causes a needless failover.
package realtime

import (
	"errors"
	"log/slog"
	"os"
	"runtime"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// Enable locks the memory of this process, raises its priority, and exempts it from the OOM killer.
// It tries all three, and the error lists those that were denied.
func Enable(log *slog.Logger) error {
	var denied []string

	// MCL_ONFAULT locks only the pages in use. Locking all that Go's runtime has mapped would make ten
	// times as much resident (mlockall(2)).
	if err := unix.Mlockall(unix.MCL_CURRENT | unix.MCL_FUTURE | unix.MCL_ONFAULT); err != nil {
		denied = append(denied, "lock memory: "+err.Error())
	} else {
		go func() { // the first heartbeat must not wait for the disk
			if err := lockExecutable(); err != nil {
				log.Warn("cannot lock havend's code in memory: a slow disk may delay a failover", "error", err)
			}
		}()
	}
	if err := raisePriority(); err != nil {
		denied = append(denied, "niceness -20: "+err.Error())
	}
	if err := os.WriteFile("/proc/self/oom_score_adj", []byte("-1000"), 0o644); err != nil {
		denied = append(denied, "oom_score_adj: "+err.Error())
	}

	if len(denied) > 0 {
		return errors.New(strings.Join(denied, "; "))
	}
	return nil
}

// spareThreads is how many threads the daemon has for system calls that block. The garbage collector
// also uses one for each processor.
const spareThreads = 24

// ReserveThreads creates threads that Go's runtime keeps for later. The runtime ends the daemon if another thread is
// needed while the machine has reached its limit of processes.
func ReserveThreads() {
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
