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
		s, err := readStat(dir + thread.Name())
		if err == nil && (s.state() == 'R' || s.state() == 'D') {
			return true
		}
	}
	return false
}
