// Package blockdev reads what sysfs(5) says about block devices. It never accesses a device, so no function waits for a
// disk that hangs.
package blockdev

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// Dir returns the directory of a device, such as dm-0, in the sysfs that is mounted at sys.
func Dir(sys, name string) string {
	return filepath.Join(sys, "class/block", name)
}

// Below returns the block devices that the named device is built on directly. For a partition, that is the whole disk.
func Below(sys, name string) (names []string) {
	if whole := WholeDisk(sys, name); whole != name {
		return []string{whole}
	}
	entries, _ := os.ReadDir(filepath.Join(Dir(sys, name), "slaves")) // the device may be gone
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

// WholeDisk returns the disk of a partition. It returns any other device unchanged.
func WholeDisk(sys, name string) string {
	dir := Dir(sys, name)
	if _, err := os.Stat(filepath.Join(dir, "partition")); err != nil {
		return name
	}
	link, err := os.Readlink(dir)
	if err != nil {
		return name
	}
	return filepath.Base(filepath.Dir(link))
}

// Counters describe the requests that a device has handled. The times are sums over the completed requests.
type Counters struct {
	Reads, Writes           uint64
	BytesRead, BytesWritten uint64
	ReadTime, WriteTime     time.Duration
	DiscardTime, FlushTime  time.Duration
}

// ReadCounters returns the counters of the device with that directory in sysfs. A counter is zero if the kernel lacks
// it, or if there is no such device. Source: the kernel's Documentation/block/stat.rst.
func ReadCounters(dir string) Counters {
	text, _ := os.ReadFile(filepath.Join(dir, "stat")) // the device may be gone
	fields := strings.Fields(string(text))
	number := func(index int) uint64 {
		if index >= len(fields) {
			return 0
		}
		n, _ := strconv.ParseUint(fields[index], 10, 64) // the kernel writes only numbers
		return n
	}
	const sectorSize = 512
	return Counters{
		Reads:        number(0),
		BytesRead:    number(2) * sectorSize,
		ReadTime:     time.Duration(number(3)) * time.Millisecond,
		Writes:       number(4),
		BytesWritten: number(6) * sectorSize,
		WriteTime:    time.Duration(number(7)) * time.Millisecond,
		DiscardTime:  time.Duration(number(14)) * time.Millisecond,
		FlushTime:    time.Duration(number(16)) * time.Millisecond,
	}
}
