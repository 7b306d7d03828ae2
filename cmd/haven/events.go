package main

import (
	"context"

	"github.com/spf13/cobra"

	"haven/control"
)

func (c *cli) eventsCommand() *cobra.Command {
	var follow bool
	cmd := &cobra.Command{
		Use:     "events",
		Short:   "Print this node's events, one per line",
		Example: "  haven events --follow",
		Args:    NoArgs, ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			client := c.Dial()
			defer client.Close()
			if follow {
				return c.followEvents(cmd.Context(), client)
			}
			records, err := client.History(cmd.Context(), "", 0)
			if err != nil {
				return err
			}
			for _, r := range records {
				c.printEvent(r)
			}
			return nil
		},
	}
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "keep printing new events until interrupted")
	return cmd
}

// followEvents prints events as they happen, until ctx ends.
func (c *cli) followEvents(ctx context.Context, client *control.Client) error {
	for r, err := range client.Events(ctx, 0) {
		if err != nil {
			if ctx.Err() == context.Canceled {
				return nil // an interrupt is the normal way to end
			}
			return err
		}
		c.printEvent(r)
	}
	return nil
}

func (c *cli) printEvent(r control.Record) {
	if c.JSON {
		c.PrintJSON(r)
		return
	}
	c.printRecord(r)
}
