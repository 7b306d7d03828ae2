package process

import (
	"context"
	"time"
)

// Pause sleeps for d. If the context ends first, it returns the context's cause.
func Pause(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Await calls done until it returns true or an error, or the limit is over; then it returns false. A call is not broken off
// at the limit. Somebody waits for the result, so it asks often at first, and less often the longer it takes.
func Await(ctx context.Context, limit time.Duration, done func() (bool, error)) (bool, error) {
	for began := time.Now(); ; {
		if ok, err := done(); ok || err != nil || time.Since(began) >= limit {
			return ok, err
		}
		if err := Pause(ctx, min(2*time.Millisecond+time.Since(began)/20, 250*time.Millisecond)); err != nil {
			return false, err
		}
	}
}

// UntilTick returns the time until the next multiple of period on the wall clock that is at least half a period
// away. Periodic work that waits for it runs together, also on different nodes: a wake-up costs more than most such work.
// A clock that is set changes only the phase.
func UntilTick(period time.Duration) time.Duration {
	now := time.Now()
	return now.Add(period / 2).Truncate(period).Add(period).Sub(now)
}

// Tick is Pause for UntilTick(period).
func Tick(ctx context.Context, period time.Duration) error { return Pause(ctx, UntilTick(period)) }

// Remaining returns the time until the context's deadline, or an hour if it has none.
func Remaining(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return time.Until(deadline)
	}
	return time.Hour
}
