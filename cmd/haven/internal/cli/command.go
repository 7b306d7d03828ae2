package cli

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"haven/control"
)

// ParentCommand sets up a command that only has subcommands. By default cobra would print help for an
// unknown subcommand and report success. A verb whose Use names no arguments accepts none.
func (env *Env) ParentCommand(cmd *cobra.Command, verbs ...*cobra.Command) *cobra.Command {
	for _, verb := range verbs {
		if verb.Args == nil && !namesArguments(verb.Use) {
			verb.Args = NoArgs
			verb.ValidArgsFunction = cobra.NoFileCompletions
		}
	}
	cmd.AddCommand(verbs...)
	cmd.Args = cobra.ArbitraryArgs
	cmd.DisableFlagsInUseLine = true
	cmd.FParseErrWhitelist.UnknownFlags = true // unknown flags belong to the unknown verb
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return subcommandError(cmd, args) }
	cmd.SetHelpFunc(func(cmd *cobra.Command, _ []string) {
		if rest := cmd.Flags().Args(); cmd.HasSubCommands() && len(rest) > 0 {
			env.HelpError = subcommandError(cmd, rest)
			return
		}
		ShowHelp(cmd)
	})
	return cmd
}

// namesArguments reports whether a Use line has a word that is neither the command's name nor an optional flag.
func namesArguments(use string) bool {
	isArgument := func(word string) bool { return !strings.HasPrefix(word, "[--") }
	return slices.ContainsFunc(strings.Fields(use)[1:], isArgument)
}

// WithStatus returns the RunE of a command that works from the cluster's status. If the daemon does not answer, that
// is the command's error.
func (env *Env) WithStatus(run func(*cobra.Command, []string, control.Report) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		report, err := env.Dial().Status(cmd.Context())
		if err != nil {
			return err
		}
		return run(cmd, args, report)
	}
}

// UnknownCommand is the usage error for a word that is no subcommand of Parent.
type UnknownCommand struct {
	Parent *cobra.Command
	Word   string
}

func (e *UnknownCommand) Error() string {
	if !e.Parent.HasParent() {
		return fmt.Sprintf("unknown command %q", e.Word)
	}
	return fmt.Sprintf("unknown command %q for %q", e.Word, e.Parent.CommandPath())
}

// subcommandError returns the usage error for a missing or unknown subcommand.
func subcommandError(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return &UnknownCommand{Parent: cmd, Word: args[0]}
	}
	if !cmd.HasParent() {
		return Usagef("missing command: try haven status, or haven --help")
	}
	var verbs []string
	for _, v := range cmd.Commands() {
		if v.IsAvailableCommand() {
			verbs = append(verbs, v.Name())
		}
	}
	return Usagef("%s needs a command: %s", Name(cmd), strings.Join(verbs, ", "))
}

// MaintenanceText is the help text that the maintenance of groups and of nodes share.
const MaintenanceText = `During maintenance, Haven does not start, stop or monitor resources, and virtual
IPs stay up even if the daemon exits. So you can stop and upgrade the daemons
while the services keep running. The command returns as soon as the virtual IPs
no longer depend on the daemon. When the maintenance ends, Haven probes the
resources before it acts.`

// MinArgs requires at least n arguments. question asks for the missing ones in the error.
func MinArgs(n int, question string) cobra.PositionalArgs {
	return RangeArgs(n, math.MaxInt, question)
}

// RangeArgs requires low to high arguments. question asks for the missing ones in the error.
func RangeArgs(low, high int, question string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < low {
			return Usagef("%s: %s (%s)", Name(cmd), question, cmd.UseLine())
		}
		if len(args) > high {
			return Usagef("%s: unexpected argument %q (%s)", Name(cmd), args[high], cmd.UseLine())
		}
		return nil
	}
}

// NoArgs rejects any argument.
func NoArgs(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return Usagef("%s takes no argument, but got %q", Name(cmd), args[0])
	}
	return nil
}

// Name returns a command as typed, without the program's name. Every error already begins with the program's name.
func Name(cmd *cobra.Command) string {
	return strings.Join(strings.Fields(cmd.CommandPath())[1:], " ")
}
