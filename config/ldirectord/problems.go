package ldirectord

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"haven/config"
	"haven/internal/phrase"
	"haven/problem"
)

// reader collects the settings and problems of one file.
type reader struct {
	file             string
	errors, warnings problem.List
	repeatedWarnings map[string]*repeatedWarning
	odd              config.OddLines

	ctx      context.Context
	resolver Resolver
	hosts    map[string]lookupResult // names resolved so far
	names    map[netip.Addr][]string // of servers

	global       options
	blocks       []*block
	serverCount  int // servers so far
	hasPingCheck bool
}

// repeatedWarning is a warning that is reported once per file, however many lines it concerns.
type repeatedWarning struct {
	problem.Problem
	lines map[int]bool
}

func (r *reader) fail(p problem.Place, what, fix string) {
	switch {
	case len(r.errors) < maxProblems:
		r.errors = append(r.errors, problem.Problem{Place: p, Headline: truncate(what), Fix: truncate(fix)})
	case len(r.errors) == maxProblems:
		r.errors = append(r.errors, problem.Problem{
			File: r.file, Line: max(p.Line, r.errors[len(r.errors)-1].Line),
			Headline: fmt.Sprintf("more than %d errors; the rest of the file is not checked", maxProblems),
		})
	}
}

func (r *reader) warn(p problem.Place, what, fix string) {
	r.warnings = config.LimitProblems(append(r.warnings, problem.Problem{Place: p, Headline: truncate(what), Fix: truncate(fix)}))
}

// truncate truncates a long message and replaces control characters.
func truncate(s string) string {
	const maxLength = 400
	return phrase.Truncate(printable(s), maxLength)
}

// warnOnce warns about the first of many lines and counts the others.
func (r *reader) warnOnce(p problem.Place, what, fix string) {
	n := r.repeatedWarnings[what]
	if n == nil && len(r.repeatedWarnings) >= maxProblems {
		r.warn(p, what, fix)
		return
	}
	if n == nil {
		n = &repeatedWarning{
			Place: p, Headline: truncate(what), Fix: truncate(fix),
			lines: map[int]bool{},
		}
		r.repeatedWarnings[what] = n
	}
	n.lines[p.Line] = true
}

// warnIgnored is warnOnce for a directive that has no effect on any service.
func (r *reader) warnIgnored(p problem.Place, what string) {
	r.warnOnce(p, what, "")
	if n := r.repeatedWarnings[what]; n != nil {
		n.Code = config.Consequence
	}
}

// finish puts the problems in the order of the file.
func (r *reader) finish() {
	for _, n := range r.repeatedWarnings {
		switch len(n.lines) {
		case 1:
		case 2:
			n.Headline += " (and in one more line)"
		default:
			n.Headline += fmt.Sprintf(" (and in %d more lines)", len(n.lines)-1)
		}
		r.warnings = append(r.warnings, n.Problem)
	}
	r.warnings = append(r.warnings, r.odd.Warnings()...)
	r.odd.Annotate(r.errors)
	byLine := func(a, b problem.Problem) int {
		return cmp.Or(a.Line-b.Line, a.Column-b.Column, strings.Compare(a.Headline, b.Headline))
	}
	slices.SortStableFunc(r.errors, func(a, b problem.Problem) int { return a.Line - b.Line })
	slices.SortFunc(r.warnings, byLine)
}

// linePlace returns the place of a line. It hides passwords and truncates a long line.
func (r *reader) linePlace(number int, text string) problem.Place {
	return problem.Line(r.file, number, phrase.Truncate(redact(text), maxExcerpt))
}

// secretLine matches a line with a password, even if the directive is misspelled.
var secretLine = regexp.MustCompile(`^([ \t#]*(?i:[a-z_]*(?:pass?w|secret)[a-z_]*)[ \t]*=?)[ \t]*[^ \t].*$`)

// redact keeps passwords off the terminal and out of the log.
func redact(line string) string { return secretLine.ReplaceAllString(line, `$1"…"`) }
