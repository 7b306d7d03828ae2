package realtime

import (
	"os"
	"slices"
	"time"

	"haven/internal/process"

	"golang.org/x/sys/unix"
)

// raisePriority sets every thread to nice -20; later threads inherit the value (sched(7)). It avoids real-time
// policies, under which a spinning thread of Go's runtime blocks the thread it waits for during a whole time slice of
// 100 ms (docs/internals/daemon.md).
func raisePriority() error {
	// Since Linux 6.12, a thread with a short slice is scheduled sooner. Older kernels ignore this.
	const slice = 100 * time.Microsecond
	if err := process.SetScheduling(unix.SchedAttr{Nice: -20, Runtime: uint64(slice)}); err != nil {
		return err
	}

	// With autogroups, a thread's niceness counts only within its session. The session has a niceness of
	// its own, which applies to all programs in it.
	if hasOwnSession() {
		_ = os.WriteFile("/proc/self/autogroup", []byte("-20"), 0) // the kernel may have no autogroups
	}
	return nil
}

// hasOwnSession reports whether this process leads a session that has no other member, as a systemd service does.
// Agents and services do not join the session later: each is started in a new session.
func hasOwnSession() bool {
	self := os.Getpid()
	if !inSession(self, self) {
		return false
	}

	// A shell may have started other programs before it exec'ed the daemon.
	pids, err := process.PIDs()
	isOtherMember := func(pid int) bool { return pid != self && inSession(pid, self) }
	return err == nil && !slices.ContainsFunc(pids, isOtherMember)
}

func inSession(pid, session int) bool {
	sid, err := unix.Getsid(pid)
	return err == nil && sid == session
}
