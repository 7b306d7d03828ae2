package systemd

import (
	"context"
	"fmt"
	"slices"
	"time"

	"haven/agents"
	"haven/internal/diag"
	"haven/internal/process"
)

// Monitor reports the state of the unit and its members. It waits for a unit that is starting or stopping, except for
// a slow restart by hand, which the status has to show. If the resource is believed to be stopped, such a unit is
// Running at once.
func (a *Agent) Monitor(ctx context.Context, c *agents.Call) agents.Report {
	t := a.units.session()
	defer t.close()
	began := time.Now()
	s, err := t.pollUntil(ctx, t.queryUnlessEnded, a.unit, func(s state) bool {
		return s.isSettled() || c.Purpose.IsIdle() || s.hasEndedAsPlanned() || isRestartByHand(c, s) && time.Since(began) >= quickRestart
	})
	if err == nil && !c.Purpose.IsIdle() {
		if report, isFinal := a.followPlan(ctx, t, c, &s); isFinal {
			return report
		}
	}
	switch {
	case err == nil && !s.isSettled() && c.Purpose.IsIdle():
		return agents.Reportf(agents.Running, "%s is %s", a.unit, s.describe())
	case err == nil && !s.isSettled():
		return agents.Reportf(agents.Soft, "%s is %s", a.unit, s.describe())
	case err != nil && s.Active != "":
		return agents.Reportf(unsettledOutcome(c, s), "%s is %s: %w", a.unit, s.describe(), err)
	case err != nil:
		return unanswered(err)
	}
	return a.monitorWithMembers(ctx, t, c, s)
}

// monitorWithMembers completes the monitor of a unit that is up or down.
func (a *Agent) monitorWithMembers(ctx context.Context, t *session, c *agents.Call, s state) agents.Report {
	members, err := t.members(ctx, s, c)
	if err != nil {
		return unanswered(err)
	}
	if !c.Purpose.IsIdle() {
		if report, isFinal := a.followPlanOfMembers(ctx, t, c, members); isFinal {
			return report
		}
	}
	if i := slices.IndexFunc(members, member.isUnsettled); i >= 0 && c.Purpose.IsIdle() {
		return agents.Reportf(agents.Running, "%s: its member %s is %s", a.unit, diag.Own(members[i].ID), members[i].describe())
	}
	if err := t.settle(ctx, members); err != nil {
		unsettled := slices.IndexFunc(members, member.isUnsettled)
		return agents.Reportf(unsettledOutcome(c, members[unsettled].state), "%s: %w", a.unit, err)
	}

	if report, isFinal := a.followUpgrade(ctx, t, c, s, members); isFinal {
		return report
	}
	if s.isUp() || anyMemberActive(members) {
		return a.monitorRunning(ctx, t, c, s, members)
	}
	return a.monitorDown(ctx, t, c, s, members)
}

// unanswered returns the report of a monitor to which systemd has not answered. That is neither a reason to stop a
// resource, nor a proof that the resource is stopped.
func unanswered(err error) agents.Report {
	return agents.Reportf(agents.Unanswered, "%w", err)
}

// monitorDown checks a resource none of whose units is active.
func (a *Agent) monitorDown(ctx context.Context, t *session, c *agents.Call, s state, members []member) agents.Report {
	if s.Active == "failed" {
		var err error
		s, err = t.inspect(ctx, a.unit)
		if err != nil {
			return unanswered(err)
		}
	}
	for _, m := range append([]member{{s, roleRequired}}, members...) {
		if report, found := a.units.findRemains(ctx, t, c, m.state); found {
			return report
		}
	}

	if s.Active == "failed" {
		return agents.Reportf(agents.Stopped, "%s", a.describeFailure(ctx, c.Runner, a.unit+" has failed", s, time.Time{})).Because(s.failure())
	}
	if reason := a.unusableReason(s); reason != "" {
		return agents.Reportf(agents.Stopped, "%s", diag.Own(reason))
	}
	return agents.Report{Outcome: agents.Stopped}
}

// findRemains returns the report of a monitor if something of a failed unit may remain. After a cleanup, only the unit's
// processes count. s must come from inspect.
func (u *Units) findRemains(ctx context.Context, t *session, c *agents.Call, s state) (report agents.Report, found bool) {
	if c.Cleaned && s.mayRemainOutside() && !u.hasAbandonedProcesses(s) {
		t.resetFailed(ctx, s.ID) // after an error, the next monitor finds the failed stop again
		return agents.Report{}, false
	}
	reason := u.whatRemains(s)
	switch {
	case reason == "":
		return agents.Report{}, false
	case c.Purpose.IsIdle(), c.Purpose == agents.Probe && s.mayRemainOutside():
		return agents.Reportf(agents.Running, "%s", diag.Own(reason)), true
	}
	return agents.Fail("%s", diag.Own(reason)), true
}

// quickRestart is how long a monitor waits for the end of a restart by hand before it reports that restart.
const quickRestart = time.Second

// isRestartByHand reports whether an administrator or an upgrade is restarting a unit that is neither up nor down. That is
// not a failure within restartLimit, and a recovery would only interrupt the restart.
func isRestartByHand(c *agents.Call, s state) bool {
	return c.Purpose == agents.CheckHealth && s.Job != 0 && s.changedWithin(restartLimit(c))
}

// restartLimit returns how long a restart by hand may take: the start timeout. If the unit's own timeouts apply, it may
// have none, so stallTimeout is the limit.
func restartLimit(c *agents.Call) time.Duration {
	if c.Resource.OwnStartTimeout {
		return stallTimeout
	}
	return c.Resource.StartTimeout
}

// unsettledOutcome returns the outcome of a monitor that has timed out while a unit was starting or stopping.
func unsettledOutcome(c *agents.Call, s state) agents.Outcome {
	if isRestartByHand(c, s) {
		return agents.Soft
	}
	return agents.Failed
}

// monitorRunning checks a resource that is at least partly active. A resource that is expected to be stopped is
// reported as Running whatever its health, so that this node stops the resource before another node starts it.
func (a *Agent) monitorRunning(ctx context.Context, t *session, c *agents.Call, s state, members []member) agents.Report {
	if c.Purpose == agents.Probe {
		return agents.Report{Outcome: agents.Running}
	}
	if reason := a.deadMemberReason(ctx, c.Runner, members, time.Time{}); reason.Cause != "" && !c.Purpose.IsIdle() {
		return agents.Fail("%s: %s", a.unit, reason).Because(failureOfMembers(members))
	}
	if !s.isUp() && !c.Purpose.IsIdle() {
		detailed, err := t.inspect(ctx, a.unit)
		if err != nil {
			return unanswered(err)
		}
		if !detailed.oneshot() || detailed.Active == "failed" {
			what := fmt.Sprintf("%s is %s, and some of its members are still running", a.unit, s.describe())
			return agents.Fail("%s", a.describeFailure(ctx, c.Runner, what, detailed, time.Time{}))
		}
	}

	// A unit that was started by hand or at boot has no drop-in yet, and that of a unit which has run through an upgrade
	// may be outdated. A new drop-in takes a daemon-reload, which restarts nothing.
	units := managedUnits(s, members)
	if slices.ContainsFunc(units, a.needsDropIn) {
		if err := a.adopt(ctx, t, units, c.Log.With("unit", a.unit)); err != nil {
			c.Log.Warn("cannot set the shutdown order of a running unit; it may be stopped before havend", "unit", a.unit, "error", err)
		}
	}
	a.completeJobLog(ctx, t, c)
	return agents.Report{Outcome: agents.Running}
}

// Wait returns when the main process of the unit has ended, or that of a member that must run.
func (a *Agent) Wait(ctx context.Context, _ *agents.Call) error {
	t := a.units.session()
	s, members, err := t.queryWithMembers(ctx, a.unit, nil)
	t.close()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	first := make(chan error, len(members)+1)
	for _, m := range members {
		if m.role == roleRequired && (m.isUp() && m.MainPID != 0 || m.isUnsettled()) {
			go func() { first <- a.agentOf(m).wait(ctx) }()
		}
	}
	if !s.isDown() || !anyMemberActive(members) { // a one-shot unit leaves the work to its members
		go func() { first <- a.wait(ctx) }()
	}
	select {
	case err := <-first:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// wait returns when the main process has exited and the unit is no longer active. For a unit
// without a main process it blocks until the context ends.
func (a *Agent) wait(ctx context.Context) error {
	for {
		// A unit that is restarting, or waiting for a package manager, has no main process yet.
		s, err := a.poll(ctx, func(s state) bool { return s.isUp() || s.isDown() && !a.units.history.isInUpgrade(a.unit) })
		if err != nil || s.isDown() {
			return err
		}
		if s.MainPID == 0 {
			<-ctx.Done()
			return context.Cause(ctx)
		}
		if p, err := process.Read(s.MainPID); err == nil {
			if err := p.Wait(ctx); err != nil {
				return err
			}
		}
		// systemd notices the exit a moment later, and may have a new main process.
		main := s.MainPID
		s, err = a.poll(ctx, func(s state) bool { return s.MainPID != main || !s.isUp() })
		if err != nil || !s.isUp() {
			return err
		}
	}
}

// poll waits for the wanted state in a session of its own.
func (a *Agent) poll(ctx context.Context, wanted func(state) bool) (state, error) {
	t := a.units.session()
	defer t.close()
	return t.pollUntil(ctx, t.peekMain, a.unit, wanted)
}

var _ agents.ProcessOwner = (*Agent)(nil)

// PIDs returns the processes in the unit's control group.
func (a *Agent) PIDs(ctx context.Context, _ *agents.Call) []int {
	t := a.units.session()
	defer t.close()
	s, err := t.inspect(ctx, a.unit)
	if err != nil {
		return nil
	}
	return a.units.processes(s)
}
