package child

import (
	"fmt"
	"os"
	"runtime/debug"

	"golang.org/x/sys/unix"

	"haven/internal/process"
)

const (
	// processName is the name of a child in the output of ps.
	processName = "haven-inspect"
	// niceness lets services go first, but still lets a child finish on a machine that is always busy (sched(7)).
	niceness = 10
	// memoryLimit is how much memory a child may allocate, in bytes.
	memoryLimit = 256 << 20
)

// restrict replaces the privileges that this process has inherited from the daemon with limits. Every process may
// restrict itself, so these calls fail only if it is restricted further already, or if the kernel lacks the feature.
func restrict() {
	_ = os.WriteFile("/proc/self/comm", []byte(processName), 0)
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0)
	_ = process.SetScheduling(unix.SchedAttr{Nice: niceness})

	limit := mappedData() + memoryLimit
	_ = unix.Setrlimit(unix.RLIMIT_DATA, &unix.Rlimit{Cur: limit, Max: limit})
	debug.SetMemoryLimit(memoryLimit / 2) // collect the garbage well before the kernel refuses more memory
}

// mappedData returns the bytes that count against RLIMIT_DATA already, such as what Go's runtime has reserved
// (proc_pid_statm(5)).
func mappedData() uint64 {
	text, _ := os.ReadFile("/proc/self/statm")
	var other, pages uint64
	_, _ = fmt.Sscan(string(text), &other, &other, &other, &other, &other, &pages)
	return pages * uint64(os.Getpagesize())
}
