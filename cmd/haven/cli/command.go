package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// ParentCommand sets up a command that only has subcommands. By default cobra would print help for an
// unknown subcommand and report success.
func (env *Env) ParentCommand(cmd *cobra.Command, verbs ...*cobra.Command) *cobra.Command {
	cmd.AddCommand(verbs...)
	cmd.Args = cobra.ArbitraryArgs
	cmd.DisableFlagsInUseLine = true
	cmd.SuggestionsMinimumDistance = 2
	cmd.FParseErrWhitelist.UnknownFlags = true // they belong to the unknown verb
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return UnknownCommandError(cmd, args) }
	cmd.SetHelpFunc(func(cmd *cobra.Command, _ []string) {
		if rest := cmd.Flags().Args(); cmd.HasSubCommands() && len(rest) > 0 {
			env.HelpError = UnknownCommandError(cmd, rest)
			return
		}
		ShowHelp(cmd)
	})
	return cmd
}

// ShowHelp prints a command's description and usage.
func ShowHelp(cmd *cobra.Command) {
	out := cmd.OutOrStdout()
	text := cmd.Long
	if text == "" {
		text = cmd.Short
	}
	fmt.Fprintf(out, "%s\n\n%s", strings.TrimSpace(text), cmd.UsageString())
}

// UnknownCommandError returns the usage error for a missing or unknown subcommand, with suggestions.
func UnknownCommandError(cmd *cobra.Command, args []string) error {
	var verbs []string
	for _, v := range cmd.Commands() {
		if v.IsAvailableCommand() {
			verbs = append(verbs, v.Name())
		}
	}
	if len(args) == 0 && !cmd.HasParent() {
		return Usagef("missing command: one of %s; try haven status or haven --help", strings.Join(verbs, ", "))
	}
	if len(args) == 0 {
		return Usagef("%s: missing command: one of %s (%s --help)",
			cmd.CommandPath(), strings.Join(verbs, ", "), cmd.CommandPath())
	}

	near := cmd.SuggestionsFor(args[0])
	for _, noun := range cmd.Root().Commands() {
		for _, v := range noun.Commands() {
			if noun != cmd && v.IsAvailableCommand() && v.Name() == args[0] {
				near = append(near, v.CommandPath())
			}
		}
	}
	if len(near) == 0 {
		return Usagef("%s has no %q: one of %s", cmd.CommandPath(), args[0], strings.Join(verbs, ", "))
	}
	return Usagef("%s has no %q: did you mean %s?", cmd.CommandPath(), args[0], strings.Join(near, " or "))
}

// MaintenanceText is the help text that the maintenance of groups and of nodes share.
const MaintenanceText = `In maintenance nothing is started, stopped or monitored, and addresses stay even when the
daemon ends: the daemons can be stopped, updated and started under running services.
When maintenance ends, Haven probes the resources before it acts.`

// MinArgs requires at least n arguments. question asks for the missing ones in the error.
func MinArgs(n int, question string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < n {
			return Usagef("%s: %s (%s)", cmd.CommandPath(), question, cmd.UseLine())
		}
		return nil
	}
}

// RangeArgs requires low to high arguments. question asks for the missing ones in the error.
func RangeArgs(low, high int, question string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < low {
			return Usagef("%s: %s (%s)", cmd.CommandPath(), question, cmd.UseLine())
		}
		if len(args) > high {
			return Usagef("%s: unexpected argument %q (%s)", cmd.CommandPath(), args[high], cmd.UseLine())
		}
		return nil
	}
}

// NoArgs rejects any argument.
func NoArgs(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return Usagef("%s takes no argument, but got %q", cmd.CommandPath(), args[0])
	}
	return nil
}
