package jobs

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/agents/systemd"
	"haven/cluster/api"
	"haven/internal/process"
)

// maxClockError is how far in the future a run may lie and still count. One run on a node whose clock was years ahead
// must not prevent all later runs.
const maxClockError = 24 * time.Hour

// never is later than any run.
var never = time.Date(9999, time.January, 1, 0, 0, 0, 0, time.UTC)

// isDue reports whether a period of the timer has begun between two runs. systemd's trigger does not show that: it knows
// neither the runs nor the clocks of the other nodes. A timer that does not recur, as with OnBootSec= alone, is always
// due.
func (g *gate) isDue(ctx context.Context, timer systemd.Timer, last, run api.JobRun) bool {
	before, now := time.UnixMilli(last.Began), time.UnixMilli(run.Began)
	recurs := len(timer.Calendars)+len(timer.Intervals) > 0
	if !recurs || last.Began == 0 || before.Sub(now) > maxClockError {
		return true
	}
	if len(timer.Intervals) > 0 {
		// If this timer has started the last run too, systemd has measured the interval itself, and more exactly.
		isMeasured := last.Node == run.Node && before.After(timer.Activated)
		if last.Invocation == "" || isMeasured || now.Sub(before) >= slices.Min(timer.Intervals) {
			return true
		}
	}
	next, err := g.nextPeriod(ctx, timer, before)
	if err != nil {
		say(g.log, "only the stamp file keeps the job of %s from running twice in a period: %v", timer.Name, err)
		return now.After(before)
	}
	return !next.After(now)
}

// NextPeriod returns from when isDue allows another run of a timer on another node, after a run that began at the given
// time. It fails if systemd-analyze does.
func NextPeriod(ctx context.Context, timer systemd.Timer, began time.Time) (time.Time, error) {
	if len(timer.Calendars)+len(timer.Intervals) == 0 {
		return began, nil
	}
	next, err := (&gate{nextElapse: nextElapse}).nextPeriod(ctx, timer, began)
	for _, interval := range timer.Intervals {
		if due := began.Add(interval); due.Before(next) {
			next = due
		}
	}
	return next, err
}

// nextPeriod returns the first time after the given one at which any calendar of the timer elapses.
func (g *gate) nextPeriod(ctx context.Context, timer systemd.Timer, after time.Time) (time.Time, error) {
	first := never
	for _, calendar := range timer.Calendars {
		next, err := g.nextElapse(ctx, calendar, after)
		if err != nil {
			return time.Time{}, err
		}
		if next.Before(first) {
			first = next
		}
	}
	return first, nil
}

// analyzeTimeout limits a call of systemd-analyze.
const analyzeTimeout = 30 * time.Second

// nextElapse asks systemd when a calendar expression (systemd.time(7)) elapses next.
func nextElapse(ctx context.Context, calendar string, after time.Time) (time.Time, error) {
	ctx, cancel := context.WithTimeout(ctx, analyzeTimeout)
	defer cancel()
	base := "--base-time=@" + strconv.FormatInt(after.Unix(), 10)
	cmd := exec.CommandContext(ctx, process.Find("systemd-analyze"), "calendar", base, "--", calendar)
	cmd.Env = []string{"LC_ALL=C"}
	out, err := cmd.Output()
	if err != nil {
		return time.Time{}, fmt.Errorf("run systemd-analyze calendar %q: %w", calendar, err)
	}
	return parseElapse(string(out))
}

// parseElapse reads the output of systemd-analyze calendar. That has a line for UTC unless the local time is UTC.
func parseElapse(output string) (time.Time, error) {
	var text string
	for line := range strings.Lines(output) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
		if name == "Next elapse" || name == "(in UTC)" {
			text = strings.TrimSpace(value)
		}
	}
	if text == "never" {
		return never, nil
	}
	next, err := time.Parse("Mon 2006-01-02 15:04:05 UTC", text)
	if err != nil {
		return time.Time{}, fmt.Errorf("read the output of systemd-analyze calendar: %w", err)
	}
	return next, nil
}
