package needs

import (
	"context"
	"slices"
	"time"

	"haven/checks"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/internal/diag"
)

// An instance is this node's unit of a service that runs on all nodes. It has failed if the unit ends without a plan or
// does not start, or if its check fails although nobody has restarted it or another service of its group. All that
// happens until the check passes again is one failure.

const (
	// examineTimeout limits the question to systemd, which delays the report of a failing check.
	examineTimeout = time.Second
	// failureReportTime is how long a failure stays in the reports. That outlasts an election, and keeps an old failure
	// from being counted for a new group.
	failureReportTime = time.Minute
)

// instance is what the runner knows of one.
type instance struct {
	state api.InstanceState // at the last examination; empty while the check passes
	cause diag.Message      // what the unit has shown then, if anything

	endedAt time.Time // when the unit has last ended without a plan, or failed to start
	end     diag.Message

	failedAt time.Time
	failure  api.FailureReport
}

// unitFailure is a call of the function that Options.KeepRunning gets.
type unitFailure struct {
	unit   string
	reason diag.Message
}

func (r *runner) instanceOf(c check) *instance {
	if r.instances[c.Name] == nil {
		r.instances[c.Name] = &instance{}
	}
	return r.instances[c.Name]
}

// keepRunning keeps a unit running, and passes its failures to the loop of Run.
func (r *runner) keepRunning(ctx context.Context, unit string) {
	r.o.KeepRunning(ctx, unit, func(reason diag.Message) {
		select {
		case r.unitFailures <- unitFailure{unit, reason}:
		case <-ctx.Done():
		}
	})
}

func (r *runner) unitFailed(f unitFailure) {
	for _, c := range r.checks {
		if c.Everywhere != f.unit {
			continue
		}
		x := r.instanceOf(c)
		x.endedAt = time.Now()
		x.end = f.reason
		h, _ := r.engine.Health(c.target)
		r.countFailure(c, h, api.FailureReport{Reason: f.reason.Cause, Output: f.reason.Output})
	}
}

// countFailure makes f the instance's newest failure, unless the check has not passed since the previous one, or an
// operator may be working on the unit.
func (r *runner) countFailure(c check, h checks.Health, f api.FailureReport) {
	x := r.instanceOf(c)
	if x.failedAt.After(h.Passed) || !r.isKept(c) {
		return
	}
	r.lastFailure++
	f.Number = r.lastFailure
	f.Resource = c.Name
	f.Action = api.Monitor
	x.failedAt = time.Now()
	x.failure = f
}

// describeInstance completes the result of an instance's check. If the check fails and isDue is set, it asks systemd why.
func (r *runner) describeInstance(ctx context.Context, c check, h checks.Health, isDue bool, result *protocol.Checked) {
	x := r.instanceOf(c)
	switch {
	case h.Up:
		x.state = ""
		x.cause = diag.Message{}
	case x.endedAt.After(h.Passed):
		x.state = api.InstanceDown
		x.cause = x.end
	case isDue:
		r.examine(ctx, c, h)
	}

	result.Instance = x.state
	if x.cause.Cause != "" {
		result.Reason = x.cause.Cause
		result.Output = x.cause.Output
	}
	if time.Since(x.failedAt) < failureReportTime {
		result.Failure = x.failure
	}
}

// examine finds out why the check of an instance fails.
func (r *runner) examine(ctx context.Context, c check, h checks.Health) {
	ctx, cancel := context.WithTimeout(ctx, examineTimeout)
	defer cancel()
	state, cause := r.o.Examine(ctx, c.Everywhere, time.Since(h.Passed))
	if state == api.InstanceUnhealthy {
		if other := r.restartingBeside(ctx, c, h); other != "" {
			state, cause = api.InstanceRestarting, other+" is being restarted"
		}
	}
	x := r.instanceOf(c)
	if state == "" || state == api.InstanceRestarting && x.state == api.InstanceUnhealthy {
		return // a restart for a failing check is no planned work
	}
	x.state = state
	x.cause = diag.Message{Cause: cause}
	if state == api.InstanceUnhealthy {
		failure := h.Failure()
		r.countFailure(c, h, api.FailureReport{OnlyCheck: true, Reason: "its check fails: " + failure.Cause, Output: failure.Output})
	}
}

// restartingBeside returns another service of the check's groups that is being restarted on this node, or "". The check of
// a web server often passes through to the application behind it.
func (r *runner) restartingBeside(ctx context.Context, c check, h checks.Health) string {
	for _, other := range r.checks {
		sharesGroup := func(group string) bool { return slices.Contains(r.groupsWith(other), group) }
		if other.Everywhere == "" || other.Name == c.Name || !slices.ContainsFunc(r.groupsWith(c), sharesGroup) {
			continue
		}
		if state, _ := r.o.Examine(ctx, other.Everywhere, time.Since(h.Passed)); state == api.InstanceRestarting {
			return other.Name
		}
	}
	return ""
}
