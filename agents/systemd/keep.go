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
	"haven/process"
)

// Active returns nil if a unit of any type is active, and otherwise an error that describes
// its state. A starting unit is not active. ".service" is added to a name without a type.
func (u *Units) Active(ctx context.Context, name string) error {
	if err := u.here(); err != nil {
		return err
	}
	if ext := filepath.Ext(name); !slices.Contains(types, ext) && !slices.Contains(others, ext) {
		name += ".service"
	}
	a := &Agent{units: u, unit: name}
	t := u.session()
	defer t.close()
	s, err := t.query(ctx, a.unit)
	if err != nil || s.up() {
		return err
	}
	if why := a.unusable(s); why != "" {
		return errors.New(why)
	}
	if s.Active == "failed" {
		if whole, err := t.inspect(ctx, a.unit); err == nil && whole.Active == "failed" {
			return fmt.Errorf("%s is %s%s", a.unit, whole.describe(), a.why(ctx, nil, whole, time.Time{}))
		}
	}
	return fmt.Errorf("%s is %s", a.unit, s.describe())
}

// Timing of Keep.
const (
	firstPause   = time.Second // before a unit is started again; doubled each time
	longestPause = time.Minute
	steady       = time.Minute // uptime that resets the backoff
	checkStopped = time.Second
	checkRunning = 5 * time.Second
)

// Keep keeps a unit running until the context ends, and never stops it. The first start is
// immediate; restarts back off from 1 s to 1 min. It yields to systemd's own actions, such
// as Restart=, and to a shutdown, at which the unit stops after havend.
//
// runner runs journalctl to get the unit's last log lines.
func (u *Units) Keep(ctx context.Context, name string, runner process.Runner, log *slog.Logger) {
	log = log.With("unit", name)
	found, _, err := u.Unit(name)
	if err != nil {
		log.Error("this unit cannot be kept running", "reason", err)
		return
	}
	k := keeper{Agent: found.(*Agent), runner: runner, log: log}
	k.kept = true
	for ctx.Err() == nil {
		// The loop condition handles the end of the context.
		_ = process.Pause(ctx, k.check(ctx))
	}
}

// keeper keeps one unit running.
type keeper struct {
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
func (k *keeper) check(ctx context.Context) time.Duration {
	t := k.units.session()
	defer t.close()
	s, err := t.inspect(ctx, k.unit)
	if err != nil {
		return checkStopped
	}
	if why := k.unusable(s); why != "" && !s.up() {
		if why != k.lack {
			k.log.Error("this unit cannot be kept running", "reason", why)
		}
		k.lack = why
		return checkStopped
	}
	k.lack = ""
	if !k.ordered {
		k.ordered = true
		if err := k.adopt(ctx, t, s, &agents.Call{Log: k.log}); err != nil {
			k.log.Warn("a shutdown of this machine may stop the unit before havend", "error", err)
		}
	}
	now := time.Now()
	switch {
	case s.up():
		if k.up.IsZero() {
			k.up = now
		}
		if k.pause == 0 || now.Sub(k.up) >= steady {
			k.pause = firstPause
		}
		k.due = time.Time{}
		t.close() // free the connection while waiting
		limited, cancel := context.WithTimeout(ctx, checkRunning)
		defer cancel()
		_ = k.Wait(limited, nil)
		return 0
	case !s.down(): // systemd is starting or stopping it
		k.up, k.due = time.Time{}, time.Time{}
		return checkStopped
	case k.due.IsZero():
		k.up, k.due = time.Time{}, now.Add(k.pause)
	}
	if wait := k.due.Sub(now); wait > 0 {
		return min(wait, checkStopped)
	}
	if t.shutdown(ctx) {
		return checkStopped
	}
	k.start(ctx, t, s)
	return 0
}

// start starts the stopped unit. Only the unit's own timeout applies.
func (k *keeper) start(ctx context.Context, t *session, s state) {
	k.log.Info("this unit is not active: starting it", "was", s.describe()+k.why(ctx, k.runner, s, time.Time{}))
	k.pause = min(max(2*k.pause, firstPause), longestPause)
	k.due = time.Time{}
	// It may have failed too often for systemd to start it.
	_ = t.ask(ctx, func(ctx context.Context, b bus) error { return b.Reset(ctx, s.ID) })
	began := time.Now()
	s, result, err := k.launch(ctx, t, s.ID)
	switch {
	case ctx.Err() != nil: // cancelled: nothing to log
	case err != nil:
		k.log.Warn("this unit does not start: retrying", "after", k.pause, "reason", err)
	case !s.up():
		k.log.Warn("this unit does not start: retrying", "after", k.pause, "reason", k.notUp(s, result)+k.why(ctx, k.runner, s, began))
	default:
		k.log.Info("this unit is active")
	}
}
