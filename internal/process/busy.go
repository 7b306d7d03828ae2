package process

import (
	"os"
	"strconv"
)

// IsBusy reports whether a thread of the process is running, or waits for a processor or a disk. Unlike the time that the
// process has used, that does not depend on the load of the machine.
func IsBusy(pid int) bool {
	dir := "/proc/" + strconv.Itoa(pid) + "/task/"
	threads, _ := os.ReadDir(dir) // a process that has ended is not busy
	for _, thread := range threads {
		line, _ := os.ReadFile(dir + thread.Name() + "/stat")
		p, err := parse(pid, line)
		if err == nil && (p.State == 'R' || p.State == 'D') {
			return true
		}
	}
	return false
}
