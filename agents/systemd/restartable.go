package systemd

import (
	"context"
	"time"

	"haven/internal/clock/sysclock"

	"haven/agents"
)

var _ agents.Restartable = (*Agent)(nil)

// ChangedWithin reports whether the unit has changed its state within the last d, as it does at a
// restart or a reload.
func (a *Agent) ChangedWithin(ctx context.Context, d time.Duration) bool {
	t := a.units.session()
	defer t.close()
	s, err := t.query(ctx, a.unit)
	return err == nil && s.changedWithin(d)
}

// IsRestarting reports whether systemd is stopping or starting the unit, or a package manager has stopped it.
func (a *Agent) IsRestarting(ctx context.Context) bool {
	if a.units.history.isInUpgrade(a.unit) {
		return true
	}
	t := a.units.session()
	defer t.close()
	s, err := t.peek(ctx, a.unit)
	return err == nil && !s.isUp() && !s.isDown()
}

// changedWithin reports whether Active or Sub has changed within the last d.
func (s state) changedWithin(d time.Duration) bool { return isWithin(s.Changed, d) }

// isWithin reports whether a time on CLOCK_MONOTONIC lies within the last d.
func isWithin(t, d time.Duration) bool { return timeSince(t) < d }

// timeSince returns the time that has passed since a time on CLOCK_MONOTONIC.
func timeSince(t time.Duration) time.Duration { return sysclock.Monotonic() - t }
