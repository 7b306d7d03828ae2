package systemd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"haven/agents"
	"haven/internal/process"
)

// Active returns nil if a unit of any type is active with its members, and otherwise an error that describes
// its state. A starting unit is not active. ".service" is added to a name without a type.
func (u *Units) Active(ctx context.Context, name string) error {
	if err := u.checkRunning(); err != nil {
		return err
	}
	if ext := filepath.Ext(name); !slices.Contains(types, ext) && !slices.Contains(otherTypes, ext) {
		name += ".service"
	}
	a := &Agent{units: u, unit: name}
	t := u.session()
	defer t.close()
	s, err := t.query(ctx, a.unit)
	if err != nil {
		return err
	}
	if s.up() {
		return a.trouble(ctx, t, s)
	}
	if why := a.unusable(s); why != "" {
		return errors.New(why)
	}
	if s.Active == "failed" {
		if whole, err := t.inspect(ctx, a.unit); err == nil && whole.Active == "failed" {
			return fmt.Errorf("%s is %s%s", a.unit, whole.describe(), a.failureDetail(ctx, nil, whole, time.Time{}))
		}
	}
	return fmt.Errorf("%s is %s", a.unit, s.describe())
}

// Timing of KeepRunning.
const (
	firstPause   = time.Second // before a unit is started again; doubled each time
	longestPause = time.Minute
	stableUptime = time.Minute // uptime that resets the backoff
	checkStopped = time.Second
	checkRunning = 5 * time.Second
)

// KeepRunning keeps a unit running until the context ends, and never stops it. The first start is
// immediate; restarts back off from 1 s to 1 min. It yields to systemd's own actions, such
// as Restart=, and to a shutdown, at which the unit stops after havend.
//
// runner runs journalctl to get the unit's last log lines.
func (u *Units) KeepRunning(ctx context.Context, name string, runner process.Runner, log *slog.Logger) {
	log = log.With("unit", name)
	found, _, err := u.Unit(name)
	if err != nil {
		log.Error("this unit cannot be kept running", "reason", err)
		return
	}
	rs := restarter{Agent: found.(*Agent), runner: runner, log: log}
	rs.keptRunning = true
	for ctx.Err() == nil {
		delay := rs.check(ctx)
		_ = process.Pause(ctx, delay) // the loop condition handles the end of the context
	}
}

// restarter keeps one unit running.
type restarter struct {
	*Agent
	runner process.Runner
	log    *slog.Logger

	ordered bool          // the shutdown ordering is installed
	lack    string        // the last logged reason why it cannot start
	pause   time.Duration // before the next start; 0: it has neither run nor been started yet
	up      time.Time     // first seen running; zero: not running
	due     time.Time     // next start; zero: not scheduled
}

// check starts the unit if that is due, and returns the time until the next check.
func (rs *restarter) check(ctx context.Context) time.Duration {
	t := rs.units.session()
	defer t.close()
	s, err := t.inspect(ctx, rs.unit)
	if err != nil {
		return checkStopped
	}
	if why := rs.unusable(s); why != "" && !s.up() {
		if why != rs.lack {
			rs.log.Error("this unit cannot be kept running", "reason", why)
		}
		rs.lack = why
		return checkStopped
	}
	rs.lack = ""

	members, err := t.members(ctx, s, nil)
	if err != nil {
		return checkStopped
	}
	if m, found := dead(members); found && s.up() {
		// Treat the unit as stopped: starting it again also starts its members.
		s.Active = "inactive"
		s.Sub = m.ID + " is " + m.describe()
	}
	if !rs.ordered {
		rs.ordered = true
		if err := rs.adopt(ctx, t, managed(s, members), &agents.Call{Log: rs.log}); err != nil {
			rs.log.Warn("a shutdown of this machine may stop the unit before havend", "error", err)
		}
	}

	now := time.Now()
	switch {
	case s.up():
		if rs.up.IsZero() {
			rs.up = now
		}
		if rs.pause == 0 || now.Sub(rs.up) >= stableUptime {
			rs.pause = firstPause
		}
		rs.due = time.Time{}
		t.close() // free the connection while waiting
		limited, cancel := context.WithTimeout(ctx, checkRunning)
		defer cancel()
		_ = rs.Wait(limited, nil)
		return 0
	case !s.down(): // systemd is starting or stopping it
		rs.up = time.Time{}
		rs.due = time.Time{}
		return checkStopped
	case rs.due.IsZero():
		rs.up = time.Time{}
		rs.due = now.Add(rs.pause)
	}

	if wait := rs.due.Sub(now); wait > 0 {
		return min(wait, checkStopped)
	}
	if t.shutdown(ctx) {
		return checkStopped
	}
	rs.start(ctx, t, s)
	return 0
}

// start starts the stopped unit. Only the unit's own timeout applies.
func (rs *restarter) start(ctx context.Context, t *session, s state) {
	rs.log.Info("this unit is not active: starting it", "was", s.describe()+rs.failureDetail(ctx, rs.runner, s, time.Time{}))
	rs.pause = min(max(2*rs.pause, firstPause), longestPause)
	rs.due = time.Time{}
	// It may have failed too often for systemd to start it.
	t.resetFailed(ctx, s.ID)
	began := time.Now()
	s, result, err := rs.launch(ctx, t, s.ID)
	switch {
	case ctx.Err() != nil: // cancelled: nothing to log
	case err != nil:
		rs.log.Warn("this unit does not start: retrying", "after", rs.pause, "reason", err)
	case !s.up():
		reason := rs.whyNotRunning(s, result) + rs.failureDetail(ctx, rs.runner, s, began)
		rs.log.Warn("this unit does not start: retrying", "after", rs.pause, "reason", reason)
	default:
		rs.log.Info("this unit is active")
	}
}
