package local

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/step"
	"haven/cluster/protocol"
	"haven/cluster/unitstate"
	"haven/config"
)

// An instance has failed if its unit ends without a plan or does not start, or if its check fails although nobody has
// restarted it or another service of its groups. All that happens until the check passes again is one failure.

const (
	// examineInterval is the time between two examinations of a unit whose check fails.
	examineInterval = 3 * time.Second
	// A check may fail for warmupTime after a start, like that of a service on one node, and for reloadTime after a reload.
	warmupTime = config.DefaultScriptStartTimeout
	reloadTime = 5 * time.Second
	// failureReportTime is how long a failure stays in the reports. That outlasts an election, and keeps an old failure
	// from being counted for a new group.
	failureReportTime = time.Minute
)

// finding says why the check of an instance fails.
type finding struct {
	state  api.InstanceState // empty if that is not known
	reason string            // what the unit itself shows, if anything
	output api.Output
}

// handleCheck takes a new result of the instance's check.
func (x *instance) handleCheck(ev protocol.Checked) {
	x.result = ev
	if ev.OK {
		if x.isFailing() {
			x.recoveredAt = x.local.Now
		}
		x.onCheck(checkPassed)
		x.finding = finding{}
		x.examination = 0
		return
	}
	if !x.isFailing() {
		x.failingSince = x.local.Now
	}
	x.onCheck(checkFailed)
	if x.endedAt.After(ev.Passed) {
		// Only this result may show that a probe has passed between the previous failure and the unit's end.
		x.countFailure(api.FailureReport{Reason: x.end.reason, Output: x.end.output})
	}
}

// followCheck finds out why the check fails, and reports its result.
func (x *instance) followCheck() {
	ln := x.local
	switch {
	case !x.isFailing():
	case x.endedAt.After(x.result.Passed):
		// The life cycle of the unit deals with that, and gives the unit a new start.
		x.finding = x.end
		x.examination = 0
		x.onCheck(restartRefused)
	case x.examination != 0:
	case x.check == checkExamining || ln.SurelyElapsed(x.examinedAt, examineInterval):
		ln.OpSeq++
		x.examination = ln.OpSeq
		ln.Emit(protocol.ExamineUnits{ID: x.examination, Units: slices.Concat([]string{x.def.Everywhere}, x.beside)})
	}
	if x.check != checkAwaited && x.check != checkExamining {
		ln.recordCheck(x.report())
	}
}

func (x *instance) report() protocol.CheckReport {
	r := reportOfCheck(x.result)
	r.Instance = x.finding.state
	if x.finding.reason != "" {
		r.Reason = x.finding.reason
		r.Output = x.finding.output
	}
	if !x.failedAt.IsZero() && !x.local.SurelyElapsed(x.failedAt, failureReportTime) {
		r.Failure = x.failure
	}
	return r
}

// unitsExamined handles the states of the instance's unit, and of the units in x.beside.
func (x *instance) unitsExamined(own unitstate.Status, beside []unitstate.Status) {
	x.examination = 0
	x.examinedAt = x.local.Now
	found := x.explain(own, beside)
	// A restart for a failing check is no planned work.
	staysUnhealthy := x.finding.state == api.InstanceUnhealthy && found.state == api.InstanceRestarting
	if found.state != "" && !staysUnhealthy {
		x.finding = found
	}
	if found.state == api.InstanceUnhealthy {
		x.countFailure(api.FailureReport{OnlyCheck: true, Reason: "its check fails: " + x.result.Reason, Output: x.result.Output})
	}
	x.restartIfHung(own)
}

// explain says why the check fails. The check of a web server often passes through to the application behind it, so a
// restart of that application is an explanation too.
func (x *instance) explain(own unitstate.Status, beside []unitstate.Status) finding {
	found := x.judgeUnit(own, x.sincePassed())
	if found.state != api.InstanceUnhealthy {
		return found
	}
	for i, status := range beside {
		other := x.local.findInstance(func(other *instance) bool { return other.def.Everywhere == x.beside[i] })
		if other.judgeUnit(status, x.sincePassed()).state == api.InstanceRestarting {
			return finding{state: api.InstanceRestarting, reason: other.def.Name + " is being restarted"}
		}
	}
	return found
}

// judgeUnit says what the state of the unit means for a failing check that has last passed sincePassed ago. A unit that is
// merely stopped is about to be started, and startWhenDue decides whether that stop was a failure.
func (x *instance) judgeUnit(status unitstate.Status, sincePassed time.Duration) finding {
	isUpgrading := x.unit == unitUpgrading
	switch status.State {
	case unitstate.Unknown:
		return finding{}
	case unitstate.Active:
		isWarmingUp := status.SinceStart < min(sincePassed, warmupTime) || status.SinceChange < min(sincePassed, reloadTime)
		if isWarmingUp || isUpgrading {
			return finding{state: api.InstanceRestarting}
		}
		return finding{state: api.InstanceUnhealthy}
	case unitstate.Failed:
		return finding{state: api.InstanceDown, reason: status.Reason}
	case unitstate.Unusable:
		if !isUpgrading { // some packages mask their unit meanwhile
			return finding{state: api.InstanceDown, reason: status.Reason}
		}
	case unitstate.Changing, unitstate.Recovering, unitstate.Looping:
		if status.SinceChange >= plannedWorkLimit {
			return finding{state: api.InstanceDown, reason: status.Name + " is still " + status.Detail}
		}
	}
	return finding{state: api.InstanceRestarting, reason: status.Name + " is " + status.Detail}
}

// sincePassed returns how long ago a failing check has last passed, or step.Never if it has not passed in this daemon.
func (x *instance) sincePassed() time.Duration {
	if x.result.Passed.IsZero() {
		return step.Never
	}
	return x.local.Now.Longest(x.result.Passed)
}

// noteEnd records that the unit has ended without a plan, or has failed to start.
func (x *instance) noteEnd(reason string, output api.Output) {
	x.end = finding{state: api.InstanceDown, reason: reason, output: output}
	x.endedAt = x.local.Now
	x.countFailure(api.FailureReport{Reason: reason, Output: output})
}

// countFailure makes f the instance's newest failure, unless the previous one still lasts, or an operator may be working
// on the unit.
func (x *instance) countFailure(f api.FailureReport) {
	ln := x.local
	if !x.isKept() || !x.hasRecovered() {
		return
	}
	ln.instanceFailSeq++
	f.Number = ln.instanceFailSeq
	f.Resource = x.def.Name
	f.Action = api.Monitor
	x.failure = f
	x.failedAt = ln.Now
}

// hasRecovered reports whether the check has passed since the newest failure. The driver does not report each probe, so
// a check that has never noticed a crash counts as having passed only when it would otherwise have failed by now.
func (x *instance) hasRecovered() bool {
	if x.failedAt.IsZero() || x.result.Passed.After(x.failedAt) || x.recoveredAt.After(x.failedAt) {
		return true
	}
	return x.check == checkPassing && x.hasRun() && x.local.Now.Shortest(x.failedAt) >= timeToFail(x.def.HealthCheck)
}

// timeToFail returns the longest time for which a check keeps passing although none of its probes does.
func timeToFail(c config.HealthCheck) time.Duration {
	retries := time.Duration(c.Retry) * (c.RetryDelay + c.Timeout)
	return time.Duration(c.Fall) * (c.Interval + c.Timeout + retries)
}
