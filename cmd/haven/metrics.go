package main

import (
	"github.com/spf13/cobra"
)

func (c *cli) metricsCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "metrics",
		Short:   "Print this node's Prometheus metrics",
		Example: "  haven metrics | grep haven_group_state",
		Long: `Prints this node's metrics in Prometheus' text format. With metrics = ":9694" in the
configuration every node also serves them over HTTP.`,
		Args: none, ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			client := c.client()
			defer client.Close()
			text, err := client.Metrics(cmd.Context())
			if err != nil {
				return err
			}
			c.printf("%s", text)
			return nil
		},
	}
}
