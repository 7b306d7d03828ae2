package systemd

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/internal/diag"
	"haven/internal/phrase"
	"haven/internal/process"
)

// describe formats the state as systemctl does.
func (s state) describe() string {
	text := s.Active
	if s.Sub != "" && s.Sub != s.Active {
		text += " (" + s.Sub + ")"
	}
	if s.Job != 0 {
		text += ", job " + strconv.Itoa(int(s.Job))
	}
	return text
}

// describeFailure continues the sentence in the parameter what with the result of the start, and quotes the unit's
// journal from the time since.
func (a *Agent) describeFailure(ctx context.Context, runner process.Runner, what string, s state, since time.Time) diag.Message {
	var b strings.Builder
	b.WriteString(what)
	switch {
	case !s.isDown():
		fmt.Fprintf(&b, "; its state was %s", s.describe())
		if s.StartTimeout < noTimeout {
			fmt.Fprintf(&b, ", its own TimeoutStartSec is %s", formatDuration(s.StartTimeout))
		}
	case s.Result != "" && s.Result != "success":
		fmt.Fprintf(&b, "; Result=%s", s.Result)
		if s.hasOutlivedLimit() {
			fmt.Fprintf(&b, " (its own RuntimeMaxSec is %s)", formatDuration(s.RuntimeLimit))
		} else if s.Result == "timeout" && s.StartTimeout < noTimeout {
			fmt.Fprintf(&b, " (its own TimeoutStartSec is %s)", formatDuration(s.StartTimeout))
		}
	}
	switch {
	case s.ExecMainCode != 0:
		b.WriteString(", main process " + describeExit(s.ExecMainCode, s.ExecMainStatus))
	case s.FailedCommand != "":
		b.WriteString(", " + s.FailedCommand)
	}
	return diag.Message{Cause: b.String(), Output: a.journalTail(ctx, runner, since)}
}

// journalTimeout limits the journal query.
const journalTimeout = time.Second

// journalTail returns the unit's last journal lines. A zero since
// selects the unit's own output of the last minute.
func (a *Agent) journalTail(ctx context.Context, runner process.Runner, since time.Time) diag.Output {
	if runner == nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, journalTimeout)
	defer cancel()
	// Prefer the unit's own output to systemd's messages about it.
	matches := [][]string{{"_SYSTEMD_UNIT=" + a.unit}, {"_PID=1", "UNIT=" + a.unit}}
	if since.IsZero() {
		since = time.Now().Add(-time.Minute)
		matches = matches[:1]
	}
	for _, match := range matches {
		// Without --reverse, the journalctl of Debian 12 takes the first lines since that time.
		args := []string{"--quiet", "--no-pager", "--output=cat", "--reverse", "--lines=3", "--since=@" + strconv.FormatInt(since.Unix(), 10)}
		out, err := runner.Run(ctx, process.Command{
			Path:           "/bin/journalctl",
			Args:           append(args, match...),
			SeparateStdout: true,
		})
		if err != nil || out.Exit != 0 {
			return ""
		}
		lines := strings.Split(strings.TrimSpace(out.Stdout), "\n")
		slices.Reverse(lines)
		if text := (process.Output{All: strings.Join(lines, "\n")}).Tail(); text != "" {
			return "journal: " + text
		}
	}
	return ""
}

// formatDuration formats a rounded duration; noTimeout is "infinity".
func formatDuration(d time.Duration) string {
	if d >= noTimeout {
		return "infinity"
	}
	return phrase.Tenths(d)
}

// describeEnd says how a unit's main process has ended, or returns "" if systemd knows of no end yet.
func (s state) describeEnd() string {
	switch {
	case s.Result == "oom-kill":
		return "the kernel has killed one of its processes for lack of memory"
	case s.ExecMainCode == 0:
		return ""
	}
	return describeExit(s.ExecMainCode, s.ExecMainStatus)
}
