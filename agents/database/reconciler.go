package database

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"haven/cluster/replication"
	"haven/config"
)

// reconciler brings the server into the state of its task, step by step, and reports. Only its goroutine uses it.
type reconciler struct {
	*database
	task   assignment
	report replication.Report // of the current step
	began  time.Time          // when the task arrived
	retry  time.Duration      // the last backoff after an error

	engine, identity string // as last seen
	aside            []string
	listed           time.Time // when aside was last refreshed
	unfit            string    // why the server needs haven database prepare
	verified         time.Time // when the settings were last verified

	nextBoot  time.Time
	bootPause time.Duration
	bootErr   error // of the last boot

	leading     leading
	following   following
	jobProgress jobProgress
}

const (
	// retrySoon is the first backoff after an error. The backoff grows up to stepInterval.
	retrySoon = 25 * time.Millisecond
	// stepEvery is the time between two steps while nothing happens.
	stepEvery = 2 * time.Second
	// stepTime limits a request that changes the server.
	stepTime = 30 * time.Second
	// finishTime is how long a step may continue once there is a new task. An interrupted request could take effect
	// in the server after the next one.
	finishTime = 300 * time.Millisecond
	// answerTime is how long an election waits for this server's position.
	answerTime = 4 * time.Second
	// listEvery is the time between two searches for data that is kept aside.
	listEvery = 10 * time.Second
)

var errRemoved = errors.New("the database has left the configuration")

// assign hands a task to the reconciler, and starts that if need be.
func (d *database) assign(group string, r config.Resource, task replication.Task) {
	d.state.Lock()
	defer d.state.Unlock()
	d.given = assignment{Task: task, serial: d.given.serial + 1, group: group, resource: r}
	if d.end == nil {
		var ctx context.Context
		ctx, d.end = context.WithCancelCause(context.Background())
		rc := &reconciler{database: d}
		d.reconcilers.Go(func() { rc.run(ctx) })
	}
	if d.interrupt != nil && !d.insisting {
		time.AfterFunc(finishTime, d.interrupt)
	}
	d.wakeReconciler()
	given := d.given
	time.AfterFunc(answerTime, func() { d.answerLate(given) })
}

// dismiss stops the reconciler if it belongs to the group. An empty name matches any group.
func (d *database) dismiss(group string, cause error) {
	d.state.Lock()
	defer d.state.Unlock()
	if d.end != nil && (group == "" || group == d.given.group) {
		d.end(cause)
		d.end = nil
		d.given = assignment{serial: d.given.serial + 1, resource: d.given.resource}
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
	d.state.Lock()
	defer d.state.Unlock()
	d.deliver(task, r)
}

func (d *database) deliver(task assignment, r replication.Report) {
	if task.serial != d.given.serial {
		return
	}
	if task.Duty == replication.Detach && d.answered == task.serial {
		r.Index = max(r.Index, d.reported.Index) // an answer to an election is never withdrawn
	}
	if d.answered == task.serial && reflect.DeepEqual(r, d.reported) {
		return
	}
	if r.Trouble != "" && r.Trouble != d.reported.Trouble {
		d.log.Warn("the database server has a problem", "problem", r.Trouble, "remedy", r.Remedy)
	}
	d.reported = r
	d.answered = task.serial
	d.host.Report(task.group, r)
}

// answerLate reports on behalf of a reconciler that is late: an election must not wait for a hung server.
func (d *database) answerLate(task assignment) {
	d.state.Lock()
	defer d.state.Unlock()
	r := d.reported
	if d.answered != task.serial {
		r.Index = 0
		r.Position = replication.Position{}
		r.Replicas = nil
	}
	if task.Duty == replication.Detach {
		r.Index = task.Index
	}
	d.deliver(task, r)
}

func (rc *reconciler) run(ctx context.Context) {
	limited, cancel := context.WithTimeout(ctx, stepTime)
	err := errors.Join(rc.makeDir(), rc.unit.Prepare(limited))
	if err != nil && ctx.Err() == nil {
		rc.log.Warn("cannot prepare the unit of the database server; its start may take longer", "error", err)
	}
	cancel()

	for ctx.Err() == nil {
		delay := rc.takeStep(ctx)
		select {
		case <-time.After(delay):
		case <-rc.wake:
		case <-ctx.Done():
		}
	}

	if errors.Is(context.Cause(ctx), errRemoved) && rc.assignment().group == "" {
		rc.forgetServer()
		limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), stepTime)
		defer cancel()
		if err := rc.unit.Release(limited); err != nil {
			rc.log.Warn("cannot remove the drop-in of the database server", "error", err)
		}
	}
}

// takeStep runs one step under changeLock, and returns the time until the next.
func (rc *reconciler) takeStep(ctx context.Context) time.Duration {
	select {
	case rc.turn <- struct{}{}:
		defer func() { <-rc.turn }()
	case <-ctx.Done():
		return 0
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	rc.state.Lock()
	task := rc.given
	yield := rc.waiting > 0
	rc.interrupt = cancel
	rc.state.Unlock()
	if yield || task.group == "" {
		return stepEvery // the operation wakes it
	}

	if task.serial != rc.task.serial {
		rc.begin(task)
	}
	rc.report = replication.Report{}
	next := rc.step(ctx)
	if ctx.Err() != nil {
		return 0
	}
	rc.tell()

	if time.Since(rc.listed) > listEvery && task.Duty != replication.Detach {
		limited, cancel := context.WithTimeout(ctx, askTime/2)
		defer cancel()
		if aside, err := rc.disk.keptAside(limited, rc.server()); err == nil {
			rc.aside = aside
		}
		rc.listed = time.Now()
		rc.tell()
	}
	rc.verifySettings(ctx)
	return next
}

// insist keeps new tasks from interrupting the step, until restore is called.
func (rc *reconciler) insist() (enough func()) {
	set := func(on bool) {
		rc.state.Lock()
		defer rc.state.Unlock()
		rc.insisting = on
	}
	set(true)
	return func() { set(false) }
}

// begin switches to a new task, and resets the state that belongs to the previous one.
func (rc *reconciler) begin(task assignment) {
	newElection := task.Duty == replication.Detach && task.Index != rc.task.Index
	if task.Duty != rc.task.Duty || task.Primary != rc.task.Primary || newElection {
		rc.began = time.Now()
		rc.nextBoot = time.Time{}
		rc.leading = leading{}
		rc.following = following{}
		rc.doubtSettings()
	}
	rc.task = task
	rc.retry = 0
}

func (rc *reconciler) step(ctx context.Context) time.Duration {
	if rc.task.Duty == replication.Lead {
		return rc.lead(ctx)
	}

	hasJob := rc.attendJob(ctx)
	switch {
	case hasJob:
		rc.report.Index = rc.task.Index
		return stepEvery / 4
	case rc.task.Duty == replication.Detach:
		return rc.detach(ctx)
	case rc.task.Duty == replication.Follow:
		return rc.follow(ctx)
	}

	s := rc.observe(ctx)
	if s.readOnly() && rc.mark() == markUnknown {
		_ = rc.setMark(markReadOnly) // unknown is safe too
	}
	rc.report.Index = rc.task.Index
	return stepEvery
}

// tell publishes the current step's report, which may still be partial.
func (rc *reconciler) tell() {
	r := rc.report
	r.Engine = rc.engine
	r.Identity = rc.identity
	r.KeptAside = rc.aside
	r.Trouble = without(rc.password(), r.Trouble)
	if r.Trouble == "" && rc.unfit != "" && rc.replicates() {
		r.Trouble = rc.unfit
		r.Remedy = "haven database prepare " + rc.task.group
	}
	rc.publish(rc.task, r)
}

// observe probes the server, and records the result in the report.
func (rc *reconciler) observe(ctx context.Context) observation {
	s := rc.look(ctx)
	rc.report.Role = s.Role
	if s.err == nil && !s.stopped() {
		rc.engine = cmp.Or(s.Engine, rc.engine)
		rc.identity = s.Identity
	}
	if s.Role == replication.RolePrimary {
		_ = rc.setMark(markWritable) // unknown is safe too
	}
	return s
}

// troubleAfter is how long the errors of a new task are assumed to be transient, and are not reported.
const troubleAfter = 3 * time.Second

// failed records an error that may be transient, and returns the delay before the retry.
func (rc *reconciler) failed(what string, err error) time.Duration {
	rc.retry = min(max(rc.retry*3/2, retrySoon), stepEvery)
	if time.Since(rc.began) > troubleAfter && rc.retry > stepEvery/4 {
		rc.report.Trouble = fmt.Sprintf("%s: %v", what, err)
	}
	return rc.retry
}

// needsCopy reports a problem that only a new copy of the data can fix.
func (rc *reconciler) needsCopy(format string, args ...any) {
	rc.report.Trouble = fmt.Sprintf(format, args...)
	rc.report.Remedy = "haven database copy " + rc.task.group
}
