package history

import (
	"context"

	"github.com/spf13/cobra"

	"haven/cmd/haven/cli"
	"haven/control"
)

// EventsCommand returns the command "haven events".
func EventsCommand(env *cli.Env) *cobra.Command {
	var follow bool
	cmd := &cobra.Command{
		Use:               "events",
		Short:             "Print this node's events, one per line",
		Example:           "  haven events --follow",
		Args:              cli.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			client := env.Dial()
			defer client.Close()
			if follow {
				return followEvents(cmd.Context(), env, client)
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

// followEvents prints events as they happen, until ctx ends.
func followEvents(ctx context.Context, env *cli.Env, client *control.Client) error {
	for r, err := range client.Events(ctx, 0) {
		if err != nil {
			if ctx.Err() == context.Canceled {
				return nil // an interrupt is the normal way to end
			}
			return err
		}
		printEvent(env, r)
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
