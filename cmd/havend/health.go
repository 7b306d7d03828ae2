package main

import (
	"context"
	"os"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/control/health"
	"haven/internal/process"
)

// record adds what the status has shown to the history and the alerts. The log has the causes already.
func (d *daemon) record(notices []api.Notice) {
	for _, n := range api.Summarize(notices) {
		d.journal.Append(n)
		if n.Kind != api.NoticeResolved {
			d.alertNotice(n)
		}
	}
	for _, n := range notices {
		if n.Kind == api.NoticeResolved { // they may end problems that were reported apart
			d.alertNotice(n)
		}
	}
}

// watchProblems records the problems that last, and what happens to databases. It reads the report that `haven status` gets,
// so it misses none. That rates every group, so it is read only after a change, or while a problem is too young to be told.
func (d *daemon) watchProblems(ctx context.Context) {
	var lasting health.Lasting
	var databases health.DatabaseEvents
	var rated *api.Status
	var own []health.Problem
	for process.Tick(ctx, time.Second) == nil {
		changed := d.Changed()
		published := d.status.Load()
		was := own
		own = d.problemsWithoutGroups()
		if published != rated || lasting.Waits() || databases.Waits() || !slices.Equal(own, was) {
			r := d.report()
			d.record(databases.Observe(r.Status, time.Now()))
			d.record(lasting.Observe(r.Status, r.Health, time.Now()))
			rated = published
			continue
		}
		select {
		case <-changed:
		case <-time.After(process.UntilTick(problemsEvery)):
		case <-ctx.Done():
		}
	}
}

// problemsEvery is the interval at which a daemon at rest looks for problems that no event announces.
const problemsEvery = 5 * time.Second

// problemsWithoutGroups includes the problems that come without a new status: of the machine, its links and its loop.
func (d *daemon) problemsWithoutGroups() []health.Problem {
	s := d.Status()
	s.Groups = nil
	return append(health.Assess(s, d.Links(), d.Directors()...).Problems, d.problems()...)
}

// lastAlive returns when the previous daemon was last known to run, in Unix milliseconds, or 0.
// control.Journal.Persist keeps the time of its file current.
func (d *daemon) lastAlive() int64 {
	info, err := os.Stat(d.historyFile())
	if err != nil {
		return 0
	}
	return info.ModTime().UnixMilli()
}
