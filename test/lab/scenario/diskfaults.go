package scenario

import (
	"errors"
	"strconv"
)

// DiskFaults is implemented by hosts whose extra disks can hang or be slow. The fault lies below the host's driver, so
// the kernel counts the requests as in flight. It also affects a SharedDisk that the host exports, but never the root
// disk. It ends when the host goes off, and in the kernel lab a pause completes the requests that are waiting.
//
// The methods fail if the host has no extra disk, and wrap ErrOff if it is off.
type DiskFaults interface {
	// HangDisks makes every read and write wait, without an error.
	HangDisks() error
	// ThrottleDisks limits the rate of each disk, for reads and writes together.
	ThrottleDisks(requestsPerSecond int) error
	// RestoreDisks ends either fault. The requests that have been waiting succeed.
	RestoreDisks() error
}

// diskStep is hang-disks, throttle-disks or restore-disks.
type diskStep struct {
	hosts  []string
	change func(DiskFaults) error
}

func readDiskStep(change func(DiskFaults) error) func(*reader) action {
	return func(r *reader) action { return diskStep{r.hosts(r.word("a host")), change} }
}

func readThrottle(r *reader) action {
	hosts := r.hosts(r.word("a host"))
	word := r.word("the number of requests per second")
	rate, err := strconv.Atoi(word)
	if err != nil || rate < 1 {
		r.fail(word, word+" is not a number of requests per second", "a whole number from 1, such as 20")
	}
	return diskStep{hosts, func(disks DiskFaults) error { return disks.ThrottleDisks(rate) }}
}

func (s diskStep) applyTo(h Host) error {
	disks, ok := h.(DiskFaults)
	if !ok {
		return errors.New("this lab cannot hang or throttle a disk: use the kernel lab")
	}
	return s.change(disks)
}
