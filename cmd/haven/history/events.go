package history

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"haven/cmd/haven/cli"
	"haven/control"
)

// EventsCommand returns the command "haven events", the former name of haven history --follow.
func EventsCommand(env *cli.Env) *cobra.Command {
	var follow bool
	cmd := &cobra.Command{
		Use:     "events",
		Short:   "Print this node's events, one per line",
		Example: "  haven events --follow",
		RunE: func(cmd *cobra.Command, _ []string) error {
			client := env.Dial()
			if follow {
				return followEvents(cmd.Context(), env, client, 0, "")
			}

			records, err := client.History(cmd.Context(), "", 0)
			if err != nil {
				return err
			}
			for _, r := range records {
				printEvent(env, r)
			}
			return nil
		},
	}
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "keep printing new events until interrupted")
	return cmd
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
