package systemd

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"haven/cluster/unitstate"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/process"
)

// KeptUnit is this node's unit of a service that runs on all nodes, while the core keeps it running. It reports the unit's
// state and carries out starts, but decides nothing. Only Restart may be called concurrently with another method.
type KeptUnit struct {
	units   *Units
	name    string
	journal process.Runner
	log     *slog.Logger

	ordered    bool         // the shutdown ordering is installed
	lastReason string       // the last logged reason why the unit cannot be kept running
	end        diag.Message // what the unit has shown when it was last found ended
	endedIn    state        // its state then
}

// Kept returns the KeptUnit with a name. journal runs journalctl to get the unit's last log lines.
func (u *Units) Kept(name string, journal process.Runner, log *slog.Logger) *KeptUnit {
	return &KeptUnit{units: u, name: name, journal: journal, log: log.With("unit", config.UnitWithSuffix(name))}
}

// keptAgent returns the agent for a KeptUnit.
func (u *Units) keptAgent(name string) (*Agent, error) {
	unit, err := unitName(name)
	if err != nil {
		return nil, err
	}
	return &Agent{units: u, unit: unit, keptRunning: true}, u.checkRunning()
}

// Watch returns the unit's status after a time, or with untilEnd as soon as the unit ceases to be active. It returns early
// if the context ends.
func (x *KeptUnit) Watch(ctx context.Context, after time.Duration, untilEnd bool) unitstate.Status {
	a, err := x.units.keptAgent(x.name)
	waiting, cancel := context.WithTimeout(ctx, after)
	defer cancel()
	if untilEnd && err == nil {
		_ = a.Wait(waiting, nil) // the query below shows why the wait has ended
	} else {
		<-waiting.Done()
	}

	if err != nil {
		x.logObstacle(err.Error())
		return unitstate.Status{}
	}
	t := x.units.session()
	defer t.close()
	status := x.inspect(ctx, a, t)
	if status.State.IsDown() {
		status.Installing = a.isBeingUpgraded(status.Name)
		status.ShuttingDown = t.isShuttingDown(ctx)
	}
	return status
}

// logObstacle logs why the unit cannot be started, unless the reason is empty or has been logged last.
func (x *KeptUnit) logObstacle(reason string) {
	if reason != "" && reason != x.lastReason {
		x.log.Error("cannot keep a unit running", "reason", reason)
	}
	x.lastReason = reason
}

// inspect returns the status of the unit with its members. The first success installs the unit's order at a shutdown.
func (x *KeptUnit) inspect(ctx context.Context, a *Agent, t *session) unitstate.Status {
	s, err := t.inspect(ctx, a.unit)
	if err != nil {
		return unitstate.Status{}
	}
	if status := a.statusOf(ctx, s); status.State == unitstate.Unusable {
		x.logObstacle(status.Reason)
		return status
	}
	x.logObstacle("")

	members, err := t.members(ctx, s, nil)
	if err != nil {
		return unitstate.Status{}
	}
	if m, found := findDeadMember(members); found && s.isUp() {
		// Treat the unit as stopped: starting it again also starts its members.
		s.Active = m.Active
		s.Sub = m.ID + " is " + m.describe()
	}
	if !x.ordered {
		x.ordered = true
		if err := a.adopt(ctx, t, managedUnits(s, members), x.log); err != nil {
			x.log.Warn("a system shutdown may stop a unit before havend", "error", err)
		}
	}

	status := a.statusOf(ctx, s)
	if x.units.history.countShortRuns(s) >= maxShortRuns {
		status.State = unitstate.Looping
		status.Reason = a.describeFailure(ctx, nil, a.unit+" keeps exiting right after its start", s, time.Time{}).Cause
	}
	if status.State != unitstate.Active && status.State != unitstate.Changing {
		status.Output = x.describeEnd(ctx, a, s).Output
	}
	return status
}

// describeEnd describes a unit that has ended. It reads the journal only once for each end.
func (x *KeptUnit) describeEnd(ctx context.Context, a *Agent, s state) diag.Message {
	if s.Changed != x.endedIn.Changed || s.describe() != x.endedIn.describe() {
		x.end = a.describeFailure(ctx, x.journal, s.describe(), s, time.Time{})
		x.endedIn = s
	}
	return x.end
}

// statusOf translates the state of a unit, which must come from inspect unless the unit is up or inactive.
func (a *Agent) statusOf(ctx context.Context, s state) unitstate.Status {
	status := unitstate.Status{Name: a.unit, Detail: s.describe(), SinceStart: timeSince(s.Started), SinceChange: timeSince(s.Changed)}
	hasEndedBadly := s.Active == "failed" && !s.hasFailedInItsStop() || s.awaitsAutoRestart() && s.Result != "success"
	hasCrashed := hasEndedBadly && !s.hasOutlivedLimit()
	if hasCrashed {
		status.Reason = a.describeFailure(ctx, nil, a.unit+" has failed", s, time.Time{}).Cause
	}
	switch unusable := a.unusableReason(s); {
	case s.isUp():
		status.State = unitstate.Active
	case unusable != "":
		status.State = unitstate.Unusable
		status.Reason = unusable
	case hasCrashed && s.isDown():
		status.State = unitstate.Failed
	case hasCrashed:
		status.State = unitstate.Recovering
	case !s.isDown():
		status.State = unitstate.Changing
	case s.hasOutlivedLimit():
		status.State = unitstate.Expired
	default:
		status.State = unitstate.Stopped
	}
	return status
}

// Start starts the unit, after a Watch that has found it down. ok means that the unit is active. Only the unit's own timeout
// applies.
func (x *KeptUnit) Start(ctx context.Context) (failure diag.Message, ok bool) {
	x.log.Info("a unit is not active: starting it", "was", x.end.String())
	failure, ok = x.launch(ctx)
	switch {
	case ctx.Err() != nil: // the start goes on without Haven
	case ok:
		x.log.Info("a unit has become active")
	default:
		x.log.Warn("a unit failed to start: retrying", "reason", failure.String())
	}
	return failure, ok
}

func (x *KeptUnit) launch(ctx context.Context) (failure diag.Message, ok bool) {
	a, err := x.units.keptAgent(x.name)
	if err != nil {
		return diag.Sprintf("start %s: %v", x.name, err), false
	}
	t := x.units.session()
	defer t.close()
	id := cmp.Or(x.endedIn.ID, a.unit) // the name may be an alias
	// The unit may have failed too often for systemd to start it.
	t.resetFailed(ctx, id)
	began := time.Now()
	s, result, err := a.launch(ctx, t, id)
	switch {
	case err != nil:
		return diag.Sprintf("start %s: %v", a.unit, err), false
	case !s.isUp():
		return diag.Sprintf("start %s: %s", a.unit, a.describeFailure(ctx, x.journal, a.notRunningReason(s, result), s, began)), false
	}
	return diag.Message{}, true
}

// Restart restarts a unit whose check fails. It returns when the restart is queued, so the unit's own timeouts apply.
func (x *KeptUnit) Restart(ctx context.Context) {
	x.log.Warn("a unit is active, but its check fails: restarting it once")
	a, err := x.units.keptAgent(x.name)
	if err == nil {
		t := x.units.session()
		defer t.close()
		err = t.retry(ctx, func(ctx context.Context, b bus) error { return b.Restart(ctx, a.unit) })
	}
	if err != nil {
		x.log.Warn("cannot restart a unit", "reason", err)
	}
}

// Examine returns the status of a unit without its members and its journal, which makes it quick. The state is
// unitstate.Unknown if systemd has not answered when the context ends.
func (u *Units) Examine(ctx context.Context, name string) unitstate.Status {
	a, err := u.keptAgent(name)
	if err != nil {
		return unitstate.Status{}
	}
	t := u.session()
	defer t.close()
	s, err := t.queryUnlessEnded(ctx, a.unit)
	if err != nil {
		return unitstate.Status{}
	}
	return a.statusOf(ctx, s)
}
