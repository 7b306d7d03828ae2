package realtime

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// lockExecutable reads the whole program into memory and locks it. Much of the code of a failover has never run before,
// and the disk that holds the program may be the reason for the failover.
func lockExecutable() error {
	executable, err := os.Readlink("/proc/self/exe")
	if err != nil {
		return err
	}
	mappings, err := os.ReadFile("/proc/self/maps") // proc_pid_maps(5)
	if err != nil {
		return err
	}

	for line := range strings.Lines(string(mappings)) {
		if !strings.HasSuffix(line, " "+executable+"\n") {
			continue
		}
		var start, end uintptr
		if _, err := fmt.Sscanf(line, "%x-%x", &start, &end); err != nil {
			return fmt.Errorf("parse /proc/self/maps: %w", err)
		}
		if _, _, errno := unix.Syscall(unix.SYS_MLOCK, start, end-start, 0); errno != 0 {
			return os.NewSyscallError("mlock", errno)
		}
	}
	return nil
}
