// Package censor removes passwords and terminal escape sequences from text that the daemon stores or logs.
package censor

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"

	"haven/agents/ipvs/director/status"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/cluster/unitstate"
	"haven/config"
	"haven/config/redact"
	"haven/internal/phrase"
	"haven/internal/process"
	"haven/problem"
)

// Censor sanitizes the output of programs and servers where it enters the daemon's state or its log.
// So the status, the history, the alerts and the other nodes never get a password or a terminal escape
// sequence. The zero value is ready to use, and it is safe for concurrent use.
type Censor struct {
	hide atomic.Pointer[func(string) string] // hides the passwords of the active configuration
}

// Configure sets the configuration whose passwords are hidden. It reads password files, and so may block.
func (c *Censor) Configure(cfg *config.Cluster) {
	hide := redact.Censor(cfg)
	c.hide.Store(&hide)
}

// Wrap returns a log handler that sanitizes records before it passes them to h.
func (c *Censor) Wrap(h slog.Handler) slog.Handler { return censoredLog{h, c} }

// maxReason is the length in bytes of the longest text that is kept. Reasons go into heartbeats and the log.
const maxReason = 2000

// Clean returns a text without passwords, in one printable line of limited length. It never blocks.
func (c *Censor) Clean(text string) string {
	if text == "" {
		return ""
	}
	hide := redact.HidePasswords
	if known := c.hide.Load(); known != nil {
		hide = *known
	}
	return phrase.Truncate(hide(process.Printable(text)), maxReason)
}

// CleanOutput is Clean for a program's output.
func (c *Censor) CleanOutput(output api.Output) api.Output {
	return api.Output(c.Clean(string(output)))
}

// CleanProblem cleans the texts of a problem. The cause and the fix keep their line breaks.
func (c *Censor) CleanProblem(p problem.Problem) problem.Problem {
	p.Headline = c.Clean(p.Headline)
	p.Cause = c.cleanLines(p.Cause)
	p.Output = c.CleanOutput(p.Output)
	p.Fix = c.cleanLines(p.Fix)
	return p
}

func (c *Censor) cleanLines(text string) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		lines[i] = c.Clean(line)
	}
	return strings.Join(lines, "\n")
}

// CleanEvent cleans the events that quote a program or a server.
func (c *Censor) CleanEvent(ev protocol.Event) protocol.Event {
	switch e := ev.(type) {
	case protocol.Result:
		e.Reason = c.Clean(e.Reason)
		e.Output = c.CleanOutput(e.Output)
		return e
	case protocol.HookEnded:
		e.Failure = c.Clean(e.Failure)
		e.Output = c.CleanOutput(e.Output)
		return e
	case protocol.Checked:
		e.Reason = c.Clean(e.Reason)
		e.Output = c.CleanOutput(e.Output)
		return e
	case protocol.UnitWatched:
		e.Status = c.cleanUnit(e.Status)
		return e
	case protocol.UnitsExamined:
		e.Statuses = slices.Clone(e.Statuses)
		for i, status := range e.Statuses {
			e.Statuses[i] = c.cleanUnit(status)
		}
		return e
	case protocol.UnitStarted:
		e.Reason = c.Clean(e.Reason)
		e.Output = c.CleanOutput(e.Output)
		return e
	case protocol.Inspected:
		e.Missing = c.Clean(e.Missing)
		e.Part = c.Clean(e.Part)
		return e
	case protocol.DatabaseReported:
		e.Report.Error = c.Clean(e.Report.Error)
		e.Report.Output = c.CleanOutput(e.Report.Output)
		e.Report.Progress = c.Clean(e.Report.Progress)
		e.Report.Findings = c.cleanFindings(e.Report.Findings)
		return e
	case protocol.FenceResult:
		e.Reason = c.Clean(e.Reason)
		e.Output = c.CleanOutput(e.Output)
		return e
	case protocol.FenceHealth:
		e.Fix = c.Clean(e.Fix)
		e.Reason = c.Clean(e.Reason)
		e.Output = c.CleanOutput(e.Output)
		return e
	}
	return ev
}

func (c *Censor) cleanUnit(status unitstate.Status) unitstate.Status {
	status.Reason = c.Clean(status.Reason)
	status.Output = c.CleanOutput(status.Output)
	return status
}

// cleanFindings returns a cleaned copy: the agent keeps the original.
func (c *Censor) cleanFindings(findings []problem.Problem) (cleaned []problem.Problem) {
	for _, f := range findings {
		cleaned = append(cleaned, c.CleanProblem(f))
	}
	return cleaned
}

// CleanDirectors cleans the answers of real servers, in place.
func (c *Censor) CleanDirectors(all []status.Director) []status.Director {
	for i := range all {
		all[i].Error = c.Clean(all[i].Error)
		all[i].Output = c.CleanOutput(all[i].Output)
		for _, v := range all[i].Services {
			for j := range v.Servers {
				v.Servers[j].Reason = c.Clean(v.Servers[j].Reason)
				v.Servers[j].Output = c.CleanOutput(v.Servers[j].Output)
			}
		}
	}
	return all
}

// censoredLog is a log handler that sanitizes errors and free text. Names, which are one word, and stack
// traces are left unchanged.
type censoredLog struct {
	slog.Handler
	censor *Censor
}

func (h censoredLog) Handle(ctx context.Context, r slog.Record) error {
	clean := slog.NewRecord(r.Time, r.Level, redact.HidePasswords(process.Printable(r.Message)), r.PC)
	r.Attrs(func(a slog.Attr) bool {
		clean.AddAttrs(h.cleanAttr(a))
		return true
	})
	return h.Handler.Handle(ctx, clean)
}

func (h censoredLog) cleanAttr(a slog.Attr) slog.Attr {
	text := fmt.Sprint(a.Value)
	_, isError := a.Value.Any().(error)
	isFreeText := isError || a.Key == "reason" || a.Key == "output" || strings.Contains(text, " ")
	if isFreeText && a.Key != "stack" {
		a.Value = slog.StringValue(h.censor.Clean(text))
	}
	return a
}

func (h censoredLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	clean := make([]slog.Attr, len(attrs))
	for i, a := range attrs {
		clean[i] = h.cleanAttr(a)
	}
	return censoredLog{h.Handler.WithAttrs(clean), h.censor}
}

func (h censoredLog) WithGroup(name string) slog.Handler {
	return censoredLog{h.Handler.WithGroup(name), h.censor}
}
