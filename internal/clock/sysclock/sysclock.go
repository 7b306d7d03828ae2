// Package sysclock reads the clocks and the boot id of this machine. It is apart from package clock so that
// the deterministic core can compute with instants without being able to read the time.
package sysclock

import (
	"fmt"
	"os"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"haven/internal/clock"
)

// Now reads this node's clocks: CLOCK_BOOTTIME, CLOCK_MONOTONIC_RAW and the
// wall clock (clock_gettime(2)). It never fails on a kernel Haven runs on.
func Now() clock.Instant {
	return clock.Instant{
		Boot: readClock(unix.CLOCK_BOOTTIME),
		Raw:  readClock(unix.CLOCK_MONOTONIC_RAW),
		Wall: time.Now().UnixMilli(),
	}
}

// Monotonic reads CLOCK_MONOTONIC, on which systemd gives the times of its units.
func Monotonic() time.Duration { return readClock(unix.CLOCK_MONOTONIC) }

func readClock(id int32) time.Duration {
	var ts unix.Timespec
	// unix.ClockGettime tells the scheduler that the call may block, which wakes another thread.
	if _, _, err := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, uintptr(id), uintptr(unsafe.Pointer(&ts)), 0); err != 0 {
		// Both clocks exist since Linux 2.6.39; without them Haven cannot run safely.
		panic(fmt.Sprintf("read clock %d: %v", id, err))
	}
	return time.Duration(ts.Nano())
}

// BootID returns the id of the current boot, from
// /proc/sys/kernel/random/boot_id (random(4)).
//
// The environment variable HAVEN_BOOT_ID overrides the id, for tests in which several simulated machines share one
// kernel.
func BootID() (string, error) {
	if id := os.Getenv("HAVEN_BOOT_ID"); id != "" {
		return id, nil
	}
	const path = "/proc/sys/kernel/random/boot_id"
	b, err := os.ReadFile(path)
	if err != nil {
		return "", fmt.Errorf("read boot id: %w", err)
	}
	id := strings.TrimSpace(string(b))
	if id == "" {
		return "", fmt.Errorf("read boot id: %s is empty", path)
	}
	return id, nil
}
