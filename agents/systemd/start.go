package systemd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"haven/agents"
	"haven/internal/diag"
	"haven/internal/phrase"
	"haven/internal/process"
)

// minUptime is how long a service must stay alive if it does not signal readiness: Type=simple,
// exec and idle.
const minUptime = 300 * time.Millisecond

// cleanupTimeout limits the cleanup after a timeout. The cleanup must end before package resources gives up on the
// agent.
const cleanupTimeout = 4 * time.Second

// Start installs the unit's drop-in, starts the unit and waits for the job and for its members. A successful
// Type=oneshot service without RemainAfterExit=yes is Unmonitored, unless it leaves members running.
func (a *Agent) Start(ctx context.Context, c *agents.Call) agents.Report {
	t := a.units.session()
	defer t.close()
	s, err := t.query(ctx, a.unit)
	if err != nil {
		return agents.Missing("start: %w", err)
	}
	if reason := a.unusableReason(s); reason != "" {
		return agents.Missing("%s", diag.Own(reason))
	}
	members, err := t.members(ctx, s, c)
	if err != nil {
		return agents.Missing("start: %w", err)
	}
	units := managedUnits(s, members)
	for _, u := range units {
		// Clear the start rate limit and the failed state, which keeps the unit loaded.
		t.resetFailed(ctx, u.ID)
	}
	if err := a.adopt(ctx, t, units, c.Log.With("unit", a.unit)); err != nil {
		return agents.Fail("start %s: %w", a.unit, err)
	}
	a.restoreStamp(ctx, t, c)
	return a.startAdopted(ctx, t, c, s, members)
}

// startAdopted starts a unit whose drop-ins are installed, and undoes a start that fails. before is its present state.
func (a *Agent) startAdopted(ctx context.Context, t *session, c *agents.Call, before state, members []member) agents.Report {
	watch := a.watchJobs(ctx, before, members, starting)
	defer watch.end()
	began := time.Now()
	undo := func(reason any) agents.Report {
		if errors.Is(context.Cause(ctx), agents.ErrCancelled) {
			return a.abortStart(ctx, t)
		}
		if ctx.Err() != nil && watch.hasExpired() {
			reason = diag.Sprintf("timed out after %s, because it was not making progress", formatDuration(time.Since(began)))
		}
		return a.undoStart(ctx, t, c, members, began, diag.Sprintf("start %s: %v", a.unit, reason))
	}
	s, result, err := a.launch(ctx, t, before.ID)
	exitedCleanly := s.isDown() && s.Active == "inactive" && result == "done"
	oneshotSucceeded := exitedCleanly && s.oneshot() && !s.ConditionFailed
	switch {
	case err != nil:
		return undo(err)
	case result == "canceled" && s.Job != 0:
		// A stop has replaced the start, as at a shutdown of the machine. The Stop that follows waits for that stop
		// job.
		return agents.Fail("start %s: %s", a.unit, diag.Own(a.notRunningReason(s, result)))
	case s.isDown() && s.ConditionFailed && len(members) == 0:
		return agents.Fail("start %s: %s", a.unit, diag.Own(a.notRunningReason(s, result))).Because(agents.NotExecuted)
	case !s.isUp() && !oneshotSucceeded:
		return undo(diag.Own(a.notRunningReason(s, result))).Because(failureOfJob(s, result))
	}

	started, err := a.awaitMembers(ctx, t, before, c)
	if err != nil {
		return undo(err)
	}
	if reason := a.deadMemberReason(ctx, c.Runner, started, began); reason.Cause != "" {
		return undo(reason).Because(failureOfMembers(started))
	}
	return a.startedReport(s, started)
}

// startedReport returns the report of a successful start.
func (a *Agent) startedReport(s state, members []member) agents.Report {
	if s.isUp() || anyMemberActive(members) {
		return agents.Report{Outcome: agents.Running}
	}
	return agents.Reportf(agents.Unmonitored, "%s completed and left nothing running "+
		"(Type=oneshot), so it is not monitored; set RemainAfterExit=yes in the unit to keep it active", a.unit)
}

// launch starts a unit and returns its state and the job's result. The unit may be down even
// if err is nil.
func (a *Agent) launch(ctx context.Context, t *session, unit string) (s state, result string, err error) {
	result, err = t.runJob(ctx, unit, bus.Start)
	if err != nil && !errors.Is(err, errResultLost) {
		return s, result, err
	}
	s, err = t.peekMain(ctx, unit)
	if err == nil && !s.isUp() {
		s, err = t.inspect(ctx, unit) // for the reason
	}
	if err == nil && s.isUp() && hasNoReadinessSignal(s) {
		s, err = a.awaitEarlyExit(ctx, t, s)
	}
	if err == nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return s, result, err
}

// notRunningReason explains why a unit is not running after its start.
func (a *Agent) notRunningReason(s state, result string) string {
	switch {
	case s.isDown() && s.ConditionFailed:
		return "a condition of the unit is not met, so systemd did not start it: see systemctl status " + phrase.Shell(a.unit)
	case result == "":
		return "its job has disappeared"
	case result == "done":
		return "it is " + s.describe() + " afterwards"
	}
	text := fmt.Sprintf("its job ended with %q", result)
	switch result {
	case "dependency":
		text += ": a dependency could not be started (systemctl list-dependencies " + phrase.Shell(a.unit) + ")"
	case "canceled":
		text += ": another job has replaced it"
	}
	return text
}

// adopt installs the shutdown ordering and activates the target that enforces it. The logger must name the unit.
func (a *Agent) adopt(ctx context.Context, t *session, units []state, log *slog.Logger) error {
	if err := a.installOrdering(ctx, t, units); err != nil {
		return err
	}
	if err := a.units.activateTarget(ctx, t); err != nil {
		log.Warn("a system shutdown may stop the unit before havend", "error", err)
	}
	return nil
}

// hasNoReadinessSignal reports whether "active" only means that the unit's process was started.
func hasNoReadinessSignal(s state) bool {
	switch s.Type {
	case "simple", "exec", "idle":
		return s.MainPID != 0
	}
	return false
}

// awaitEarlyExit waits briefly to see whether the main process exits at once.
func (a *Agent) awaitEarlyExit(ctx context.Context, t *session, s state) (state, error) {
	limited, cancel := context.WithTimeout(ctx, minUptime)
	defer cancel()
	if p, err := process.Read(s.MainPID); err == nil {
		if err := p.Wait(limited); err != nil {
			return s, nil // the main process is still alive
		}
	}
	if ctx.Err() != nil {
		return s, context.Cause(ctx)
	}
	// The main process has ended, and systemd will know in a moment.
	main := s.MainPID
	return t.pollUntil(ctx, t.inspect, s.ID, func(s state) bool { return s.MainPID != main || !s.isUp() })
}

// abortStart replaces the job of a cancelled start by a stop, so that the start cannot complete later. It kills
// nothing: the unit has done nothing wrong, and gets its stop timeout in the Stop that follows.
func (a *Agent) abortStart(ctx context.Context, t *session) agents.Report {
	cause := context.Cause(ctx)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	stop := t.stopMethod(ctx)
	err := t.retry(ctx, func(ctx context.Context, b bus) error {
		_, err := stop(b, ctx, a.unit, make(chan string, 1))
		return err
	})
	if err != nil && !isErrorNamed(err, "NoSuchUnit") {
		return agents.Reportf(agents.Unfinished, "start %s: %v; it could not be stopped: %v", a.unit, cause, err)
	}
	return agents.Fail("start %s: %v", a.unit, cause)
}

// undoStart undoes a start that failed or timed out. A unit that is still stopping afterwards is left to the Stop that
// follows a failed start. To call that Unfinished would block the group, or fence the node, before the unit's stop timeout.
func (a *Agent) undoStart(
	ctx context.Context, t *session, c *agents.Call, members []member, began time.Time, reason diag.Message,
) agents.Report {
	grace := 10 * time.Second
	if ctx.Err() != nil {
		grace = cleanupTimeout / 3
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), grace+cleanupTimeout/2)
	defer cancel()
	unfinished := func(format string, args ...any) agents.Report {
		detail := diag.Sprintf(format, args...)
		detail.Output = diag.Combine(detail.Output, reason.Output)
		return agents.Reportf(agents.Unfinished, "%s; %s", diag.Own(reason.Cause), detail)
	}

	s, err := t.inspect(ctx, a.unit)
	if err != nil {
		return unfinished("it could not be stopped: %v", err)
	}
	if len(members) == 0 || !s.isUp() { // otherwise the reason is about a member
		failure := a.describeFailure(ctx, c.Runner, reason.Cause, s, began)
		reason = diag.Message{Cause: failure.Cause, Output: diag.Combine(reason.Output, failure.Output)}
	}

	graceful, endGrace := context.WithTimeout(ctx, grace)
	defer endGrace()
	switch {
	case len(members) > 0:
		r := a.stopAll(ctx, graceful, c, s, members)
		if r.Outcome != agents.Stopped && r.Outcome != agents.Unfinished {
			return unfinished("%s", r.Message())
		}
	case !s.isDown():
		s, _, _, err = a.stopOrKill(ctx, graceful, t, s.ID)
		if err != nil {
			return unfinished("it could not be stopped: %v", err)
		}
		if !s.isDown() && s.Active != "deactivating" {
			return unfinished("it also failed to stop: it is still %s", diag.Own(s.describe()))
		}
	}
	return agents.Fail("%s", reason)
}
