package process

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// Usage is the work that processes have done since they started, with that of their children that have ended.
type Usage struct {
	Bytes uint64 // read and written
	CPU   time.Duration
}

// UsageIn sums up the Usage of the processes whose working directory is dir, and of the process pid. Either may be
// zero. It fails if it may not read the usage of pid, which needs CAP_SYS_PTRACE for another user's process.
func UsageIn(dir string, pid int) (sum Usage, err error) {
	pids, err := PIDs()
	if err != nil {
		return sum, err
	}
	if resolved, err := filepath.EvalSymlinks(dir); err == nil && dir != "" {
		dir = resolved
	}
	for _, p := range pids {
		cwd, err := os.Readlink(fmt.Sprintf("/proc/%d/cwd", p))
		inDir := err == nil && cwd == dir
		if p != pid && !inDir {
			continue
		}
		usage, err := readUsage(fmt.Sprint("/proc/", p))
		if errors.Is(err, os.ErrPermission) || IsShortage(err) {
			return sum, err
		}
		sum.Bytes += usage.Bytes // usage is zero if the process has just ended
		sum.CPU += usage.CPU
	}
	return sum, nil
}

// UsageOf sums up the Usage of processes. One that has ended counts as zero. It needs the same permission as UsageIn.
func UsageOf(pids []int) (Usage, error) { return sumUsage("/proc/%d", pids) }

// UsageOfThreads sums up the Usage of threads, by their IDs in the kernel. One that has ended counts as zero. It needs the
// same permission as UsageIn.
func UsageOfThreads(ids []int) (Usage, error) { return sumUsage("/proc/%d/task/%[1]d", ids) }

// sumUsage sums up the Usage in the directories that the format names for the IDs.
func sumUsage(format string, ids []int) (sum Usage, err error) {
	for _, id := range ids {
		usage, err := readUsage(fmt.Sprintf(format, id))
		if errors.Is(err, os.ErrPermission) || IsShortage(err) {
			return sum, err
		}
		sum.Bytes += usage.Bytes
		sum.CPU += usage.CPU
	}
	return sum, nil
}

// clockTick is the unit of the times in /proc, USER_HZ.
const clockTick = 10 * time.Millisecond

// readUsage reads the files io and stat in the directory of a process or a thread (proc(5)).
func readUsage(dir string) (u Usage, err error) {
	text, err := os.ReadFile(dir + "/io")
	if err != nil {
		return u, err
	}
	counters := map[string]uint64{}
	for line := range strings.Lines(string(text)) {
		name, value, _ := strings.Cut(line, ":")
		counters[name], _ = strconv.ParseUint(strings.TrimSpace(value), 10, 64)
	}
	// rchar misses mapped files and asynchronous I/O, and read_bytes the page cache. wchar would count sockets.
	u.Bytes = max(counters["rchar"], counters["read_bytes"]) + counters["write_bytes"]

	s, err := readStat(dir)
	if err != nil {
		return u, &os.PathError{Op: "read", Path: dir + "/stat", Err: err}
	}
	for number := statUserTime; number <= statChildSystemTime; number++ {
		ticks, _ := strconv.ParseInt(s.field(number), 10, 64)
		u.CPU += time.Duration(ticks) * clockTick
	}
	return u, nil
}
