package main

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/control"
	"haven/control/health"
)

func databaseStatusCommand(env *Env) *cobra.Command {
	return &cobra.Command{
		Use:   "status [GROUP]",
		Short: "Show roles, lag, what a failover would lose, and who could take over",
		Long: `Shows each replicated database: what the loss of its primary would cost now, the role and
the lag of each server, which of them could take over and why not, and data that is kept aside.
The word status may be left out.

Exit codes: 0 no database has a problem, 1 one has, 105 there is no such database.`,
		Example: "  haven database\n  haven database status db",
		Args:    RangeArgs(0, 1, "which group?"), ValidArgsFunction: env.completeGroup,
		RunE: func(cmd *cobra.Command, words []string) error { return databaseStatus(env, cmd, words) },
	}
}

func databaseStatus(env *Env, cmd *cobra.Command, words []string) error {
	client := env.Dial()
	defer client.Close()
	report, err := client.Status(cmd.Context())
	if err != nil {
		return err
	}
	report, err = FilterGroups(report, words)
	if err != nil {
		return err
	}
	all := health.Databases(report.Status)
	switch {
	case len(all) == 0 && len(words) > 0:
		return Errorf(api.CodeNoSuch, "group %s has no replicated database: its line has no primary::UNIT", words[0])
	case env.JSON:
		env.PrintJSON(append([]health.Database{}, all...))
	case len(all) == 0:
		env.Printf("there is no replicated database: no group's line has primary::UNIT\n")
	}
	var result error
	for i, d := range all {
		problems := report.Health.About(report.Status, []string{d.Group})
		if problems.Level != health.OK {
			result = ExitCode(api.CodeError)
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

func printDatabase(env *Env, d health.Database, h health.Verdict) {
	env.Printf("%s (%s): %s\n", d.Group, d.Kind(), d.Risk())
	rows := [][]string{{"NODE", "ROLE", "REPLICATION", "CAN TAKE OVER"}}
	for _, x := range d.Servers {
		rows = append(rows, []string{x.Node, x.RoleText(), cmp.Or(x.Sync, "-"), cmp.Or(x.Takeover(), "-")})
	}
	env.PrintTable(rows...)
	for _, x := range d.Servers {
		for _, path := range x.KeptAside {
			env.Printf("kept aside on %s: %s (from before it became a replica; remove it when you no longer need it)\n", x.Node, path)
		}
	}
	if h.Level != health.OK {
		printVerdict(env, h)
	}
}

// database prints the two lines that haven status has for a database.
func (t *statusText) database(d health.Database) {
	t.line("        %s: %s", d.Kind(), d.Risk())
	var servers []string
	for _, x := range d.Servers {
		text := x.Node + " " + x.RoleText()
		notes := []string{x.Sync}
		if len(x.KeptAside) > 0 {
			notes = append(notes, "data kept aside")
		}
		notes = slices.DeleteFunc(notes, func(s string) bool { return s == "" })
		if len(notes) > 0 {
			text += " (" + strings.Join(notes, ", ") + ")"
		}
		servers = append(servers, text)
	}
	t.line("        %s", strings.Join(servers, ", "))
}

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
