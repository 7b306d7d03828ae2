// Package history implements haven history.
package history

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
)

// Command returns the command "haven history".
func Command(env *cli.Env) *cobra.Command {
	var limit int
	var from string
	var follow bool
	cmd := &cobra.Command{
		Use:   "history [GROUP]",
		Short: "Show the history of the cluster or a group, oldest first",
		Long:  historyHelp,
		Example: `  haven history --since "last night"    # since 18:00 yesterday
  haven history web --follow`,
		Args:              cli.RangeArgs(0, 1, "of which group?"),
		ValidArgsFunction: env.CompleteGroup,
		RunE: func(cmd *cobra.Command, words []string) error {
			if limit < 0 {
				return cli.Usagef("--limit %d: expected 0 or more", limit)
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
			records, group, err := fetchRecords(cmd.Context(), client, strings.Join(words, ""), limit)
			if err != nil {
				return err
			}
			var newest uint64
			if len(records) > 0 {
				newest = records[len(records)-1].Seq
			}
			if !env.JSON {
				records = control.Deduplicate(records)
			}
			records = slices.DeleteFunc(records, func(r control.Record) bool { return r.Timestamp < begin })
			if !follow {
				printHistory(env, records, begin)
				return nil
			}
			for _, r := range records {
				printEvent(env, r)
			}
			return followEvents(cmd.Context(), env, client, newest, group)
		},
	}
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "keep printing new records until interrupted")
	cmd.Flags().IntVarP(&limit, "limit", "n", 0, "show only the newest `N` records")
	cmd.Flags().StringVar(&from, "since", "",
		"show only records after this `time`: \"last night\", yesterday, today, 2h, 3d, 03:00 or \"2026-03-14 02:00\"")
	return cmd
}

// fetchRecords returns the newest records of the group that name stands for, or of all groups if name is empty. A
// removed group may still have records, so the name is resolved only if there are none.
func fetchRecords(ctx context.Context, client *control.Client, name string, limit int) (_ []control.Record, group string, _ error) {
	records, err := client.History(ctx, name, limit)
	if err != nil || len(records) > 0 || name == "" {
		return records, name, err
	}
	report, err := client.Status(ctx)
	if err != nil {
		return nil, "", err
	}
	g, _, err := cli.FindGroup(report.Status, name)
	if err != nil {
		return nil, "", err
	}
	records, err = client.History(ctx, g.Name, limit)
	return records, g.Name, err
}

// printHistory prints the records since begin, which is in Unix milliseconds, or 0.
func printHistory(env *cli.Env, records []control.Record, begin int64) {
	switch {
	case env.JSON:
		env.PrintJSON(records)
	case len(records) > 0:
		for _, r := range records {
			printRecord(env, r)
		}
	case begin > 0:
		env.Printf("no events recorded since %s\n", env.FormatTime(begin))
	default:
		env.Printf("no events recorded\n")
	}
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

// followEvents prints the events of a group, or all, that follow the one with the Seq after, until ctx ends.
func followEvents(ctx context.Context, env *cli.Env, client *control.Client, after uint64, group string) error {
	for r, err := range client.Events(ctx, after) {
		if err != nil {
			if ctx.Err() == context.Canceled {
				return nil // an interrupt is the normal way to end
			}
			return err
		}
		if group == "" || slices.Contains(slices.Collect(r.Groups()), group) {
			printEvent(env, r)
		}
	}
	return nil
}

func printEvent(env *cli.Env, r control.Record) {
	if env.JSON {
		env.PrintJSON(r)
		return
	}
	printRecord(env, r)
}
