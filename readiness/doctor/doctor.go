// Package doctor checks a machine for common causes of outages, such as a program that removes
// addresses, or a second cluster manager. It reads files and runs queries, and changes nothing.
// Only [Machine.TryChecks] and [Machine.ProbeResources] run the operator's own programs.
package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/agents"
	"haven/config"
	"haven/control"
	"haven/internal/diag"
	"haven/problem"
)

// oneFinding returns a single problem whose headline needs no further cause.
func oneFinding(fix, format string, a ...any) []problem.Problem {
	return []problem.Problem{{Headline: fmt.Sprintf(format, a...), Fix: fix}}
}

// runChecks carries out every check, and adds what the daemon has found by itself.
func runChecks(ctx context.Context, m *Machine) (found []problem.Problem) {
	for _, c := range checks {
		found = append(found, c.run(ctx, m)...)
	}
	for _, p := range m.Observed {
		sameKey := func(other problem.Problem) bool { return other.Key() == p.Key() }
		checkedAgain := declared[p.Code] || slices.ContainsFunc(found, sameKey)
		if p.Level != problem.OK && !checkedAgain {
			found = append(found, p)
		}
	}
	return found
}

// Diagnose runs all checks on a machine. If files is set, it also collects the files for a bug report.
func Diagnose(ctx context.Context, m *Machine, version string, files bool) control.Diagnosis {
	limitPrograms(m, runTimeout)
	e := control.Diagnosis{Node: m.Node, Version: version, Findings: runChecks(ctx, m), Facts: collectFacts(ctx, m)}
	if err := m.whyIncomplete(ctx); err != nil {
		e.Findings = append(e.Findings, NotChecked(m.Node, err))
	}
	if files {
		e.Files = collectFiles(ctx, m)
	}
	e.Timestamp = time.Now().UnixMilli()
	return e
}

// NotChecked returns the problem of a node whose checks have not been completed.
func NotChecked(node string, reason error) problem.Problem {
	why := diag.Of(reason)
	return kindNotChecked.complete(node, problem.Problem{
		Headline: "Haven cannot check for faults that would break a failover",
		Cause:    why.Cause,
		Output:   why.Output,
		Fix:      "check the load with uptime and the memory with free; then run haven doctor",
	})
}

// AddProblem records why the configuration cannot be used.
func (m *Machine) AddProblem(err error) {
	var problems problem.List
	if !errors.As(err, &problems) {
		problems = problem.List{{Headline: err.Error()}}
	}
	for _, p := range problems {
		p.Code = config.Invalid
		m.Problems = append(m.Problems, p)
	}
}

// checkConfiguration reports the errors and warnings from reading the configuration.
func checkConfiguration(_ context.Context, m *Machine) (found []problem.Problem) {
	for _, p := range m.Problems {
		if p.Code == config.Consequence {
			continue
		}
		f := configurationFinding(p)
		blocking := p.Code == config.Invalid || p.Code == config.Unusable || p.Code == agents.MissingPrerequisite
		if blocking && m.Daemon == nil { // a running cluster already keeps the groups on other nodes
			f.Level = problem.Crit
		}
		if m.Cluster != nil && m.Cluster.IsWitness(m.Node) {
			f.Impact = "the witness may expose secrets, or not work as intended" // a witness runs no groups
		}
		found = append(found, f)
	}
	return found
}

// configurationFinding converts a problem that verify reports. Its text can have any length, because agents and other
// programs write parts of the text. A text that is too long for a headline becomes the first cause.
func configurationFinding(p problem.Problem) problem.Problem {
	f := problem.Problem{
		Code:     p.Code,
		Subject:  p.Subject,
		Headline: strings.Join(strings.Fields(p.Headline), " "),
		Cause:    p.Cause,
		Output:   p.Output,
		Fix:      cmp.Or(p.Fix, "run haven configure verify on that node to see the file and line"),
	}
	place := "the configuration"
	if p.File != "" && p.Line > 0 {
		place = fmt.Sprintf("%s:%d", p.File, p.Line)
		f.Cause = strings.TrimSpace(p.Cause + "\nsee " + place)
	}
	if len(f.Headline) > problem.MaxHeadline {
		f.Cause = strings.TrimSpace(f.Headline + "\n" + p.Cause)
		f.Headline = "there is a problem in " + place
	}
	return f
}

// checkMonitoring finds a cluster without alerts and metrics.
func checkMonitoring(_ context.Context, m *Machine) []problem.Problem {
	if m.Cluster == nil || m.Cluster.IsWitness(m.Node) { // a witness does not know the alerts
		return nil
	}
	if m.Replaces != "" { // monitoring has no bearing on a migration, and the fix needs a running daemon
		return nil
	}
	if len(m.Cluster.Alerts) > 0 || m.Cluster.Metrics != "" {
		return nil
	}
	return []problem.Problem{{
		Headline: "failures are not reported",
		Cause:    "there are no [alerts] and no metrics",
		Fix:      "haven configure set alerts.me.email=YOU@example.org, then haven alerts test",
	}}
}
