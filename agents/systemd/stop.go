package systemd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"haven/agents"
	"haven/internal/diag"
	"haven/internal/process"
)

// minGrace is the time in which a stop job is queued even if the grace period is over.
const minGrace = 300 * time.Millisecond

// withGrace returns a context that ends when ctx or graceful ends. The end of graceful takes effect only after minGrace
// has passed.
func withGrace(ctx, graceful context.Context) (context.Context, context.CancelFunc) {
	limited, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		if process.Pause(limited, minGrace) != nil {
			return
		}
		select {
		case <-graceful.Done():
		case <-limited.Done():
		}
	}()
	return limited, cancel
}

// stopOrKill stops a unit. When graceful ends it kills the unit, unless that is forbidden,
// and waits until ctx ends. It returns the last state seen.
func (a *Agent) stopOrKill(ctx, graceful context.Context, t *session, unit string) (s state, result string, killed bool, err error) {
	limited, cancel := withGrace(ctx, graceful)
	defer cancel()
	result, err = t.runJob(limited, unit, t.stopMethod(limited))
	if isErrorNamed(err, "NoSuchUnit") {
		err = nil // not even loaded
	}
	if err != nil && !errors.Is(err, errResultLost) && limited.Err() == nil {
		return s, result, false, err
	}
	settled := func(s state) bool { return s.isDown() || s.isUp() && s.Job == 0 }
	if err == nil || errors.Is(err, errResultLost) {
		s, err = t.pollUntil(limited, t.peek, unit, settled)
		if err == nil {
			if !s.isDown() {
				s, err = t.inspect(ctx, unit)
			}
			return s, result, false, err
		}
	}

	s, err = t.inspect(ctx, unit)
	if err != nil {
		return s, result, false, err
	}
	mayKill := s.SendSIGKILL && strings.HasSuffix(unit, ".service")
	if s.isDown() || !mayKill {
		s, _ = t.pollUntil(ctx, t.inspect, unit, settled)
		return s, result, false, nil
	}

	// Kill repeatedly: systemd may run a further stop command after each kill.
	s, err = t.pollUntil(ctx, t.inspect, unit, func(s state) bool {
		if settled(s) {
			return true
		}
		if s.needsStopCommand() {
			return false // the command may still succeed, and a later Stop then finds the unit stopped
		}
		killed = true
		// Kill fails if the unit has just ended.
		_ = t.retry(ctx, func(ctx context.Context, b bus) error { return b.Kill(ctx, unit) })
		return false
	})
	if ctx.Err() != nil {
		err = nil // the state shows the result
	}
	return s, result, killed, err
}

// Stop stops the unit and its members, and waits until they have no job left. A
// service that does not exit is killed shortly before the operation times out, unless its
// unit says SendSIGKILL=no. A unit whose stop command has failed is stopped only if nothing of it can remain; see whatRemains.
func (a *Agent) Stop(ctx context.Context, c *agents.Call) agents.Report {
	t := a.units.session()
	defer t.close()
	s, members, err := t.queryWithMembers(ctx, a.unit, c)
	if err != nil {
		return agents.Missing("stop: %w", err)
	}
	if c.SparesJob {
		members = a.spareJob(ctx, t, members, c.Log)
	}
	left := cmp.Or(c.Resource.StopTimeout, agents.ScriptTiming.Stop)
	if deadline, ok := ctx.Deadline(); ok {
		left = time.Until(deadline)
	}
	process.NoteProgress(ctx) // so that both timeouts begin together
	graceful, cancel := process.WithIdleTimeout(ctx, left-min(left/4, 5*time.Second), context.DeadlineExceeded)
	defer cancel()

	kind := stopping
	if c.Urgent {
		kind = stoppingUrgently
	}
	watch := a.watchJobs(graceful, s, members, kind)
	defer watch.end()
	if len(members) > 0 {
		return a.stopAll(ctx, graceful, c, s, members)
	}
	return a.stop(ctx, graceful, t, c)
}

// stop stops this unit alone, and kills it when graceful ends.
func (a *Agent) stop(ctx, graceful context.Context, t *session, c *agents.Call) agents.Report {
	s, err := t.peek(ctx, a.unit)
	if err != nil {
		return agents.Missing("stop: %w", err)
	}
	unit := s.ID
	if s.isDown() {
		return a.finishStop(ctx, t, c, s, "")
	}
	began := time.Now()
	s, result, killed, err := a.stopOrKill(ctx, graceful, t, unit)
	switch {
	case err != nil:
		return a.stopFailed(ctx, c, s, began, diag.Sprintf("stop %s: %v", a.unit, err))
	case s.isDown() && killed:
		reason := fmt.Sprintf("%s did not stop in %s and was killed (its own TimeoutStopSec is %s)",
			a.unit, formatDuration(time.Since(began)), formatDuration(s.StopTimeout))
		return a.finishStop(ctx, t, c, s, reason)
	case s.isDown():
		return a.finishStop(ctx, t, c, s, "")
	case result != "":
		return a.stopFailed(ctx, c, s, began, diag.Sprintf("stop %s: its job ended with %q, and it is %s", a.unit, diag.Own(result), diag.Own(s.describe())))
	}
	return a.stopFailed(ctx, c, s, began, diag.Sprintf("stop %s: it is still %s after %s (its own TimeoutStopSec is %s)",
		a.unit, diag.Own(s.describe()), formatDuration(time.Since(began)), formatDuration(s.StopTimeout)))
}

// finishStop completes the stop of a unit that is down. If systemd gave up on the unit, finishStop waits for the
// remaining processes.
func (a *Agent) finishStop(ctx context.Context, t *session, c *agents.Call, s state, reason string) agents.Report {
	if s.Active != "failed" {
		return agents.Reportf(agents.Stopped, "%s", diag.Own(reason))
	}
	s, err := t.pollUntil(ctx, t.inspect, a.unit, func(s state) bool { return s.mayRemainOutside() || !a.units.hasAbandonedProcesses(s) })
	if err != nil {
		return agents.Reportf(agents.Unfinished, "%s", cmp.Or(diag.Message{Cause: a.units.whatRemains(s)}, diag.Of(err)))
	}
	if s.mayRemainOutside() {
		return agents.Fail("%s", diag.Message{Cause: a.units.whatRemains(s), Output: a.journalTail(ctx, c.Runner, time.Time{})})
	}
	if s.hasKilledClient() {
		t.resetFailed(ctx, s.ID) // a daemon-reload would discard the result of the command that has ended the container
	}
	return agents.Reportf(agents.Stopped, "%s", diag.Own(reason))
}

// stopFailed reports an unsuccessful stop: Unfinished if it may still complete, else Failed.
func (a *Agent) stopFailed(ctx context.Context, c *agents.Call, s state, began time.Time, reason diag.Message) agents.Report {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout/2)
	defer cancel()
	reason.Output = diag.Combine(reason.Output, a.journalTail(ctx, c.Runner, began))
	if s.isUp() && s.Job == 0 {
		return agents.Fail("%s", reason)
	}
	return agents.Reportf(agents.Unfinished, "%s", reason)
}
