package systemd

import (
	"context"
	"errors"
	"strings"

	"haven/agents"
	"haven/internal/diag"
)

var (
	_ agents.Killer = (*Agent)(nil)
	_ agents.Killer = (*script)(nil)
)

// Kill sends SIGKILL to the processes of the unit and of its members. It spares a unit that forbids this, one that
// only its stop command can end, such as a container, and the job of a timer until the next period.
func (a *Agent) Kill(ctx context.Context) error {
	t := a.units.session()
	defer t.close()
	s, err := t.inspect(ctx, a.unit)
	if err != nil {
		return err
	}
	killErr := t.kill(ctx, s)
	members, err := t.members(ctx, s, nil)
	for _, m := range members {
		if _, isSpared := a.spareDeadline(ctx, t, m); !isSpared {
			killErr = errors.Join(killErr, t.kill(ctx, m.state))
		}
	}
	return errors.Join(killErr, err)
}

// Kill kills the unit of an init script.
func (s *script) Kill(ctx context.Context) error {
	if !s.isInitScript {
		return nil
	}
	return (&Agent{units: s.units, unit: s.unit}).Kill(ctx)
}

// kill kills the processes of one service. s must come from inspect.
func (t *session) kill(ctx context.Context, s state) error {
	switch {
	case s.isIdle() || !strings.HasSuffix(s.ID, ".service"):
		return nil
	case !s.SendSIGKILL:
		return diag.Errorf("%s has SendSIGKILL=no", diag.Own(s.ID))
	case s.worksOutside() || s.runsContainerOutside():
		return nil // a kill would end only the command that stops the service
	}
	err := t.retry(ctx, func(ctx context.Context, b bus) error { return b.Kill(ctx, s.ID) })
	if err != nil && !isErrorNamed(err, "NoSuchUnit") { // the unit may have just ended
		return diag.Errorf("kill %s: %w", diag.Own(s.ID), err)
	}
	return nil
}
