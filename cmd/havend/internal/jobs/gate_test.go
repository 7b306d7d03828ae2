package jobs

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"haven/agents/systemd"
	"haven/cluster/api"
	"haven/control"
	"haven/test/support/machine"
)

// fakeCluster is the daemon of n2, which owns the group of a.timer.
type fakeCluster struct {
	last     api.JobRun
	quorumAt time.Time
	answer   api.Code      // to every request, if not CodeOK
	delay    time.Duration // of storing a run
	losses   int           // how many answers are lost after the run was stored
}

func (c *fakeCluster) Status(context.Context) (control.Report, error) {
	group := api.GroupStatus{Name: "jobs", Owner: "n2", Resources: []api.ResourceStatus{{Agent: "systemd:a.timer"}}}
	c.last.Group, c.last.Timer = "jobs", "a.timer"
	return control.Report{
		Node: "n2", Quorum: !time.Now().Before(c.quorumAt),
		Groups: []api.GroupStatus{group}, Jobs: []api.JobRun{c.last}}, nil
}

func (c *fakeCluster) Request(_ context.Context, req api.Request) (api.RequestResult, error) {
	switch {
	case c.answer != api.CodeOK:
		return api.RequestResult{Code: c.answer}, nil
	case req.Job.After != c.last.Began:
		return api.RequestResult{Code: api.CodeAgain}, nil
	}
	time.Sleep(c.delay)
	c.last = req.Job.Run
	if c.losses > 0 {
		c.losses--
		return api.RequestResult{}, errors.New("connection reset")
	}
	return api.RequestResult{}, nil
}

func nextHour(_ context.Context, _ string, after time.Time) (time.Time, error) {
	return after.Truncate(time.Hour).Add(time.Hour), nil
}

func TestGate(t *testing.T) {
	midnight := time.Date(2000, time.January, 1, 0, 0, 0, 0, time.UTC) // the time in a bubble
	ran := func(node string, at time.Duration) api.JobRun {
		return api.JobRun{Node: node, Invocation: "earlier", Began: midnight.Add(at).UnixMilli()}
	}
	hourly := []systemd.Timer{{Name: "a.timer", Calendars: []string{"hourly"}}}
	interval := []systemd.Timer{{Name: "a.timer", Intervals: []time.Duration{time.Hour}, Activated: midnight.Add(-2 * time.Hour)}}
	const now = 30 * time.Minute

	for name, c := range map[string]struct {
		timers  []systemd.Timer
		cluster fakeCluster
		code    int
		stored  time.Duration // the time of the run that is stored; 0: none
	}{
		"by hand":            {cluster: fakeCluster{last: ran("n1", time.Minute)}},
		"first run":          {timers: hourly, stored: now},
		"new period":         {timers: hourly, cluster: fakeCluster{last: ran("n1", -time.Second)}, stored: now},
		"same period":        {timers: hourly, cluster: fakeCluster{last: ran("n1", 0)}, code: exitSkip},
		"clock behind":       {timers: hourly, cluster: fakeCluster{last: ran("n1", 2*time.Hour)}, code: exitSkip},
		"clock years ahead":  {timers: hourly, cluster: fakeCluster{last: ran("n1", 20000*time.Hour)}, stored: now},
		"interval not over":  {timers: interval, cluster: fakeCluster{last: ran("n1", -29*time.Minute)}, code: exitSkip},
		"interval over":      {timers: interval, cluster: fakeCluster{last: ran("n1", -30*time.Minute)}, stored: now},
		"interval on a node": {timers: interval, cluster: fakeCluster{last: ran("n2", -29*time.Minute)}, stored: now},
		"does not recur":     {timers: []systemd.Timer{{Name: "a.timer"}}, cluster: fakeCluster{last: ran("n1", 0)}, stored: now},
		"not the owner":      {timers: hourly, cluster: fakeCluster{answer: api.CodeUnsatisfied}, code: exitSkip},
		"not in a group":     {timers: hourly, cluster: fakeCluster{answer: api.CodeNoSuch}},
		"answer lost":        {timers: hourly, cluster: fakeCluster{losses: 1}, stored: now},
		"quorum returns":     {timers: hourly, cluster: fakeCluster{quorumAt: midnight.Add(now + firstPause)}, stored: now + firstPause},
		"no quorum":          {timers: hourly, cluster: fakeCluster{quorumAt: never}, code: exitFail},
		"period begins":      {timers: hourly, cluster: fakeCluster{delay: 31 * time.Minute}, stored: 61 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(now)
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
				defer cancel()
				g := gate{cluster: &c.cluster, invocation: "this", now: time.Now, nextElapse: nextHour, log: io.Discard}
				if code := g.decide(ctx, c.timers); code != c.code {
					t.Errorf("exit code %d, want %d", code, c.code)
				}
				var stored time.Duration
				if c.cluster.last.Invocation == "this" {
					stored = time.UnixMilli(c.cluster.last.Began).Sub(midnight)
				}
				if stored != c.stored {
					t.Errorf("stored a run at %v, want %v", stored, c.stored)
				}
			})
		})
	}
}

func TestNextElapse(t *testing.T) {
	machine.Need(t, "systemd-analyze")
	after := time.Date(2027, time.January, 6, 2, 0, 0, 5e8, time.UTC)
	for calendar, want := range map[string]time.Time{
		"*-*-* *:*:00/10":         after.Add(9500 * time.Millisecond),
		"*-*-* 02:00:00 UTC":      time.Date(2027, time.January, 7, 2, 0, 0, 0, time.UTC),
		"2020-01-01 00:00:00 UTC": never,
	} {
		if next, err := nextElapse(t.Context(), calendar, after); err != nil || !next.Equal(want) {
			t.Errorf("%s: %v, %v; want %v", calendar, next, err, want)
		}
	}
}

func TestParseElapseInAnotherTimeZone(t *testing.T) {
	next, err := parseElapse("Normalized form: *-*-* 00:00:00\n    Next elapse: Thu 2027-01-07 00:00:00 CET\n" +
		"       (in UTC): Wed 2027-01-06 23:00:00 UTC\n       From now: 16h left\n")
	if want := time.Date(2027, time.January, 6, 23, 0, 0, 0, time.UTC); err != nil || !next.Equal(want) {
		t.Errorf("%v, %v; want %v", next, err, want)
	}
}
