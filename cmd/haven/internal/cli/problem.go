package cli

import (
	"fmt"
	"regexp"
	"strings"

	"haven/cluster/api"
	"haven/control/health"
	"haven/problem"
)

// Labels are aligned to the right, as in systemctl status.
const (
	labelFormat  = "%8s "
	detailIndent = 9 + 2 // of a wrapped line, to tell it from the next step of a fix
)

// FormatProblem lays out a problem for people: the level and the headline, then a labelled line for each detail.
// All commands show problems this way. On a terminal the text is wrapped, but no command is broken.
func (env *Env) FormatProblem(p problem.Problem) string {
	p = p.Fit()
	var b strings.Builder
	level := p.Level.String()
	fmt.Fprintln(&b, env.Wrap(env.Paint(p.Level, level)+": "+env.style(bold, p.Headline), len(level+": ")))

	write := func(label, text string, wrap func(label, line string) string) {
		for line := range strings.Lines(text) {
			fmt.Fprintln(&b, wrap(fmt.Sprintf(labelFormat, label), strings.TrimRight(line, "\n")))
			label = ""
		}
	}
	write("cause:", p.Cause, env.wrapText)
	write("output:", string(p.Output), env.wrapText)
	write("impact:", p.Impact, env.wrapText)
	if p.Since > 0 {
		write("since:", env.FormatTime(p.Since), env.wrapText)
	}
	if p.Retry > 0 {
		write("retry:", env.FormatTime(p.Retry), env.wrapText)
	}
	write("fix:", p.Fix, env.wrapFix)
	return b.String()
}

// FormatVerdict lays out the problems of a verdict, merged and worst first, or else its summary. The acknowledged
// ones follow.
func (env *Env) FormatVerdict(h health.Verdict) string {
	var b strings.Builder
	if len(h.Problems) == 0 {
		level := h.Level.String()
		fmt.Fprintln(&b, env.Wrap(env.Paint(h.Level, level)+": "+h.Summary, len(level+": ")))
	}
	for _, p := range health.Merge(h.Problems) {
		b.WriteString(env.FormatProblem(p))
	}
	for _, x := range h.Acknowledged {
		fmt.Fprintln(&b, "ACK: "+x.Headline)
		fmt.Fprintln(&b, env.wrapText(fmt.Sprintf(labelFormat, "reason:"), DescribeAcknowledgement(env, x.Acknowledgement)))
	}
	return b.String()
}

// DescribeAcknowledgement says why a problem is acknowledged, by whom, and for how long.
func DescribeAcknowledgement(env *Env, a api.Acknowledgement) string {
	until := "the problem changes"
	if a.Until != 0 {
		until = env.FormatTime(a.Until)
	}
	return fmt.Sprintf("%s (%s, until %s)", a.Reason, a.By, until)
}

func (env *Env) wrapText(label, line string) string { return env.Wrap(label+line, detailIndent) }

// shellPattern matches what prose does not have: an option, a path, an assignment, a pipe, or a well-known command.
var shellPattern = regexp.MustCompile(`(?:^| )(?:--?\w|['"$]|haven |systemctl )|[/=|&]`)

// wrapFix wraps only the prose before the first clause that may be a command. The terminal folds the rest, which keeps
// the command on one line for copying.
func (env *Env) wrapFix(label, line string) string {
	found := shellPattern.FindStringIndex(line)
	if found == nil {
		return env.wrapText(label, line)
	}
	before := line[:found[0]+1]
	end := max(strings.LastIndex(before, ": "), strings.LastIndex(before, "; "))
	if end < 0 {
		return label + line
	}
	prose, command := line[:end+1], line[end+1:]
	return env.fill(append(wordPattern.FindAllString(label+prose, -1), command), detailIndent)
}
