package daemon

import (
	"context"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/internal/clock"
	"haven/internal/process"
	"haven/membership/store"
	"haven/problem"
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
	// diskCloseTimeout is how long shutdown waits for a hung disk.
	diskCloseTimeout = 3 * time.Second
)

// openStore opens the store. delay is the duration of a commit, measured only if the store belongs
// to no cluster yet.
func (d *daemon) openStore() (stored protocol.Stored, delay time.Duration, err error) {
	copyPath := filepath.Join(d.settings.RunDir, "store")
	d.store, _, err = store.Open(d.settings.StateDir)
	if errors.Is(err, store.ErrInUse) || errors.Is(err, store.ErrNewerFormat) || errors.Is(err, store.ErrOlderFormat) {
		return stored, 0, err
	}
	if err != nil {
		// The previous daemon's services still run, so this daemon must not wait for the disk.
		d.store = store.FromCopy(d.settings.StateDir, copyPath, d.boot)
		if d.store == nil {
			return stored, 0, err
		}
		d.log.Error("cannot read the cluster state from disk: rewriting it from memory; check the disk",
			"error", err)
	}

	stored, rolledBack, err := d.store.RecoverRollback(copyPath, d.boot)
	if rolledBack {
		d.log.Warn("the cluster state on disk was rolled back or replaced by another node's while this host was running: "+
			"using the copy in memory", "directory", d.settings.StateDir)
	}
	if err != nil {
		_ = d.store.Close()
		return stored, 0, err
	}
	if stored.Identity.Lineage != "" {
		return stored, 0, nil
	}

	// A new cluster includes the disk's latency in its agreed timing.
	delay, err = d.store.MeasureCommit(20)
	if err != nil {
		_ = d.store.Close()
	}
	return stored, delay, err
}

// logWriter executes Store effects and reports the state of the disk to the core.
type logWriter struct {
	store interface {
		Save(protocol.Store) error
		CheckDisk() (store.DiskSpace, error)
	}
	dir      string
	deliver  func(protocol.Event)
	measured func(store.DiskSpace) // gets the free space after each check
	reported protocol.DiskState
	pending  []uint64 // Stores that are not on the disk yet
	latency  commitLatency
}

// write executes Store effects in order until ctx ends. It retries a failing disk indefinitely, while the core copes
// without the disk. It returns only errors that a retry cannot fix.
func (l *logWriter) write(ctx context.Context, stores *queue[protocol.Store]) error {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-timer.C:
			l.checkDisk()
			timer.Reset(process.UntilTick(l.latency.checkInterval()))
		case <-stores.ready:
			for _, s := range stores.take(nil, math.MaxInt) {
				err := l.store.Save(s)
				if errors.Is(err, store.ErrNotContiguous) {
					return fmt.Errorf("write the cluster state: %w", err)
				}
				l.pending = append(l.pending, s.Seq)
				l.report(err)
			}
		}
		if l.reported.Fault != "" {
			timer.Reset(diskRetryInterval)
		}
	}
}

// checkDisk checks the disk and times its test write. The check runs in another goroutine, because nothing interrupts a
// write to a disk that hangs.
func (l *logWriter) checkDisk() {
	var space store.DiskSpace
	var took time.Duration
	done := make(chan error)
	go func() {
		var err error
		began := time.Now()
		space, err = l.store.CheckDisk()
		took = time.Since(began)
		done <- err
	}()

	var err error
	select {
	case err = <-done:
	case <-time.After(diskCheckOverdue):
		l.reported.Latency = max(l.reported.Latency, diskCheckOverdue)
		l.deliver(l.reported)
		err = <-done
	}
	l.latency.add(took)
	if space.Size > 0 {
		l.measured(space)
	}
	l.report(err)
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
func (l *logWriter) report(err error) {
	now := protocol.DiskState{Latency: l.latency.estimate}
	if err != nil {
		now.Fault = shortError(l.dir, err)
	}
	if now != l.reported {
		l.reported = now
		l.deliver(now)
	}
	if err != nil {
		return
	}
	for _, seq := range l.pending {
		l.deliver(protocol.Saved{Seq: seq})
	}
	l.pending = l.pending[:0]
}

// shortError shortens a write error.
func shortError(dir string, err error) string {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return fmt.Sprintf("%s: %v", dir, errno)
	}
	return err.Error()
}

// lowSpace returns a problem if the free disk space is below both 5% and 1 GiB. Whole percentages keep the text stable.
func lowSpace(node, dir string, r store.DiskSpace) []problem.Problem {
	if r.Free >= r.Size/20 || r.Free >= 1<<30 {
		return nil
	}
	return []problem.Problem{{
		Code:     api.ProblemDiskLow,
		Level:    problem.Warn,
		Headline: fmt.Sprintf("node %s is low on disk space for the cluster state", node),
		Plural:   "are low on disk space for the cluster state",
		Cause:    fmt.Sprintf("%d %% of the file system of %s is free", 100*r.Free/r.Size, dir),
		Fix:      "free disk space\nto see the usage, run on that node: df -h",
	}}
}

// startLogWriter starts the writer of the cluster's log, which closes the store when it ends.
func (d *daemon) startLogWriter(ctx context.Context) (func(), error) {
	return backgroundWithin(diskCloseTimeout, func(ctx context.Context) {
		l := &logWriter{store: d.store, dir: d.settings.StateDir, deliver: d.inbox.put}
		l.measured = func(space store.DiskSpace) {
			d.problems.Set("disk", lowSpace(d.self.node, l.dir, space)...)
		}
		if err := l.write(ctx, d.stores); err != nil {
			d.fail(err)
		}
		_ = d.store.Close()
	})(ctx)
}

// setNodeLease passes a new lease to the resource manager and to writeLeases, replacing a lease that has not been
// written yet.
func (d *daemon) setNodeLease(until clock.Instant) {
	d.manager.SetNodeLease(until)
	select {
	case <-d.leases:
	default:
	}
	d.leases <- until
}

// writeLeases saves the lease for a daemon that restarts within this boot.
func (d *daemon) writeLeases(ctx context.Context) {
	file := store.NewLeaseFile(d.leaseFile(), d.boot)
	defer file.Close()
	warned := false // warn once: a lease arrives with every heartbeat
	for {
		select {
		case <-ctx.Done():
			return
		case until := <-d.leases:
			if d.self.witness {
				continue // a witness has no groups to keep, and its run directory may be on a memory card
			}
			err := file.Write(until)
			if err != nil && !warned {
				d.log.Warn("cannot save this node's lease: if havend restarts, it will stop its groups", "error", err)
			}
			warned = err != nil
		}
	}
}
