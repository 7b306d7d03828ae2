package realtime

import (
	"os"
	"strconv"
	"time"
)

// monitorSlack is how late the runtime's monitor may wake up. A late monitor is slower to take a processor from a
// goroutine that blocks in a system call, which matters only while no other processor is idle.
const monitorSlack = time.Millisecond

// CalmMonitor lets the monitor thread of Go's runtime (sysmon) sleep longer. After each wake-up of an idle process that
// thread polls every 20 µs until the process is idle again, which takes a fifth of an idle daemon's CPU time.
//
// CalmMonitor does nothing without CAP_SYS_NICE. Call it after ReserveThreads, because a thread that the monitor
// creates inherits the monitor's slack (proc_pid_timerslack_ns(5)).
func CalmMonitor() {
	if id := monitorThread(); id != "" {
		_ = os.WriteFile("/proc/"+id+"/timerslack_ns", []byte(strconv.FormatInt(monitorSlack.Nanoseconds(), 10)), 0)
	}
}

// monitorThread returns the ID of the monitor thread, or "". The runtime creates that thread before any other, and the
// kernel lists threads in the order of their creation. If a later version of Go changes that, the timers of another
// thread are up to monitorSlack late, and TestMonitorThread fails.
func monitorThread() string {
	dir, err := os.Open("/proc/self/task")
	if err != nil {
		return ""
	}
	defer dir.Close()
	ids, _ := dir.Readdirnames(2) // after an error the list is too short
	if len(ids) < 2 {
		return ""
	}
	return ids[1]
}
