package status

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
	"haven/control/health"
	"haven/internal/phrase"
	"haven/problem"
)

// replicaStats returns how many replicas are connected and in sync, of how many, and their largest lag in seconds.
func replicaStats(r control.Report) (inSync, all, lag int) {
	for _, d := range health.Databases(r.Status) {
		all += max(len(d.Servers)-1, 0)
		for _, x := range d.Servers {
			if x.InSync && x.Connected {
				inSync++
			}
			lag = max(lag, int(x.Lag/1000))
		}
	}
	return inSync, all, lag
}

// This file makes `haven status -s` a plugin for Nagios and its relatives:
// https://www.monitoring-plugins.org/doc/guidelines.html

// pluginUnknown is the level of a plugin that could not determine the status.
const pluginUnknown problem.Level = 3

var pluginStates = [...]string{problem.OK: "OK", problem.Warn: "WARNING", problem.Crit: "CRITICAL", pluginUnknown: "UNKNOWN"}

// maxPluginText is the length of the summary in bytes that leaves room for the performance data: NRPE 2 cuts a line
// at 1024.
const maxPluginText = 750

var pluginFlag = regexp.MustCompile(`^(-w*s|--simple-status($|=[1tT]))`)

// IsPluginCall reports whether the arguments ask for `status -s`. It works for arguments that cannot be parsed, too.
func IsPluginCall(args []string) bool {
	return slices.Contains(args, "status") && slices.ContainsFunc(args, pluginFlag.MatchString)
}

// runPlugin prints the verdict on the named groups, or on all. timeout is a time or, as other plugins take it, a
// number of seconds.
func runPlugin(ctx context.Context, env *cli.Env, client *control.Client, words []string, timeout string) error {
	limit, err := time.ParseDuration(timeout)
	if err != nil {
		limit, err = time.ParseDuration(timeout + "s")
	}
	if err != nil || limit <= 0 {
		return cli.Usagef("invalid --timeout %q: expected seconds, or a duration such as 500ms", timeout)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	report, err := client.Status(ctx)
	if err != nil {
		return err
	}
	report, err = cli.FilterGroups(report, words)
	if err != nil {
		return err
	}
	printPlugin(env, report.Health, performanceData(report))
	return cli.ExitCode(report.Health.Level)
}

// ReportPluginError prints why there is no status, and returns the exit code. A daemon that is down or cannot start is
// a finding, and critical: this node takes nothing over. Everything else says nothing about the cluster.
func ReportPluginError(env *cli.Env, e *control.Error) int {
	level := pluginUnknown
	if e.Code == api.CodeDisconnected || e.Code == api.CodeUnavailable {
		level = problem.Crit
	}
	printPlugin(env, health.Verdict{Level: level, Summary: e.Text}, "")
	return int(level)
}

func printPlugin(env *cli.Env, h health.Verdict, data string) {
	if env.JSON {
		env.PrintJSON(h)
		return
	}
	text := strings.Join(strings.Fields(strings.ReplaceAll(h.Summary, "|", "/")), " ") // a bar begins the performance data
	text = phrase.Truncate(text, maxPluginText)
	env.Printf("CLUSTER %s: %s%s\n", pluginStates[h.Level], text, data)
}

// performanceData returns a bar and the figures, each as label=value;warn;crit;min;max. The labels are always the same,
// because some graphers cannot add one later.
func performanceData(r control.Report) string {
	var b strings.Builder
	add := func(label string, value, most int) {
		fmt.Fprintf(&b, " %s=%d;;;0", label, value)
		if most > 0 {
			fmt.Fprintf(&b, ";%d", most)
		}
	}
	checks := r.AllChecks()
	add("problems", len(r.Health.Problems), 0)
	add("nodes_present", countIf(r.Nodes, api.NodeStatus.IsPresent), len(r.Nodes))
	add("groups_running", countIf(r.Groups, func(g api.GroupStatus) bool { return g.State == api.GroupRunning }), len(r.Groups))
	add("checks_failed", countIf(checks, func(x api.CheckStatus) bool { return x.State == api.CheckFailed }), len(checks))
	add("links_up", countIf(r.Links, func(l health.Link) bool { return l.Up }), len(r.Links))
	add("failure_tolerance", r.FailureTolerance, 0)
	inSync, replicas, lag := replicaStats(r)
	add("replicas_in_sync", inSync, replicas)
	add("replica_lag_seconds", lag, 0)
	return " |" + b.String()
}

func countIf[T any](all []T, is func(T) bool) (n int) {
	for _, x := range all {
		if is(x) {
			n++
		}
	}
	return n
}
