package database

import (
	"cmp"
	"context"
	"sync"
	"time"

	"haven/cluster/replication"
	"haven/internal/blocking"
	"haven/internal/diag"
	"haven/internal/phrase"
	"haven/internal/process"
)

// A crash recovery, or the replay of a backlog, may take hours, and a restart would only begin the work again. So no
// fixed timeout ends a recovery. A recovering server answers no query, so its progress is the work that the kernel has
// counted for its processes.

const (
	// progressInterval is the time between two samples of a server's work.
	progressInterval = time.Second
	// Within progressWindow, a server that makes progress reads or writes minProgressBytes, or uses minProgressCPU. An
	// idle server stays below both limits.
	progressWindow   = 2 * time.Minute
	minProgressBytes = 4096
	minProgressCPU   = 2 * time.Second
	// maxStallDoublings limits how often a stalled recovery doubles the time that the next recovery gets.
	maxStallDoublings = 5
	// progressReportDelay keeps an ordinary start out of the status.
	progressReportDelay = 3 * time.Second
)

var errRecoveryStalled = diag.New("the server's recovery is making no progress")

// progressWatch follows the work of a server that is recovering. The zero value is ready for use.
type progressWatch struct {
	dataDir   string
	sampledAt time.Time
	last      process.Usage

	elapsed time.Duration // of all samples
	idle    time.Duration // since the last progress
	bytes   uint64        // read and written in all samples

	window time.Duration // how long recent has been summed up
	recent process.Usage
}

// sample measures the server's work, if that is due.
func (w *progressWatch) sample(ctx context.Context, d *database) {
	if time.Since(w.sampledAt) < progressInterval {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	server := d.server()
	if w.dataDir == "" {
		if dirs, err := blocking.Call(ctx, server.Directories); err == nil && len(dirs) > 0 {
			w.dataDir = dirs[0]
		}
	}
	// Each kind of server works in its data directory. That also finds a process outside the unit.
	dir := w.dataDir
	pid, _ := d.unit.PID(ctx)
	usage, err := blocking.Call(ctx, func(context.Context) (process.Usage, error) { return process.UsageIn(dir, pid) })
	if err != nil { // a failed measurement must not end a recovery
		usage = w.last
		usage.CPU += minProgressCPU
	}
	w.add(time.Now(), usage, cmp.Or(server.dialect.IdleBytes, minProgressBytes))
}

// add takes a sample. minBytes replaces minProgressBytes.
func (w *progressWatch) add(now time.Time, usage process.Usage, minBytes uint64) {
	if !w.sampledAt.IsZero() {
		step := min(now.Sub(w.sampledAt), 5*progressInterval) // a pause of the machine does not count
		bytes := usage.Bytes - min(w.last.Bytes, usage.Bytes)
		w.elapsed += step
		w.idle += step
		w.window += step
		w.bytes += bytes
		w.recent.Bytes += bytes
		w.recent.CPU += max(usage.CPU-w.last.CPU, 0)
	}
	w.sampledAt = now
	w.last = usage

	advanced := w.recent.Bytes >= minBytes || w.recent.CPU >= minProgressCPU
	if advanced {
		w.idle = 0
	}
	if advanced || w.window >= progressWindow {
		w.window = 0
		w.recent = process.Usage{}
	}
}

// describe returns Report.Progress. what is the server's activity.
func (w *progressWatch) describe(what string) string {
	if w.elapsed < progressReportDelay {
		return ""
	}
	text := what + ": " + phrase.Size(w.bytes) + " read and written"
	if idle := w.idle.Truncate(30 * time.Second); idle > 0 {
		text += ", no progress for " + phrase.Duration(idle)
	}
	return text
}

// watchRecovery samples a server that is starting, and returns Report.Progress. It sets recoveryStalled.
func (rc *reconciler) watchRecovery(ctx context.Context) string {
	rc.recovery.sample(ctx, rc.database)
	// After a stall the next attempt gets longer. So a recovery succeeds at last even if one of its phases shows no
	// work.
	rc.recoveryStalled.Store(rc.recovery.idle >= progressWindow<<min(rc.stalls, maxStallDoublings))
	return rc.recovery.describe("recovering")
}

// endRecovery forgets the progress of a server that is no longer starting.
func (rc *reconciler) endRecovery(responds bool) {
	if rc.recoveryStalled.Swap(false) {
		rc.stalls++
	}
	if responds {
		rc.stalls = 0
	}
	rc.recovery = progressWatch{}
}

// bootWhileProgressing boots the server, and waits for as long as its recovery makes progress. It leaves a stalled
// server running, and returns ErrStarting.
func (rc *reconciler) bootWhileProgressing(ctx context.Context, options BootOptions) error {
	rc.endRecovery(false)
	rc.guard.update(ctx)
	rc.trust.addCertificate(ctx)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := repeat(ctx, func(ctx context.Context) {
		rc.publishProgress(replication.RoleStarting, rc.watchRecovery(ctx))
		if rc.recoveryStalled.Load() {
			cancel()
		}
	})
	defer stop()
	err := rc.server().Boot(ctx, options)
	if err != nil && ctx.Err() != nil {
		return ErrStarting
	}
	return err
}

// Applier is the part of a server that applies a primary's writes.
type Applier struct {
	Position uint64 // what the applier has applied, as an offset of replication.Position
	Threads  []int  // the kernel's IDs of its threads or processes; one long statement shows only as their work
}

// applierWatch follows the work of an Applier. The work of the whole server would not show that a promotion is stuck,
// because that work includes the answers to Haven's own queries.
type applierWatch struct {
	position uint64
	work     progressWatch
}

// sample reports whether the applier has made progress since the last sample.
func (w *applierWatch) sample(ctx context.Context, server serverHandle) (advanced bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	applier, err := blocking.Call(ctx, server.Applier)
	if err != nil {
		return false, err
	}
	usage, err := blocking.Call(ctx, func(context.Context) (process.Usage, error) { return process.UsageOfThreads(applier.Threads) })
	if err != nil {
		return false, err
	}
	w.work.add(time.Now(), usage, cmp.Or(server.dialect.IdleBytes, minProgressBytes))
	if applier.Position != w.position {
		w.position = applier.Position
		w.work.idle = 0
	}
	return w.work.idle == 0, nil
}

// watchPromotion extends the timeout of a start for as long as the server works on its backlog, until stop is called.
func (d *database) watchPromotion(ctx context.Context) (stop func()) {
	var w progressWatch
	var applier applierWatch
	return repeat(ctx, func(ctx context.Context) {
		w.sample(ctx, d)
		advanced, err := applier.sample(ctx, d.server())
		if err != nil { // a failed measurement must not end a promotion, and a server that hangs does no work
			advanced = w.idle == 0
		}
		if advanced {
			process.NoteProgress(ctx)
		}
		d.publishProgress(replication.RoleDetached, w.describe("applying its backlog"))
	})
}

// repeat calls f in the background with pauses of progressInterval. stop returns after the last call.
func repeat(ctx context.Context, f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for process.Pause(ctx, progressInterval) == nil {
			f(ctx)
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// publishProgress updates the last report while the reconciler is waiting for the server. An empty text changes nothing.
func (d *database) publishProgress(role replication.Role, text string) {
	d.stateMu.Lock()
	defer d.stateMu.Unlock()
	if text == "" || d.reportedSerial != d.assigned.serial { // reportOnTimeout begins the reports of a new task
		return
	}
	r := d.reported
	r.Role = role
	r.Progress = text
	r.Error = ""
	r.Output = ""
	r.Fix = ""
	r.NeedsCopy = false
	d.publishLocked(d.assigned, r)
}
