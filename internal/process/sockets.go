package process

import (
	"fmt"
	"os"
	"path/filepath"
)

// Sockets returns the inode numbers of the sockets that the processes have open (proc_pid_fd(5)). It leaves out a process
// that has ended, or that cannot be inspected.
func Sockets(pids []int) map[uint64]bool {
	inodes := map[uint64]bool{}
	for _, pid := range pids {
		descriptors, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid)) // the pattern is valid
		for _, descriptor := range descriptors {
			target, _ := os.Readlink(descriptor) // a descriptor that was closed meanwhile has no target
			var inode uint64
			if _, err := fmt.Sscanf(target, "socket:[%d]", &inode); err == nil {
				inodes[inode] = true
			}
		}
	}
	return inodes
}
