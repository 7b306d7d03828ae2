package realtime

import (
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// The monitor is the only thread that keeps sleeping in nanosleep(2) while a goroutine runs. The others wait in futex(2)
// or epoll_wait(2).
func TestMonitorThread(t *testing.T) {
	file := "/proc/self/task/" + monitorThread() + "/syscall"
	var call []byte
	sightings := 0
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
		var err error
		if call, err = os.ReadFile(file); err != nil {
			t.Skipf("the kernel does not show a thread's system call: %v", err)
		}
		if strings.HasPrefix(string(call), strconv.Itoa(unix.SYS_NANOSLEEP)+" ") {
			sightings++
		}
		if sightings == 100 {
			return
		}
	}
	t.Errorf("the second thread is not the runtime's monitor: its last system call was %s", call)
}
