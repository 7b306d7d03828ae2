package systemd

import (
	"context"
	"os"
	"slices"
	"strings"
	"time"

	unitfile "github.com/coreos/go-systemd/v22/unit"

	"haven/agents"
)

// A service may end by design, as a queue worker does after some jobs or some minutes. Such an end restarts the service
// alone, and is no failure.
//
// After a clean exit, systemd itself restarts the service. Haven could not tell that exit from "systemctl stop", because
// systemd forgets all about a stopped unit. systemd also restarts a service that it has ended for its RuntimeMaxSec, if
// the unit has Restart=always, so the worker goes on in maintenance and without havend. If the service ends in another way
// than by SIGTERM or a clean exit, the unit has failed and keeps its properties, so the monitor starts it.

// A service that exits within shortRun after maxShortRuns starts in a row has failed. The numbers are those of systemd's
// default start limit, which never applies to a unit with a longer RestartSec.
const (
	shortRun     = 2 * time.Second
	maxShortRuns = 5
)

// cleanExitText returns the lines of the drop-in that make systemd restart a service after a planned end, if the service's
// own files ask for that. The files have to be read, because Haven's Restart=no hides the property.
func (u *Units) cleanExitText(s state) string {
	restart, statuses, hasLimit := "", []string{"0"}, false
	for _, option := range u.ownOptions(s) {
		switch {
		case option.Section != "Service":
		case option.Name == "Restart":
			restart = option.Value
		case option.Name == "RuntimeMaxSec":
			hasLimit = !slices.Contains([]string{"", "0", "infinity"}, option.Value)
		case option.Name == "SuccessExitStatus" && option.Value == "":
			statuses = statuses[:1]
		case option.Name == "SuccessExitStatus":
			statuses = append(statuses, option.Value)
		}
	}
	if restart != "always" && restart != "on-success" {
		return ""
	}
	if hasLimit && restart == "always" {
		statuses = append(statuses, "SIGTERM")
	}
	return "RestartForceExitStatus=" + strings.Join(statuses, " ") + "\n"
}

// ownOptions returns the settings of a unit without Haven's drop-in, in the order in which they apply. A file that cannot
// be read is skipped, so that at worst a planned end counts as a failure.
func (u *Units) ownOptions(s state) (all []*unitfile.UnitOption) {
	for _, path := range slices.Concat([]string{s.File}, s.DropIns) {
		text, err := os.ReadFile(path)
		if err != nil || path == u.dropIn(s.ID) {
			continue
		}
		if options, err := unitfile.DeserializeOptions(strings.NewReader(string(text))); err == nil {
			all = append(all, options...)
		}
	}
	return all
}

// lastRun returns for how long a unit that is no longer up has been active.
func (s state) lastRun() time.Duration { return s.StopBegan - s.Started }

// awaitsAutoRestart reports whether a service has ended, and systemd waits for its RestartSec.
func (s state) awaitsAutoRestart() bool { return s.Sub == "auto-restart" }

// hasOutlivedLimit reports whether systemd has ended a service because of its RuntimeMaxSec, or is doing so. The state
// must come from inspect.
func (s state) hasOutlivedLimit() bool {
	isAboutLastRun := s.wasActive() || s.awaitsAutoRestart() // otherwise a later start has timed out
	return s.Result == "timeout" && !s.isUp() && s.RuntimeLimit > 0 && s.lastRun() >= s.RuntimeLimit && isAboutLastRun
}

// hasEndedAsPlanned reports whether a service is between a planned end and its next start. The state must come from
// inspect.
func (s state) hasEndedAsPlanned() bool {
	return s.hasOutlivedLimit() && s.Job == 0 || s.awaitsAutoRestart() && s.Result == "success"
}

// queryUnlessEnded is query for a unit that is up, and inspect otherwise.
func (t *session) queryUnlessEnded(ctx context.Context, unit string) (state, error) {
	s, err := t.query(ctx, unit)
	if err != nil || s.isUp() || s.Active == "inactive" {
		s.Changed = t.units.history.lastChange(s)
		return s, err
	}
	return t.inspect(ctx, unit)
}

// followPlan is part of a monitor or probe. If a unit has ended as planned, followPlan sees to its restart, and changes the
// state to active. It returns the monitor's report if the unit ends suspiciously early.
func (a *Agent) followPlan(ctx context.Context, t *session, c *agents.Call, s *state) (report agents.Report, isFinal bool) {
	switch shortRuns := a.units.history.countShortRuns(*s); {
	case shortRuns >= maxShortRuns && c.Purpose != agents.Probe:
		what := s.ID + " keeps exiting right after its start"
		return agents.Fail("%s", a.describeFailure(ctx, c.Runner, what, *s, time.Time{})), true
	case !s.hasEndedAsPlanned():
		return agents.Report{}, false
	case shortRuns > 0:
		return agents.Reportf(agents.Soft, "%s has exited right after its start", a.unit), true
	case s.isDown():
		if !c.MayRestart || a.units.whatRemains(*s) != "" {
			return agents.Report{}, false
		}
		c.Log.Info("a unit has reached its RuntimeMaxSec: starting it again", "unit", s.ID)
		if err := t.queueStart(ctx, s.ID); err != nil {
			return agents.Fail("start %s again after its RuntimeMaxSec: %w", s.ID, err), true
		}
	}
	s.Active = "active"
	return agents.Report{}, false
}

// followPlanOfMembers is followPlan for the monitored members of a unit.
func (a *Agent) followPlanOfMembers(ctx context.Context, t *session, c *agents.Call, members []member) (report agents.Report, isFinal bool) {
	for i, m := range members {
		if !m.isMonitored() {
			continue
		}
		if report, isFinal := a.agentOf(m).followPlan(ctx, t, c, &members[i].state); isFinal {
			return report, true
		}
	}
	return agents.Report{}, false
}

// queueStart starts a unit without waiting for the result, which a later monitor finds.
func (t *session) queueStart(ctx context.Context, unit string) error {
	// A stop that has canceled the monitor must not overtake the request.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	t.resetFailed(ctx, unit)
	return t.retry(ctx, func(ctx context.Context, b bus) error {
		_, err := b.Start(ctx, unit, make(chan string, 1))
		return err
	})
}
