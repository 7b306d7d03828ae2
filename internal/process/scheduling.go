package process

import (
	"errors"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// SetScheduling gives all threads of this process the same scheduling attributes, which later threads inherit
// (sched(7)). It returns the kernel's first refusal.
//
// Go's runtime may create a thread at any time, which inherits the old attributes if its creator has not had its turn
// yet. So the threads are listed again until there is no new one. syscall.AllThreadsSyscall would not need that, but it
// refuses to work in a program that was built with cgo.
func SetScheduling(attributes unix.SchedAttr) error {
	done := map[int]bool{}
	for {
		threads, err := os.ReadDir("/proc/self/task")
		if err != nil {
			return err
		}
		before := len(done)
		for _, thread := range threads {
			id, err := strconv.Atoi(thread.Name())
			if err != nil || done[id] {
				continue
			}
			done[id] = true
			if err := unix.SchedSetAttr(id, &attributes, 0); err != nil && !errors.Is(err, unix.ESRCH) {
				return err
			}
		}
		if len(done) == before {
			return nil
		}
	}
}
