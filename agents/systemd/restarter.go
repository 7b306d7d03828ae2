package systemd

import (
	"context"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"haven/internal/diag"
	"haven/internal/process"
)

// Active returns nil if a unit of any type is active with its members, and otherwise an error that describes
// its state. A starting unit is not active. ".service" is added to a name without a type.
func (u *Units) Active(ctx context.Context, name string) error {
	if err := u.checkRunning(); err != nil {
		return err
	}
	if ext := filepath.Ext(name); !slices.Contains(resourceTypes, ext) && !slices.Contains(otherTypes, ext) {
		name += ".service"
	}
	a := &Agent{units: u, unit: name}
	t := u.session()
	defer t.close()
	s, err := t.query(ctx, a.unit)
	if err != nil {
		return err
	}
	if s.isUp() {
		return a.checkMembers(ctx, t, s)
	}
	if reason := a.unusableReason(s); reason != "" {
		return diag.New(reason)
	}
	if s.Active == "failed" {
		if detailed, err := t.inspect(ctx, a.unit); err == nil && detailed.Active == "failed" {
			return diag.Errorf("%s", a.describeFailure(ctx, nil, a.unit+" is "+detailed.describe(), detailed, time.Time{}))
		}
	}
	return diag.Errorf("%s is %s", a.unit, diag.Own(s.describe()))
}

// Timing of KeepRunning.
const (
	minBackoff          = time.Second     // before a unit is started again; doubled each time
	maxBackoff          = 4 * time.Second // the clients may be waiting for this unit on all nodes
	stableUptime        = time.Minute     // uptime that resets the backoff
	stoppedPollInterval = time.Second
	runningPollInterval = 5 * time.Second
)

// KeepRunning keeps a unit running until the context ends, and never stops it. The first start is immediate; restarts
// back off from minBackoff to maxBackoff. KeepRunning yields to systemd's own actions, such as Restart=, to a package
// manager that has stopped the unit, and to a shutdown, at which the unit stops after havend.
//
// runner runs journalctl to get the unit's last log lines. failed is called when the unit has ended without a plan, or has
// failed to start.
func (u *Units) KeepRunning(ctx context.Context, name string, runner process.Runner, failed func(diag.Message), log *slog.Logger) {
	found, _, err := u.Unit(name)
	if err != nil {
		log.Error("cannot keep a unit running", "unit", name, "reason", err)
		return
	}
	agent := found.(*Agent)
	rs := restarter{Agent: agent, runner: runner, failed: failed, log: log.With("unit", agent.unit)}
	rs.keptRunning = true
	for ctx.Err() == nil {
		delay := rs.check(ctx)
		_ = process.Pause(ctx, delay) // the loop condition handles the end of the context
	}
}

// RestartUnlessNew restarts a unit that is active, unless it has been started within the last d. It returns when the
// restart is queued, so the unit's own timeouts apply.
func (u *Units) RestartUnlessNew(ctx context.Context, name string, d time.Duration, log *slog.Logger) {
	found, _, err := u.Unit(name)
	if err != nil {
		return // KeepRunning has reported the cause
	}
	unit := found.(*Agent).unit
	t := u.session()
	defer t.close()
	s, err := t.query(ctx, unit)
	if err != nil || !s.isUp() || isWithin(s.Started, d) {
		return
	}
	log.Warn("a unit is active, but its check fails: restarting it once", "unit", unit)
	if err := t.retry(ctx, func(ctx context.Context, b bus) error { return b.Restart(ctx, unit) }); err != nil {
		log.Warn("cannot restart a unit", "unit", unit, "reason", err)
	}
}

// restarter keeps one unit running.
type restarter struct {
	*Agent
	runner process.Runner
	failed func(diag.Message)
	log    *slog.Logger

	ordered    bool          // the shutdown ordering is installed
	hasRun     bool          // the unit has been seen running since its last failure, and since Haven has last started it
	lastReason string        // the last logged reason why the unit cannot start
	backoff    time.Duration // before the next start; 0: the unit has neither run nor been started yet
	upSince    time.Time     // first seen running; zero: not running
	nextStart  time.Time     // next start; zero: not scheduled
}

// check starts the unit if that is due, and returns the time until the next check.
func (rs *restarter) check(ctx context.Context) time.Duration {
	t := rs.units.session()
	defer t.close()
	s, err := t.inspect(ctx, rs.unit)
	if err != nil {
		return stoppedPollInterval
	}
	if reason := rs.unusableReason(s); reason != "" && !s.isUp() {
		if reason != rs.lastReason {
			rs.log.Error("cannot keep a unit running", "reason", reason)
		}
		rs.lastReason = reason
		return stoppedPollInterval
	}
	rs.lastReason = ""

	members, err := t.members(ctx, s, nil)
	if err != nil {
		return stoppedPollInterval
	}
	if m, found := findDeadMember(members); found && s.isUp() {
		// Treat the unit as stopped: starting it again also starts its members.
		s.Active = m.Active
		s.Sub = m.ID + " is " + m.describe()
	}
	if !rs.ordered {
		rs.ordered = true
		if err := rs.adopt(ctx, t, managedUnits(s, members), rs.log); err != nil {
			rs.log.Warn("a system shutdown may stop a unit before havend", "error", err)
		}
	}

	rs.noteEnd(ctx, s)
	return rs.act(ctx, t, s)
}

// noteEnd reports a crash at once, because the unit's own Restart= may soon cover it up.
func (rs *restarter) noteEnd(ctx context.Context, s state) {
	hasCrashed := s.Active == "failed" && !s.hasFailedInItsStop()
	isBetweenRuns := hasCrashed || s.awaitsAutoRestart() && s.Result != "success"
	switch {
	case rs.units.history.countShortRuns(s) >= maxShortRuns:
		rs.failed(rs.describeFailure(ctx, rs.runner, rs.unit+" keeps exiting right after its start", s, time.Time{}))
	case rs.hasRun && isBetweenRuns && !s.hasOutlivedLimit():
		rs.hasRun = false
		rs.failed(rs.describeFailure(ctx, rs.runner, rs.unit+" has failed", s, time.Time{}))
	}
}

// act is the part of check that depends on whether the unit is up, down or in between.
func (rs *restarter) act(ctx context.Context, t *session, s state) time.Duration {
	now := time.Now()
	switch {
	case s.isUp():
		rs.hasRun = true
		rs.units.history.endUpgrade(rs.unit)
		if rs.upSince.IsZero() {
			rs.upSince = now
		}
		if rs.backoff == 0 || now.Sub(rs.upSince) >= stableUptime {
			rs.backoff = minBackoff
		}
		rs.nextStart = time.Time{}
		t.close() // free the connection while waiting
		limited, cancel := context.WithTimeout(ctx, runningPollInterval)
		defer cancel()
		_ = rs.Wait(limited, nil)
		return 0
	case !s.isDown(): // systemd is starting or stopping the unit
		rs.upSince = time.Time{}
		rs.nextStart = time.Time{}
		return stoppedPollInterval
	case rs.nextStart.IsZero():
		rs.upSince = time.Time{}
		rs.nextStart = now.Add(rs.backoff)
	}

	if wait := rs.nextStart.Sub(now); wait > 0 {
		return min(wait, stoppedPollInterval)
	}
	if t.isShuttingDown(ctx) || rs.awaitsUpgrade(s) {
		return stoppedPollInterval
	}
	rs.start(ctx, t, s)
	return 0
}

// awaitsUpgrade reports whether a package manager has stopped the unit, and still has time to start it.
func (rs *restarter) awaitsUpgrade(s state) bool {
	return rs.hasRun && s.isStoppedWithoutCrash() && rs.units.awaitsPackageManager(rs.unit, stallTimeout)
}

// start starts the stopped unit. Only the unit's own timeout applies.
func (rs *restarter) start(ctx context.Context, t *session, s state) {
	was := rs.describeFailure(ctx, rs.runner, s.describe(), s, time.Time{})
	rs.log.Info("a unit is not active: starting it", "was", was.String())
	if rs.hasRun && !s.hasOutlivedLimit() && !rs.units.history.isInUpgrade(rs.unit) {
		rs.failed(diag.Message{Cause: rs.unit + " has stopped unexpectedly", Output: was.Output})
	}
	rs.backoff = min(max(2*rs.backoff, minBackoff), maxBackoff)
	rs.nextStart = time.Time{}
	rs.hasRun = false
	rs.units.history.endUpgrade(rs.unit)
	// The unit may have failed too often for systemd to start it.
	t.resetFailed(ctx, s.ID)
	began := time.Now()
	s, result, err := rs.launch(ctx, t, s.ID)
	switch {
	case ctx.Err() != nil: // cancelled: nothing to log
	case err != nil:
		rs.log.Warn("a unit failed to start: retrying", "after", rs.backoff, "reason", err)
		rs.failed(diag.Sprintf("start %s: %v", rs.unit, err))
	case !s.isUp():
		reason := rs.describeFailure(ctx, rs.runner, rs.notRunningReason(s, result), s, began)
		rs.log.Warn("a unit failed to start: retrying", "after", rs.backoff, "reason", reason.String())
		rs.failed(diag.Sprintf("start %s: %s", rs.unit, reason))
	default:
		rs.hasRun = true
		rs.log.Info("a unit has become active")
	}
}
