package systemd

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"haven/config"
)

// A node that has lost a group stops its timers. But the cluster lets no other node begin a job before the next period, so
// a run that is in progress may finish until then, as it would on a single server.

// spareDeadline returns until when a member may keep running although its timer stops. ok is false unless the member is
// a job that this timer has started, and the next period is yet to begin.
func (a *Agent) spareDeadline(ctx context.Context, t *session, m member) (deadline time.Time, ok bool) {
	if !a.keepsJobLog() || m.role != roleTask || m.isDown() || !m.canAskCluster() {
		return time.Time{}, false
	}
	// A timer forgets its last trigger when it is started again, as it is if the group returns during the run.
	if earlier, isSpared := a.units.spared.Load(m.Invocation); isSpared {
		return earlier.(time.Time), true
	}
	timer, err := t.inspect(ctx, a.unit)
	if err != nil || !hasTriggered(timer, m.state) {
		return time.Time{}, false
	}
	next, err := a.units.Jobs.NextPeriod(ctx, timerOf(timer), timer.Schedule.LastTrigger)
	deadline = next.Add(-config.RunsOnceWait)
	return deadline, err == nil && time.Now().Before(deadline)
}

// spareJob returns the members without a job that may finish, and sees to that job's end before the next period.
func (a *Agent) spareJob(ctx context.Context, t *session, members []member, log *slog.Logger) []member {
	return slices.DeleteFunc(members, func(m member) bool {
		deadline, isSpared := a.spareDeadline(ctx, t, m)
		if isSpared {
			log.Info("stopping a timer, but its job may finish", "unit", m.ID, "until", deadline)
			if _, isTimed := a.units.spared.LoadOrStore(m.Invocation, deadline); !isTimed {
				time.AfterFunc(time.Until(deadline), func() { a.endSparedJob(m, log) })
			}
		}
		return isSpared
	})
}

// endSparedJob ends a run that is still in progress, unless the group has returned to this node.
func (a *Agent) endSparedJob(job member, log *slog.Logger) {
	a.units.spared.Delete(job.Invocation)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	t := a.units.session()
	defer t.close()
	timer, timerErr := t.peek(ctx, a.unit)
	now, err := t.inspect(ctx, job.ID)
	if err == nil && (now.Invocation != job.Invocation || now.isDown()) || timerErr == nil && timer.isUp() {
		return
	}

	log.Warn("ending a job, because another node may begin its next run", "unit", job.ID)
	graceful, endGrace := context.WithTimeout(ctx, config.KillDelay)
	defer endGrace()
	if _, _, _, err := a.stopOrKill(ctx, graceful, t, job.ID); err != nil {
		log.Error("cannot end a job; it may run on two nodes", "unit", job.ID, "error", err)
	}
}
