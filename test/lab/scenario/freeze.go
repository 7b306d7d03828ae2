package scenario

import (
	"context"
	"errors"
	"time"
)

// Freezer is implemented by hosts that a hypervisor can fail to run for a while.
type Freezer interface {
	// Freeze runs nothing on the host for that long, not even its kernel, and then returns. Unlike in a pause, the host's
	// clocks keep running, so its watchdog counts the time. Freeze wraps ErrOff if the host is off.
	Freeze(ctx context.Context, duration time.Duration) error
}

// freezeStep is freeze.
type freezeStep struct {
	hosts []string
	time  time.Duration
}

func readFreeze(r *reader) action {
	hosts := r.hosts(r.word("a host"))
	return freezeStep{hosts, r.duration()}
}

func (s freezeStep) applyTo(ctx context.Context, h Host) error {
	freezer, ok := h.(Freezer)
	if !ok {
		return errors.New("this lab cannot freeze a host: use the kernel lab, or pause")
	}
	return freezer.Freeze(ctx, s.time)
}
