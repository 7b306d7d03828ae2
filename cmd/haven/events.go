package main

import (
	"context"

	"github.com/spf13/cobra"
)

func (c *cli) eventsCommand() *cobra.Command {
	var follow bool
	cmd := &cobra.Command{
		Use:     "events",
		Short:   "Print this node's events, one per line",
		Example: "  haven events --follow",
		Args:    none, ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			client := c.client()
			defer client.Close()
			if follow {
				for r, err := range client.Events(cmd.Context(), 0) {
					if err != nil {
						if cmd.Context().Err() == context.Canceled {
							return nil // an interrupt is the normal way to end
						}
						return err
					}
					if c.json {
						c.printJSON(r)
					} else {
						c.printRecord(r)
					}
				}
				return nil
			}
			records, err := client.History(cmd.Context(), "", 0)
			if err != nil {
				return err
			}
			for _, r := range records {
				if c.json {
					c.printJSON(r)
				} else {
					c.printRecord(r)
				}
			}
			return nil
		},
	}
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "keep printing new events until interrupted")
	return cmd
}
