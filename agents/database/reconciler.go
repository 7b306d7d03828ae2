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
	began  time.Time          // when the task came
	retry  time.Duration      // the last pause after an error

	engine, identity string // as last seen
	aside            []string
	listed           time.Time // when aside was
	unfit            string    // why the server needs haven database prepare
	verified         time.Time // when that was looked at

	nextBoot  time.Time
	bootPause time.Duration
	bootErr   error // of the last boot

	leading     leading
	following   following
	jobProgress jobProgress
}

const (
	// retrySoon is the first pause after an error. It doubles up to stepEvery.
	retrySoon = 25 * time.Millisecond
	// stepEvery is the time between two steps while nothing happens.
	stepEvery = 2 * time.Second
	// stepTime limits a request that changes the server.
	stepTime = 30 * time.Second
	// finishTime is how long a step may go on once there is a new task. A request that is broken
	// off could take effect in the server after the next one.
	finishTime = 300 * time.Millisecond
	// answerTime is how long an election waits for a position that is on its way.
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
		d.reconcilers.Go(func() { (&reconciler{database: d}).run(ctx) })
	}
	if d.interrupt != nil && !d.insisting {
		time.AfterFunc(finishTime, d.interrupt)
	}
	d.wakeReconciler()
	given := d.given
	time.AfterFunc(answerTime, func() { d.answerLate(given) })
}

// dismiss ends the reconciler, if it works for that group. An empty name stands for any.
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

// publish delivers a report if it is news, and the first one for each task.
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
		r.Index = max(r.Index, d.reported.Index) // an answer stays one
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

// answerLate reports for a reconciler that has not got that far: an election must not wait for a server that hangs.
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
	if err := errors.Join(rc.makeDir(), rc.unit.Prepare(limited)); err != nil && ctx.Err() == nil {
		rc.log.Warn("cannot prepare the unit of the database server; its start may take longer", "error", err)
	}
	cancel()
	for ctx.Err() == nil {
		select {
		case <-time.After(rc.takeStep(ctx)):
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

// takeStep takes one step when it is the reconciler's turn, and returns the time until the next.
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
	task, yield := rc.given, rc.waiting > 0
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

// insist keeps new tasks from interrupting the step, until enough is called.
func (rc *reconciler) insist() (enough func()) {
	set := func(on bool) {
		rc.state.Lock()
		defer rc.state.Unlock()
		rc.insisting = on
	}
	set(true)
	return func() { set(false) }
}

// begin forgets what belongs to the last task.
func (rc *reconciler) begin(task assignment) {
	if task.Duty != rc.task.Duty || task.Primary != rc.task.Primary || task.Duty == replication.Detach && task.Index != rc.task.Index {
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
	switch {
	case rc.task.Duty == replication.Lead:
		return rc.lead(ctx)
	case rc.attendJob(ctx):
		rc.report.Index = rc.task.Index
		return stepEvery / 4
	case rc.task.Duty == replication.Detach:
		return rc.detach(ctx)
	case rc.task.Duty == replication.Follow:
		return rc.follow(ctx)
	}
	if s := rc.observe(ctx); s.readOnly() && rc.mark() == markUnknown {
		_ = rc.setMark(markReadOnly) // unknown is safe too
	}
	rc.report.Index = rc.task.Index
	return stepEvery
}

// tell publishes the report as far as the step has got.
func (rc *reconciler) tell() {
	r := rc.report
	r.Engine, r.Identity, r.KeptAside, r.Trouble = rc.engine, rc.identity, rc.aside, without(rc.password(), r.Trouble)
	if r.Trouble == "" && rc.unfit != "" && rc.replicates() {
		r.Trouble = rc.unfit
		r.Remedy = "haven database prepare " + rc.task.group
	}
	rc.publish(rc.task, r)
}

// observe looks at the server, and notes that in the report.
func (rc *reconciler) observe(ctx context.Context) observation { return rc.note(rc.look(ctx)) }

func (rc *reconciler) note(s observation) observation {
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

// troubleAfter is how long a new task may meet errors that pass by themselves, before they are reported.
const troubleAfter = 3 * time.Second

// failed notes an error that may pass, and returns the time until the next try.
func (rc *reconciler) failed(what string, err error) time.Duration {
	rc.retry = min(max(rc.retry*3/2, retrySoon), stepEvery)
	if time.Since(rc.began) > troubleAfter && rc.retry > stepEvery/4 {
		rc.report.Trouble = fmt.Sprintf("%s: %v", what, err)
	}
	return rc.retry
}

// needsCopy notes a problem that only a new copy of the data mends.
func (rc *reconciler) needsCopy(format string, args ...any) {
	rc.report.Trouble = fmt.Sprintf(format, args...)
	rc.report.Remedy = "haven database copy " + rc.task.group
}
