package systemd

import (
	"context"
	"testing"
	"time"

	"haven/agents"
)

// addRunningJob adds an active timer whose job has just begun. The next period begins after the given time.
func addRunningJob(t *testing.T, w *fakeSystemd, period time.Duration) (a *Agent, timer, job *unit) {
	a, timer, job = addTimer(t, w, new(fakeJobLog))
	a.units.Jobs.NextPeriod = func(_ context.Context, _ Timer, began time.Time) (time.Time, error) { return began.Add(period), nil }
	timer.Active = "active"
	timer.Schedule.Triggered = time.Second
	timer.Schedule.LastTrigger = time.Now()
	job.Active, job.Invocation, job.SendSIGKILL = "activating", "1f", true
	return a, timer, job
}

func TestWhenAJobOutlivesItsTimer(t *testing.T) {
	for _, c := range []struct {
		name        string
		spares      bool
		period      time.Duration
		change      func(timer, job *unit) // after the stop
		runsAtFirst bool
		runsLater   bool // in the next period
	}{
		{name: "a planned stop ends it", period: time.Hour},
		{name: "after the loss of the group, it runs until the next period", spares: true, period: time.Hour, runsAtFirst: true},
		{name: "the next period has begun already", spares: true},
		{name: "the group has returned", spares: true, period: time.Hour, runsAtFirst: true, runsLater: true,
			change: func(timer, _ *unit) { timer.Active = "active" }},
		{name: "somebody has started another run", spares: true, period: time.Hour, runsAtFirst: true, runsLater: true,
			change: func(_, job *unit) { job.Invocation = "2e" }},
	} {
		within(t, func(t *testing.T, w *fakeSystemd) {
			a, timer, job := addRunningJob(t, w, c.period)
			runs := func() (active bool) {
				w.set(job, func(u *unit) { active = u.Active == "activating" })
				return active
			}
			takes(t, func(ctx context.Context, call *agents.Call) agents.Report {
				call.SparesJob = c.spares
				return a.Stop(ctx, call)
			}, agents.Stopped, 0)
			if c.change != nil {
				w.set(job, func(*unit) { c.change(timer, job) })
			}
			time.Sleep(time.Hour - time.Minute)
			atFirst := runs()
			time.Sleep(time.Minute)
			if later := runs(); atFirst != c.runsAtFirst || later != c.runsLater {
				t.Errorf("%s: the job runs at first: %t, and in the next period: %t", c.name, atFirst, later)
			}
		})
	}
}

func TestKillSparesAJobUntilTheNextPeriod(t *testing.T) {
	for period, want := range map[time.Duration]string{time.Hour: "", 0: "kill mail.service"} {
		within(t, func(t *testing.T, w *fakeSystemd) {
			a, _, _ := addRunningJob(t, w, period)
			if err := a.Kill(t.Context()); err != nil {
				t.Fatal(err)
			}
			if got := w.called(); got != want {
				t.Errorf("with the next period in %v: got %q, want %q", period, got, want)
			}
		})
	}
}

func TestAJobOutlivesASecondLossOfItsGroup(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		a, timer, job := addRunningJob(t, w, time.Hour)
		stop := func(ctx context.Context, call *agents.Call) agents.Report {
			call.SparesJob = true
			return a.Stop(ctx, call)
		}
		takes(t, stop, agents.Stopped, 0)
		w.set(timer, func(u *unit) {
			u.Active = "active"
			u.Schedule.Triggered = 0
		})
		takes(t, stop, agents.Stopped, 0)
		for _, want := range []string{"activating", "inactive"} {
			w.set(job, func(u *unit) {
				if u.Active != want {
					t.Errorf("the job is %s, want %s", u.Active, want)
				}
			})
			time.Sleep(time.Hour)
		}
	})
}
