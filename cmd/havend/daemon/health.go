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

// watchProblems sends alerts for the problems that last. It reads the same report as `haven status`, and so misses no
// problem. The report assesses every group, so it is read only after a change, or when an alert may be due.
func (d *daemon) watchProblems(ctx context.Context) {
	var assessed *api.Status
	var own []problem.Problem
	var due time.Time
	for ctx.Err() == nil {
		began := time.Now()
		changed := d.published.Changed()
		published := d.published.Status()
		previous := own
		own = d.problemsWithoutGroups()
		if published != assessed || !began.Before(due) || !slices.Equal(own, previous) {
			r := d.report()
			due = d.incidents.Observe(ctx, &r.Status, r.Health)
			assessed = published
		}

		// Many groups that change all the time must not keep a processor busy.
		_ = process.Pause(ctx, min(max(minAssessPause, 20*time.Since(began)), problemPollInterval)) // the loop ends with ctx
		select {
		case <-changed:
		case <-time.After(min(process.UntilTick(problemPollInterval), time.Until(due))):
		case <-ctx.Done():
		}
	}
}

const (
	// minAssessPause is the shortest time between two assessments.
	minAssessPause = 200 * time.Millisecond
	// problemPollInterval is the interval at which an idle daemon polls for problems that cause no event.
	problemPollInterval = 5 * time.Second
)

// problemsWithoutGroups assesses everything but the groups. The result includes the problems that arise without a new
// status, which are those of the links, the directors and the event loop.
func (d *daemon) problemsWithoutGroups() []problem.Problem {
	s := d.Status()
	s.Groups = nil
	return health.Assess(s, d.Links(), d.Directors()...).Problems
}

// lastAlive returns when the previous daemon was last known to run, in Unix milliseconds, or 0. server.Journal.Persist
// keeps the modification time of the history file current.
func (d *daemon) lastAlive() int64 {
	info, err := os.Stat(d.historyFile())
	if err != nil {
		return 0
	}
	return info.ModTime().UnixMilli()
}
