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

// Await polls done until it returns true or an error. After limit it returns false, but it does not interrupt
// a call. The interval starts at 2 ms, for low latency, and backs off to 250 ms.
func Await(ctx context.Context, limit time.Duration, done func() (bool, error)) (bool, error) {
	began := time.Now()
	for {
		ok, err := done()
		if ok || err != nil || time.Since(began) >= limit {
			return ok, err
		}
		interval := min(2*time.Millisecond+time.Since(began)/20, 250*time.Millisecond)
		if err := Pause(ctx, interval); err != nil {
			return false, err
		}
	}
}

// UntilTick returns the time until the next multiple of period on the wall clock that is at least half a period away.
// Periodic work that waits for such a tick runs together, also on different nodes: a wake-up costs more than most such
// work. A step of the clock changes only the phase.
func UntilTick(period time.Duration) time.Duration {
	now := time.Now()
	return now.Add(period / 2).Truncate(period).Add(period).Sub(now)
}

// Tick sleeps for UntilTick(period). If the context ends first, it returns the context's cause.
func Tick(ctx context.Context, period time.Duration) error { return Pause(ctx, UntilTick(period)) }

// Remaining returns the time until the context's deadline, or an hour if it has none.
func Remaining(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return time.Until(deadline)
	}
	return time.Hour
}
