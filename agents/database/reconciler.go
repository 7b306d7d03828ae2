package database

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"haven/cluster/replication"
	"haven/config"
	"haven/internal/diag"
	"haven/problem"
)

// reconciler brings the server into the state of its task, step by step, and reports. A reconciler is used only by its
// own goroutine.
type reconciler struct {
	*database
	task      assignment
	report    replication.Report // of the current step
	taskStart time.Time          // when the task arrived
	backoff   time.Duration      // the last backoff after an error

	engine, identity string           // as last seen
	source           string           // as last seen
	empty            bool             // as last seen
	standalone       bool             // as last seen
	aside            map[string]int64 // see Report.BackupTimes
	asideListedAt    time.Time        // when aside was last refreshed

	nextBoot     time.Time
	bootBackoff  time.Duration
	bootErr      error             // of the last boot
	bootFindings []problem.Problem // the errors in the configuration that explain bootErr

	recovery progressWatch
	stalls   int // how many recoveries in a row have stalled

	asPrimary   primaryState
	asReplica   replicaState
	jobProgress jobProgress
	holdPending bool // Task.MayBeRestored has been set, and the server may still try to reconnect

	housekeeping housekeeping
}

const (
	// minBackoff is the first backoff after an error. The backoff grows up to stepInterval.
	minBackoff = 25 * time.Millisecond
	// stepInterval is the time between two steps while nothing happens.
	stepInterval = 2 * time.Second
	// stepTimeout limits a request that changes the server.
	stepTimeout = 30 * time.Second
	// interruptGrace is how long a step may continue once there is a new task. An interrupted request could take effect
	// in the server after the next request.
	interruptGrace = 300 * time.Millisecond
	// reportTimeout is how long an election waits for this server's position.
	reportTimeout = 4 * time.Second
	// asideListInterval is the time between two searches for data that is kept aside.
	asideListInterval = 10 * time.Second
)

var errRemoved = diag.New("the database was removed from the configuration")

// assign hands a task to the reconciler, and starts the reconciler if necessary.
func (d *database) assign(group string, r config.Resource, task replication.Task) {
	d.stateMu.Lock()
	defer d.stateMu.Unlock()
	r.ID = r.IDIn(group)
	d.assigned = assignment{Task: task, serial: d.assigned.serial + 1, group: group, resource: r}
	if d.stopReconciler == nil {
		d.startReconcilerLocked()
	}
	d.setSuccessorLocked(task.Successor)
	if d.cancelStep != nil && !d.uninterruptible {
		time.AfterFunc(interruptGrace, d.cancelStep)
	}
	d.wakeReconciler()
	given := d.assigned
	time.AfterFunc(reportTimeout, func() { d.reportOnTimeout(given) })
}

// startReconcilerLocked starts a reconciler. The new reconciler begins its work when the previous reconciler has ended,
// because the previous reconciler may still be removing the drop-in of the server's unit.
func (d *database) startReconcilerLocked() {
	ctx, stop := context.WithCancelCause(context.Background())
	previous := d.reconcilerEnded
	ended := make(chan struct{})
	d.stopReconciler = stop
	d.reconcilerEnded = ended
	d.reconcilers.Go(func() {
		defer close(ended)
		if previous != nil {
			<-previous
		}
		rc := &reconciler{database: d}
		rc.run(ctx)
	})
}

// dismiss stops the reconciler if it belongs to the group. An empty name matches any group.
func (d *database) dismiss(group string, cause error) {
	d.stateMu.Lock()
	defer d.stateMu.Unlock()
	if d.stopReconciler != nil && (group == "" || group == d.assigned.group) {
		d.stopReconciler(cause)
		d.stopReconciler = nil
		d.setSuccessorLocked("")
		d.assigned = assignment{serial: d.assigned.serial + 1, resource: d.assigned.resource}
	}
}

func (d *database) wakeReconciler() {
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// publish delivers a report if it has changed or is the first one for its task.
func (d *database) publish(task assignment, r replication.Report) {
	d.stateMu.Lock()
	defer d.stateMu.Unlock()
	d.publishLocked(task, r)
}

func (d *database) publishLocked(task assignment, r replication.Report) {
	if task.serial != d.assigned.serial {
		return
	}
	d.addInspected(&r)
	r.Unpromoted = d.reported.Unpromoted // only reportUnpromoted changes this field
	if task.Duty == replication.Detach && d.reportedSerial == task.serial {
		r.Index = max(r.Index, d.reported.Index) // an answer to an election is never withdrawn
	}
	if d.reportedSerial == task.serial && reflect.DeepEqual(r, d.reported) {
		return
	}
	if r.Error != "" && r.Error != d.reported.Error {
		d.log.Warn("the database server has a problem", "problem", r.Error, "output", r.Output, "fix", r.Fix)
	}
	d.reported = r
	d.reportedSerial = task.serial
	d.host.Report(task.group, r)
}

// reportOnTimeout reports on behalf of a reconciler that is late: an election must not wait for a hung server.
func (d *database) reportOnTimeout(task assignment) {
	d.stateMu.Lock()
	defer d.stateMu.Unlock()
	r := d.reported
	if d.reportedSerial != task.serial {
		r.Index = 0
		r.Position = replication.Position{}
		r.Replicas = nil
	}
	if task.Duty == replication.Detach {
		r.Index = task.Index
	}
	d.publishLocked(task, r)
}

func (rc *reconciler) run(ctx context.Context) {
	rc.trust.loaded.Do(rc.trust.load) // before this daemon writes the files that tell an older version's server
	limited, cancel := context.WithTimeout(ctx, stepTimeout)
	err := errors.Join(rc.makeDir(), rc.unit.Prepare(limited))
	if err != nil && ctx.Err() == nil {
		rc.log.Warn("cannot prepare the unit of the database server; its start may take longer", "error", err)
	}
	cancel()

	var inspecting sync.WaitGroup
	inspecting.Go(func() { (&inspector{database: rc.database}).run(ctx) })
	inspecting.Go(func() { rc.trust.run(ctx) })
	inspecting.Go(func() { rc.guard.run(ctx) })
	for ctx.Err() == nil {
		delay := rc.runStep(ctx)
		select {
		case <-time.After(delay):
		case <-rc.wake:
		case <-ctx.Done():
		}
	}

	inspecting.Wait()
	rc.disk.writer.Close()
	rc.awaitRecords(ctx)
	if errors.Is(context.Cause(ctx), errRemoved) && rc.assignment().group == "" {
		rc.dropServer()
		limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), stepTimeout)
		defer cancel()
		if err := rc.unit.Release(limited); err != nil {
			rc.log.Warn("cannot remove the drop-in of the database server", "error", err)
		}
	}
}

// awaitRecords gives the disk some time to store the newest records, because the daemon may be about to exit.
func (rc *reconciler) awaitRecords(ctx context.Context) {
	limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), queryTimeout/2)
	defer cancel()
	rc.bookmark.Wait(limited)
	rc.origin.Wait(limited)
}

// runStep runs one step under changeLock, and returns the time until the next.
func (rc *reconciler) runStep(ctx context.Context) time.Duration {
	select {
	case rc.changeLock <- struct{}{}:
		defer func() { <-rc.changeLock }()
	case <-ctx.Done():
		return 0
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	rc.stateMu.Lock()
	task := rc.assigned
	yield := rc.waiters > 0
	rc.cancelStep = cancel
	rc.stateMu.Unlock()
	if yield || task.group == "" {
		return stepInterval // the operation wakes the reconciler
	}

	if rc.task.serial == 0 { // an earlier daemon may have begun a promotion
		rc.reportUnpromoted(rc.isUnpromoted())
	}
	if task.serial != rc.task.serial {
		rc.beginTask(task)
	}
	rc.report = replication.Report{}
	next := rc.step(ctx)
	if ctx.Err() != nil {
		return 0
	}
	rc.publishReport()
	rc.housekeep(ctx)

	if time.Since(rc.asideListedAt) > asideListInterval && task.Duty != replication.Detach {
		limited, cancel := context.WithTimeout(ctx, queryTimeout/2)
		defer cancel()
		if aside, err := rc.disk.listAside(limited, rc.server()); err == nil {
			rc.aside = aside
		}
		rc.asideListedAt = time.Now()
		rc.publishReport()
	}
	return next
}

// disableInterrupts keeps new tasks from interrupting the step, until restore is called.
func (rc *reconciler) disableInterrupts() (restore func()) {
	set := func(on bool) {
		rc.stateMu.Lock()
		defer rc.stateMu.Unlock()
		rc.uninterruptible = on
	}
	set(true)
	return func() { set(false) }
}

// beginTask switches to a new task, and resets the state that belongs to the previous one.
func (rc *reconciler) beginTask(task assignment) {
	newElection := task.Duty == replication.Detach && task.Index != rc.task.Index
	if task.Duty != rc.task.Duty || task.Primary != rc.task.Primary || newElection {
		rc.taskStart = time.Now()
		rc.nextBoot = time.Time{}
		rc.asPrimary = primaryState{}
		rc.asReplica = replicaState{}
	}
	if rc.task.serial != 0 && task.MayBeRestored != rc.task.MayBeRestored {
		rc.holdPending = task.MayBeRestored
	}
	rc.task = task
	rc.backoff = 0
}

func (rc *reconciler) step(ctx context.Context) time.Duration {
	if rc.task.Duty == replication.Lead {
		return rc.lead(ctx)
	}

	hasJob := rc.superviseJob(ctx)
	switch {
	case hasJob:
		rc.report.Index = rc.task.Index
		return stepInterval / 4
	case rc.task.Duty == replication.Detach:
		return rc.detach(ctx)
	case rc.task.Duty == replication.Follow:
		return rc.follow(ctx)
	}

	s := rc.observe(ctx)
	if s.readOnly() && rc.mark() == markUnknown {
		_ = rc.setMark(markReadOnly) // unknown is safe too
	}
	if s.readOnly() {
		rc.watchReplica(ctx)
	} else if s.stopped() {
		rc.holdPending = false
	}
	rc.report.Index = rc.task.Index
	return stepInterval
}

// publishReport publishes the current step's report, which may still be partial.
func (rc *reconciler) publishReport() {
	r := rc.report
	r.Engine = rc.engine
	r.Identity = rc.identity
	r.Source = rc.source
	r.Empty = rc.empty
	r.Standalone = rc.standalone
	r.DivergedBackups = slices.Sorted(maps.Keys(rc.aside))
	r.BackupTimes = rc.aside
	r.Switchover = rc.switchoverReport()
	r.Error = redactPassword(rc.password(), r.Error)
	r.Output = diag.Output(redactPassword(rc.password(), string(r.Output)))
	rc.publish(rc.task, r)
}

// observe probes the server, and records the result in the report.
func (rc *reconciler) observe(ctx context.Context) observation {
	s := rc.probe(ctx)
	rc.report.Role = s.Role
	if s.Role == replication.RoleStarting {
		rc.report.Progress = rc.watchRecovery(ctx)
	} else {
		rc.endRecovery(s.err == nil && !s.stopped())
	}
	if s.err == nil && !s.stopped() {
		rc.engine = cmp.Or(s.Engine, rc.engine)
		rc.identity = s.Identity
		rc.source = s.Source
		rc.empty = s.Empty
		rc.standalone = s.Standalone
	}
	if s.Role == replication.RolePrimary {
		_ = rc.commitPromotion() // an operator may have promoted the server; the next step retries
	}
	return s
}

// setError reports why the server cannot do its duty. What the server itself has said is kept apart.
func (rc *reconciler) setError(format string, args ...any) {
	problem := diag.Sprintf(format, args...).Or("the server reported an error")
	rc.report.Error = problem.Cause
	rc.report.Output = problem.Output
}

// errorReportDelay is how long the errors of a new task are assumed to be transient, and are not reported.
const errorReportDelay = 3 * time.Second

// backOffAfter records an error that may be transient, and returns the delay before the retry.
func (rc *reconciler) backOffAfter(what string, err error) time.Duration {
	rc.backoff = min(max(rc.backoff*3/2, minBackoff), stepInterval)
	if time.Since(rc.taskStart) > errorReportDelay && rc.backoff > stepInterval/4 {
		rc.setError("%s: %v", diag.Own(what), err)
	}
	return rc.backoff
}
