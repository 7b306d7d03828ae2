package daemon

import (
	"context"
	"os"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/control/health"
	"haven/internal/process"
	"haven/problem"
)

// watchProblems records persistent problems and database events. It reads the same report as `haven status`, so it
// misses none. That report assesses every group, so it is read only after a change, or while a problem is pending.
func (d *daemon) watchProblems(ctx context.Context) {
	var lasting health.ProblemTracker
	var databases health.DatabaseEvents
	var assessed *api.Status
	var own []problem.Problem
	for process.Tick(ctx, time.Second) == nil {
		changed := d.view.Changed()
		published := d.view.Status()
		previous := own
		own = d.problemsWithoutGroups()
		pending := lasting.Pending() || databases.Pending()
		if published != assessed || pending || !slices.Equal(own, previous) {
			r := d.report()
			d.reporter.record(databases.Observe(r.Status, time.Now()))
			d.reporter.recordProblems(lasting.Observe(r.Status, r.Health, time.Now()), r.Health)
			assessed = published
			continue
		}
		select {
		case <-changed:
		case <-time.After(process.UntilTick(problemPollInterval)):
		case <-ctx.Done():
		}
	}
}

// problemPollInterval is the interval at which an idle daemon polls for problems that cause no event.
const problemPollInterval = 5 * time.Second

// problemsWithoutGroups includes the problems that come without a new status: of the links, the directors and the loop.
func (d *daemon) problemsWithoutGroups() []problem.Problem {
	s := d.Status()
	s.Groups = nil
	return health.Assess(s, d.Links(), d.Directors()...).Problems
}

// lastAlive returns when the previous daemon was last known to run, in Unix milliseconds, or 0.
// server.Journal.Persist keeps the time of its file current.
func (d *daemon) lastAlive() int64 {
	info, err := os.Stat(d.historyFile())
	if err != nil {
		return 0
	}
	return info.ModTime().UnixMilli()
}
