package drbd

import (
	"errors"
	"io"
	"os"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// diskWatch follows the kernel log for disks that fail. DRBD acknowledges writes without such a disk at once, so a power
// cut before the next sample would leave no record that the disk lacks them. The log needs neither a helper process, as
// drbdsetup events2 would, nor a handler in the resource file. The zero value watches nothing, and it is safe for
// concurrent use.
type diskWatch struct {
	mu  sync.Mutex
	log *os.File // nil: stopped
}

// start has notify called after each failure from now on, unless the watch is running. Without a kernel log, as in a
// container, the samples still find the failure.
func (w *diskWatch) start(k *Kernel, notify func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.log != nil || notify == nil {
		return
	}
	log, err := os.OpenFile(k.path("/dev/kmsg"), os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return
	}
	_, _ = log.Seek(0, io.SeekEnd) // an old record would only cause one more sample
	w.log = log
	go reportFailedDisks(log, notify)
}

func (w *diskWatch) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.log != nil {
		w.log.Close()
		w.log = nil
	}
}

// reportFailedDisks returns when the log is closed. Each read returns one record (Documentation/ABI/testing/dev-kmsg).
func reportFailedDisks(log io.Reader, notify func()) {
	record := make([]byte, maxLogRecord)
	for {
		n, err := log.Read(record)
		switch {
		case errors.Is(err, unix.EPIPE): // records were overwritten before they were read
			notify()
		case err != nil:
			return
		case isDiskFailure(string(record[:n])):
			notify()
		}
	}
}

// isDiskFailure reports whether a record says that this node's disk or a peer's has failed. The peer's counts too,
// because the cluster then records that only this node has the newest data.
func isDiskFailure(record string) bool {
	return strings.Contains(record, "drbd") && containsAny(record, "-> Failed", "-> Diskless")
}
