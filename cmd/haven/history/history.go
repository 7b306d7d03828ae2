// Package history implements haven history and haven events.
package history

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/cli"
	"haven/control"
)

// Command returns the command "haven history".
func Command(env *cli.Env) *cobra.Command {
	var limit int
	var from string
	cmd := &cobra.Command{
		Use:   "history [GROUP]",
		Short: "Show the history of the cluster or a group, oldest first",
		Long: `Shows the cluster's decisions: orders and who gave them, where groups moved and why, and
failures. It also shows when groups started and stopped on any node, outages, and problems that
lasted. Every node keeps the last few thousand records, also across restarts. Local events appear
only in the history of the node that saw them.

  haven history --since "last night"
  haven history web --since 2h`,
		Args:              cli.RangeArgs(0, 1, "of which group?"),
		ValidArgsFunction: env.CompleteGroup,
		RunE: func(cmd *cobra.Command, words []string) error {
			if limit < 0 {
				return cli.Usagef("--limit %d: a number from 0", limit)
			}
			var begin int64
			if cmd.Flags().Changed("since") {
				t, err := parseSince(from, env.Now().In(env.Zone))
				if err != nil {
					return err
				}
				begin = t.UnixMilli()
			}

			client := env.Dial()
			defer client.Close()
			group := ""
			if len(words) == 1 {
				group = words[0]
			}

			records, err := client.History(cmd.Context(), group, limit)
			if err != nil {
				return err
			}
			// A removed group may still have records, so check the name only if there are none.
			if len(records) == 0 && group != "" {
				report, err := client.Status(cmd.Context())
				if err != nil {
					return err
				}
				if _, _, err := cli.FindGroup(report.Status, group); err != nil {
					return err
				}
			}
			if !env.JSON {
				records = control.Deduplicate(records)
			}
			records = slices.DeleteFunc(records, func(r control.Record) bool { return r.Timestamp < begin })
			if env.JSON {
				env.PrintJSON(records)
				return nil
			}

			for _, r := range records {
				printRecord(env, r)
			}
			switch {
			case len(records) > 0:
			case begin > 0:
				env.Printf("no events recorded since %s\n", env.FormatTime(begin))
			default:
				env.Printf("no events recorded\n")
			}
			return nil
		},
	}
	cmd.Flags().IntVarP(&limit, "limit", "n", 0, "only the newest N; 0: all that are kept")
	cmd.Flags().StringVar(&from, "since", "",
		"only records newer than this: \"last night\", yesterday, 2h, 3d, 03:00, \"2026-03-14 02:00\"")
	return cmd
}

func printRecord(env *cli.Env, r control.Record) {
	env.Printf("%s  %s%s\n", env.FormatTimeMillis(r.Timestamp), levelPrefix(r.Level), r.Describe())
}

func levelPrefix(level api.NoticeLevel) string {
	switch level {
	case api.LevelWarn, api.LevelError:
		return strings.ToUpper(string(level)) + " "
	}
	return ""
}
