package main

import "github.com/spf13/cobra"

func databaseCommand(env *Env) *cobra.Command {
	cmd := env.ParentCommand(&cobra.Command{
		Use:   "database",
		Short: "Show and set up replicated databases",
	}, databaseStatusCommand(env), databasePrepareCommand(env), databaseCopyCommand(env))
	// Without a verb it is status.
	cmd.Args = RangeArgs(0, 1, "which group?")
	cmd.RunE = func(cmd *cobra.Command, words []string) error { return databaseStatus(env, cmd, words) }
	cmd.FParseErrWhitelist.UnknownFlags = false
	return cmd
}
