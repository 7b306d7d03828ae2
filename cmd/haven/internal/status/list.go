package status

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
	"haven/control/goal"
	"haven/control/health"
	"haven/internal/phrase"
	"haven/problem"
)

// ListCommand returns the command "haven resource list".
func ListCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:               "list [GROUP…]",
		Short:             "List the groups in a table, one line each",
		Long:              listHelp,
		Example:           "  haven resource list",
		ValidArgsFunction: env.CompleteGroups(false),
		RunE: env.WithStatus(func(_ *cobra.Command, words []string, report control.Report) error {
			report, err := cli.FilterGroups(report, words)
			if err != nil {
				return err
			}
			if env.JSON {
				env.PrintJSON(report)
				return nil
			}
			rows := [][]string{{"GROUP", "STATE", "NODE", "FAILOVER", "STARTED", "FAILURES", "RESOURCES"}}
			for _, g := range report.Groups {
				g.Maintenance = g.Maintenance || report.Maintenance
				rows = append(rows, groupRow(env, g))
			}
			for _, c := range cli.Clones(report.Status) {
				if len(words) == 0 || slices.Contains(words, c.Name) {
					rows = append(rows, cloneRow(env, report.Status, c))
				}
			}
			env.PrintTable(rows...)
			if !report.Quorum {
				fmt.Fprintf(env.Err, "warning: %s has no quorum, so this may be out of date: see haven status\n", report.Node)
			}
			return nil
		}),
	}
}

func groupRow(env *cli.Env, g api.GroupStatus) []string {
	var names []string
	for _, r := range g.Resources {
		names = append(names, r.Name)
	}
	failures := 0
	for _, f := range g.Failures {
		failures += f.Count
	}
	failover := cmp.Or(g.Takeover, "-")
	if g.Takeover != "" && !health.Ready(g) {
		failover += ",at-risk"
	}
	isStarted := func(r api.ResourceStatus) bool { return r.State == api.ResourceRunning && !r.FoundStopped }
	started := countIf(g.Resources, isStarted)
	return []string{g.Name, env.Paint(groupState(g)), cmp.Or(g.Owner, "-"), failover,
		fmt.Sprintf("%d/%d", started, len(names)), strconv.Itoa(failures), phrase.Shorten(strings.Join(names, " "), 50)}
}

// cloneRow lists a clone like a group. It counts the nodes on which the clone runs, instead of resources.
func cloneRow(env *cli.Env, s api.Status, c cli.Clone) []string {
	nodes := c.Nodes(api.CheckOK)
	state := env.Paint(problem.OK, "running,clone")
	switch {
	case len(nodes) == 0 && len(c.Nodes(api.CheckFailed)) == 0:
		state = env.Paint(problem.Warn, "unknown,clone")
	case len(nodes) == 0:
		state = env.Paint(problem.Crit, "failed,clone")
	case !c.IsComplete(s):
		state = env.Paint(problem.Warn, "degraded,clone")
	}
	return []string{c.Name, state, cmp.Or(strings.Join(nodes, ","), "-"), "-", fmt.Sprintf("%d/%d", len(nodes), len(c.Checks)), "-", c.Unit}
}

// groupState returns the color and the state of a group. It is one word, for awk.
func groupState(g api.GroupStatus) (problem.Level, string) {
	state := string(goal.StateOf(g))
	switch {
	case g.Maintenance:
		return problem.Warn, state + ",maintenance"
	case g.Unmanaged:
		return problem.Warn, state + ",unmanaged"
	case g.Removed:
		return problem.Warn, state + ",deleted"
	case !g.ShouldRun():
		return problem.Warn, state + ",disabled"
	case goal.StateOf(g) == api.GroupRunning && slices.ContainsFunc(g.Resources, func(r api.ResourceStatus) bool { return r.Disabled }):
		return problem.Warn, state + ",partly-disabled"
	case goal.StateOf(g) == api.GroupRunning:
		return problem.OK, state
	}
	return problem.Crit, state
}
