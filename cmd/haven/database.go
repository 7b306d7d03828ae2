package main

import "github.com/spf13/cobra"

func (c *cli) databaseCommand() *cobra.Command {
	cmd := c.ParentCommand(&cobra.Command{
		Use:   "database",
		Short: "Show and set up replicated databases",
	}, c.databaseStatusCommand(), c.databasePrepareCommand(), c.databaseCopyCommand())
	// Without a verb it is status.
	cmd.Args = RangeArgs(0, 1, "which group?")
	cmd.RunE = func(cmd *cobra.Command, words []string) error { return c.databaseStatus(cmd, words) }
	cmd.FParseErrWhitelist.UnknownFlags = false
	return cmd
}
