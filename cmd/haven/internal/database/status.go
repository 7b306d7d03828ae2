package database

import (
	"cmp"
	"slices"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control/health"
	"haven/problem"
)

func databaseStatusCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:               "status [GROUP]",
		Short:             "Show database roles, replication lag and failover readiness",
		Long:              statusHelp,
		Example:           "  haven database\n  haven database status db",
		Args:              cli.RangeArgs(0, 1, "which group?"),
		ValidArgsFunction: env.CompleteGroup,
		RunE:              func(cmd *cobra.Command, words []string) error { return databaseStatus(env, cmd, words) },
	}
}

func databaseStatus(env *cli.Env, cmd *cobra.Command, words []string) error {
	report, err := env.Dial().Status(cmd.Context())
	if err != nil {
		return err
	}
	report, err = cli.FilterGroups(report, words)
	if err != nil {
		return err
	}

	all := health.Databases(report.Status)
	switch {
	case len(all) == 0 && len(words) > 0:
		return cli.Errorf(api.CodeNoSuch, "group %s has no replicated database: its line has no primary::UNIT", words[0])
	case env.JSON:
		env.PrintJSON(append([]health.Database{}, all...))
	case len(all) == 0:
		env.Printf("there is no replicated database: no group's line has primary::UNIT\n")
	}

	var result error
	for i, d := range all {
		problems := report.Health.About(report.Status, []string{d.Group})
		if problems.Level != problem.OK {
			result = cli.ExitCode(api.CodeError)
		}
		if !env.JSON {
			if i > 0 {
				env.Printf("\n")
			}
			printDatabase(env, d, problems)
		}
	}
	return result
}

func printDatabase(env *cli.Env, d health.Database, h health.Verdict) {
	env.Printf("%s (%s): %s\n", d.Group, d.Kind(), d.Risk())
	rows := [][]string{{"NODE", "ROLE", "REPLICATION", "CAN TAKE OVER"}}
	for _, x := range d.Servers {
		rows = append(rows, []string{x.Node, x.RoleText(), cmp.Or(x.Sync, "-"), cmp.Or(x.Takeover(), "-")})
	}
	if d.VersionsDiffer() {
		rows[0] = slices.Insert(rows[0], 1, "VERSION")
		for i, x := range d.Servers {
			rows[i+1] = slices.Insert(rows[i+1], 1, cmp.Or(x.Version, "-"))
		}
	}
	env.PrintTable(rows...)
	for _, x := range d.Servers {
		for _, path := range x.DivergedBackups {
			env.Printf("moved aside on %s: %s (from before it became a replica; remove it when you no longer need it)\n",
				x.Node, path)
		}
	}
	if h.Level != problem.OK {
		env.Printf("%s", env.FormatVerdict(h))
	}
}
