package store

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"syscall"
	"time"

	"haven/cluster/protocol"
	"haven/internal/process"
	"haven/internal/queue"
)

const (
	// diskRetryInterval is the retry interval after a failed write.
	diskRetryInterval = time.Second
	// diskCheckInterval is the interval between checks of the disk: its free space, and a test write.
	diskCheckInterval = 10 * time.Second
	// slowDiskCheckInterval replaces diskCheckInterval after a slow test write, until the disk is known to be slow or
	// is fast again.
	slowDiskCheckInterval = 5 * time.Second
	// diskCheckOverdue is how long a check may hang before that is reported. A disk may have to spin up first.
	diskCheckOverdue = 10 * time.Second
)

// WriterOptions configures a Writer. All fields are required, and the functions must not block.
type WriterOptions struct {
	Dir      string               // the state directory, for messages
	Deliver  func(protocol.Event) // takes Saved and DiskState events
	Measured func(DiskSpace)      // gets the free space after each check of the disk
}

// disk is what a Writer needs of a Store.
type disk interface {
	Save(protocol.Store) error
	CheckDisk() (DiskSpace, error)
}

// Writer carries out the core's Store effects in the background, and reports the state of the disk to the core.
type Writer struct {
	options WriterOptions
	store   disk
	stores  *queue.Queue[protocol.Store]

	// Only Run uses these.
	reported protocol.DiskState
	pending  []uint64 // Stores that are not on the disk yet
	latency  commitLatency
}

// NewWriter returns a Writer. Nobody else may use the store until Run has returned.
func NewWriter(store disk, o WriterOptions) *Writer {
	return &Writer{options: o, store: store, stores: queue.New[protocol.Store]()}
}

// Put queues a Store effect. It never blocks, and is safe for concurrent use.
func (w *Writer) Put(s protocol.Store) { w.stores.Put(s) }

// Run writes the queued effects in order until ctx ends. It retries a failing disk indefinitely, while the core copes
// without the disk. It returns only errors that a retry cannot fix.
func (w *Writer) Run(ctx context.Context) error {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-timer.C:
			w.checkDisk()
			timer.Reset(process.UntilTick(w.latency.checkInterval()))
		case <-w.stores.Ready():
			for _, s := range w.stores.Take(nil, math.MaxInt) {
				err := w.store.Save(s)
				if errors.Is(err, ErrNotContiguous) {
					return fmt.Errorf("write the cluster state: %w", err)
				}
				w.pending = append(w.pending, s.Seq)
				w.report(err)
			}
		}
		if w.reported.Fault != "" {
			timer.Reset(diskRetryInterval)
		}
	}
}

// checkDisk checks the disk and times its test write. The check runs in another goroutine, because nothing interrupts a
// write to a disk that hangs.
func (w *Writer) checkDisk() {
	var space DiskSpace
	var took time.Duration
	done := make(chan error)
	go func() {
		var err error
		began := time.Now()
		space, err = w.store.CheckDisk()
		took = time.Since(began)
		done <- err
	}()

	var err error
	select {
	case err = <-done:
	case <-time.After(diskCheckOverdue):
		w.reported.Latency = max(w.reported.Latency, diskCheckOverdue)
		w.options.Deliver(w.reported)
		err = <-done
	}
	w.latency.add(took)
	if space.Size > 0 {
		w.options.Measured(space)
	}
	w.report(err)
}

const (
	// syncsPerCommit is how often bbolt syncs in a transaction: its pages, and then its meta page. A test write syncs once.
	syncsPerCommit = 2
	// fastCommit is the latency below which a disk counts as fast, so that its jitter causes no events.
	fastCommit = 200 * time.Millisecond
)

// commitLatency estimates protocol.DiskState.Latency from the test writes.
type commitLatency struct {
	// recent has the newest samples, oldest first. The fastest one counts: any busy disk stalls now and then.
	recent   [3]time.Duration
	estimate time.Duration
}

// add takes the duration of a test write. The estimate changes only by more than a quarter, because each change
// makes the coordinator examine all groups.
func (c *commitLatency) add(took time.Duration) {
	copy(c.recent[:], c.recent[1:])
	c.recent[len(c.recent)-1] = syncsPerCommit * took
	fastest := slices.Min(c.recent[:])
	switch {
	case fastest < fastCommit:
		c.estimate = 0
	case (fastest - c.estimate).Abs() > c.estimate/4:
		c.estimate = fastest.Truncate(10 * time.Millisecond)
	}
}

// checkInterval returns the time until the next test write.
func (c *commitLatency) checkInterval() time.Duration {
	if c.estimate == 0 && c.recent[len(c.recent)-1] >= fastCommit {
		return slowDiskCheckInterval
	}
	return diskCheckInterval
}

// report delivers the disk's state and the completed Stores to the core.
func (w *Writer) report(err error) {
	now := protocol.DiskState{Latency: w.latency.estimate}
	if err != nil {
		now.Fault = shortError(w.options.Dir, err)
	}
	if now != w.reported {
		w.reported = now
		w.options.Deliver(now)
	}
	if err != nil {
		return
	}
	for _, seq := range w.pending {
		w.options.Deliver(protocol.Saved{Seq: seq})
	}
	w.pending = w.pending[:0]
}

// shortError shortens a write error.
func shortError(dir string, err error) string {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return fmt.Sprintf("%s: %v", dir, errno)
	}
	return err.Error()
}
