package systemd

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"haven/agents"
)

// fakeJobLog has at most one run, and stores each record at once.
type fakeJobLog struct {
	last   *Run
	result string
}

func (l *fakeJobLog) LastRun(string, string) (Run, bool) {
	if l.last == nil {
		return Run{}, false
	}
	return *l.last, true
}

func (l *fakeJobLog) RecordOrigin(_ string, origin time.Time) { l.last = &Run{Began: origin} }

func (l *fakeJobLog) RecordEnd(_, result string) { l.result = result }

// addTimer adds a persistent timer and its job.
func addTimer(t *testing.T, w *fakeSystemd, log JobLog) (a *Agent, timer, job *unit) {
	daily := schedule{Calendars: []string{"daily"}, Persistent: true}
	timer = w.put(&unit{ID: "mail.timer", Activates: []string{"mail.service"}, Schedule: daily})
	job = w.put(&unit{ID: "mail.service", Type: "oneshot", TriggeredBy: []string{"mail.timer"}})
	a = w.agent(t, "mail.timer")
	a.units.Jobs = Jobs{Log: log, Begin: []string{"/my havend", "begin"}, End: []string{"/havend", "100%"}}
	return a, timer, job
}

func TestStartRestoresTheStamp(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		began := time.Now().Add(-time.Hour)
		a, _, _ := addTimer(t, w, &fakeJobLog{last: &Run{Began: began}})
		takes(t, a.Start, agents.Running, 0)
		info, err := os.Stat(a.units.path("var/lib/systemd/timers/stamp-mail.timer"))
		if err != nil || !info.ModTime().Equal(began) {
			t.Errorf("stamp: %v, %v", info, err)
		}
	})
}

func TestDropInOfJob(t *testing.T) {
	const condition, end = "ExecCondition=+\"/my havend\" begin %n\n", "ExecStopPost=-+/havend 100%% %n\n"
	within(t, func(t *testing.T, w *fakeSystemd) {
		a, _, job := addTimer(t, w, new(fakeJobLog))
		if text := a.jobText(job.state); text != condition+end {
			t.Errorf("plain job: %q", text)
		}
		job.TruncatesOutput = true
		if text := a.jobText(job.state); text != condition {
			t.Errorf("job that truncates its output: %q", text)
		}
		job.HasOwnRoot = true
		if text := a.jobText(job.state); text != "" {
			t.Errorf("job with a root directory: %q", text)
		}
		if warnings := verify(t, a); !strings.Contains(warnings, "can run twice in a period") {
			t.Errorf("warnings: %q", warnings)
		}
	})
}

func TestMonitorCompletesTheJobLog(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		log := new(fakeJobLog)
		a, timer, job := addTimer(t, w, log)
		takes(t, a.Start, agents.Running, 0)

		timer.Schedule.LastTrigger = time.Now()
		job.Active = "activating"
		takes(t, a.Monitor, agents.Running, 0)
		if log.last != nil {
			t.Fatalf("a job that has yet to ask the cluster counts as a past run: %+v", log.last)
		}
		job.Active = "inactive"
		takes(t, a.Monitor, agents.Running, 0)
		if log.last == nil || !log.last.Began.Equal(timer.Schedule.LastTrigger) {
			t.Fatalf("the timer counts from %+v", log.last)
		}

		log.last = &Run{Invocation: "1f", Running: true}
		job.Invocation, job.Result = "1f", "success"
		takes(t, a.Monitor, agents.Running, 0)
		if log.result != "success" {
			t.Errorf("the run has ended with %q", log.result)
		}

		log.result = ""
		job.Active, job.Sub = "active", "exited"
		takes(t, a.Monitor, agents.Running, 0)
		if log.result != "success" {
			t.Errorf("the run of a job with RemainAfterExit=yes has ended with %q", log.result)
		}
	})
}

func TestStartRemovesTheStampOfATimerWithoutACalendar(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		a, timer, _ := addTimer(t, w, &fakeJobLog{last: &Run{Began: time.Now()}})
		timer.Schedule = schedule{Intervals: []time.Duration{time.Hour}, Persistent: true}
		stamp := a.units.path("var/lib/systemd/timers/stamp-mail.timer")
		if err := setStamp(stamp, time.Now()); err != nil {
			t.Fatal(err)
		}
		takes(t, a.Start, agents.Running, 0)
		if _, err := os.Stat(stamp); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the stamp is still there: %v", err)
		}
	})
}

func TestMonitorGivesAJobItsCondition(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		a, _, job := addTimer(t, w, nil)
		takes(t, a.Start, agents.Running, 0) // as a daemon that has recorded no runs

		a.units.Jobs.Log = new(fakeJobLog)
		takes(t, a.Monitor, agents.Running, 0)
		text, err := os.ReadFile(a.units.dropIn(job.ID))
		if err != nil || !strings.Contains(string(text), "ExecCondition=") {
			t.Errorf("the job of a running timer has not got its condition: %s (%v)", text, err)
		}
	})
}

func TestOtherResourceLeavesTheConditionOfAJob(t *testing.T) {
	within(t, func(t *testing.T, w *fakeSystemd) {
		timer, _, job := addTimer(t, w, new(fakeJobLog))
		takes(t, timer.Start, agents.Running, 0)
		w.set(job, func(u *unit) { u.Active = "active" })
		takes(t, w.agent(t, job.ID).Monitor, agents.Running, 0)
		text, err := os.ReadFile(timer.units.dropIn(job.ID))
		if err != nil || !strings.Contains(string(text), "ExecCondition=") {
			t.Errorf("the drop-in of the job is %q, %v", text, err)
		}
	})
}

func TestTriggers(t *testing.T) {
	const jobEnded = time.Hour
	for name, c := range map[string]struct {
		started, triggered time.Duration
		requiresJob        bool
		want               int
	}{
		"the timer has elapsed":                {started: 1, triggered: jobEnded + 1, want: 1},
		"by hand":                              {started: 1, triggered: jobEnded - 1},
		"by hand, before the timer's first":    {started: jobEnded + 1},
		"with a timer that requires it":        {started: jobEnded + 1, requiresJob: true, want: 1},
		"by hand, after it ran with the timer": {started: jobEnded - 1, requiresJob: true},
	} {
		within(t, func(t *testing.T, w *fakeSystemd) {
			a, timer, job := addTimer(t, w, new(fakeJobLog))
			job.Ended, timer.Started, timer.Schedule.Triggered = jobEnded, c.started, c.triggered
			if c.requiresJob {
				timer.Dependencies = []string{job.ID}
			}
			if timers, err := a.units.Triggers(t.Context(), job.ID); err != nil || len(timers) != c.want {
				t.Errorf("%s: %+v, %v", name, timers, err)
			}
		})
	}
}
