package status

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
	"haven/internal/diag"
	"haven/internal/phrase"
	"haven/problem"
)

// CheckCommand returns the command "haven check".
func CheckCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:               "check [NAME]",
		Short:             "Show the results of the health checks",
		Long:              checkHelp,
		Example:           "  haven check\n  haven check haproxy",
		Args:              cli.RangeArgs(0, 1, "which check?"),
		ValidArgsFunction: completeCheck(env),
		RunE: env.WithStatus(func(_ *cobra.Command, names []string, report control.Report) error {
			checks := report.AllChecks()
			if len(names) == 1 {
				checks = slices.DeleteFunc(slices.Clone(checks), func(x api.CheckStatus) bool { return x.Name != names[0] })
				if len(checks) == 0 {
					return unknownCheckError(report.Status, names[0])
				}
			}

			switch {
			case env.JSON:
				env.PrintJSON(append([]api.CheckStatus{}, checks...))
			case len(checks) == 0:
				env.Printf("no health checks are configured\n")
			default:
				if len(names) == 1 {
					printNeeds(env, report.Status, names[0])
				}
				printChecks(env, report.Status, checks)
			}
			if slices.ContainsFunc(checks, func(x api.CheckStatus) bool { return x.State == api.CheckFailed }) {
				return cli.ExitCode(api.CodeError)
			}
			return nil
		}),
	}
}

// printNeeds prints the groups that need a check, and where they run.
func printNeeds(env *cli.Env, s api.Status, check string) {
	for _, g := range s.Groups {
		for _, n := range g.Needs {
			if n.Check != check {
				continue
			}
			how := ""
			if n.Weight > 0 {
				how = fmt.Sprintf(" with weight %d", n.Weight)
			}
			env.Printf("needed%[2]s by group %[1]s, which is %[3]s%[4]s\n", g.Name, how, g.State, phrase.On(g.Owner))
		}
	}
}

func printChecks(env *cli.Env, s api.Status, checks []api.CheckStatus) {
	rows := [][]string{{"CHECK", "NODE", "STATE", "SINCE", "MESSAGE"}}
	for _, x := range checks {
		state := string(x.State)
		since := "-"
		words := diag.Join(x.Reason, x.Output)
		switch x.State {
		case api.CheckOK:
			state = env.Paint(problem.OK, state)
		case api.CheckFailed:
			state = env.Paint(problem.Crit, "FAILED")
		case api.CheckUnknown:
			if words == "" && strings.Contains(x.Name, "/") {
				words = "the resource is not running, or is in maintenance"
			} else if words == "" {
				words = explainUnknownCheck(s, x.Node)
			}
		}
		if x.Since > 0 {
			since = env.FormatTime(x.Since)
		}
		rows = append(rows, []string{x.Name, x.Node, state, since, words})
	}
	env.PrintTable(rows...)
}

// explainUnknownCheck explains why a node's check has no result.
func explainUnknownCheck(s api.Status, node string) string {
	for _, n := range s.Nodes {
		if n.Name == node && !n.IsPresent() {
			return node + " is " + string(n.State)
		}
	}
	return "no result yet"
}

// checkNames returns the names of the checks, each once.
func checkNames(s api.Status) []string {
	var names []string
	for _, x := range s.AllChecks() {
		if !slices.Contains(names, x.Name) {
			names = append(names, x.Name)
		}
	}
	return names
}

func unknownCheckError(s api.Status, name string) error {
	names := checkNames(s)
	if len(names) == 0 {
		return cli.Errorf(api.CodeNoSuch, "unknown check %q: no health checks are configured", name)
	}
	return cli.Errorf(api.CodeNoSuch, "unknown check %q: choose from %s", name, strings.Join(names, ", "))
}

// completeCheck offers a check as the only argument.
func completeCheck(env *cli.Env) cobra.CompletionFunc {
	return cli.CompleteOne(func(cmd *cobra.Command) []string {
		return checkNames(env.CompletionStatus(cmd).Status)
	})
}
