package reporting

import (
	"context"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/control"
	"haven/control/health"
	"haven/internal/process"
	"haven/problem"
)

// Incidents sends alerts for the problems that last. See incidents.Keeper.
type Incidents interface {
	Observe(ctx context.Context, s *api.Status, v health.Verdict) (next time.Time)
}

// WatchProblems passes the cluster's problems to incidents, until ctx ends. report is that of `haven status`, so no
// problem is missed. It assesses every group, and is therefore called only after a change, or when an alert may be due.
func (source *StatusSource) WatchProblems(ctx context.Context, report func() control.Report, incidents Incidents) {
	var assessed *api.Status
	var own []problem.Problem
	var due time.Time
	for ctx.Err() == nil {
		began := time.Now()
		changed := source.Changed()
		published := source.options.Published.Status()
		previous := own
		own = source.problemsWithoutGroups()
		if published != assessed || !began.Before(due) || !slices.Equal(own, previous) {
			r := report()
			due = incidents.Observe(ctx, &r.Status, r.Health)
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
func (source *StatusSource) problemsWithoutGroups() []problem.Problem {
	s := source.Status()
	s.Groups = nil
	return health.Assess(s, source.Links(), source.Directors()...).Problems
}
