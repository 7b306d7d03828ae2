package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// UnlistedAnnotation is set for the commands that Unlisted has marked.
const UnlistedAnnotation = "unlisted"

// Unlisted keeps a command out of its parent's help and of the shell's completion, and returns it. It is for commands
// that mostly programs call, or that only repeat a part of another command's output. Unlike a command that is merely
// hidden, it is still described in the reference.
func Unlisted(cmd *cobra.Command) *cobra.Command {
	cmd.Hidden = true
	cmd.Annotations = map[string]string{UnlistedAnnotation: "true"}
	return cmd
}

// ShowHelp prints a command's description, usage, subcommands and flags. Unlike cobra's template it leaves out
// aliases, so that each action has one documented name.
func ShowHelp(cmd *cobra.Command) {
	out := tabwriter.NewWriter(cmd.OutOrStdout(), 0, 0, 3, ' ', 0)
	defer out.Flush()
	usage := cmd.UseLine()
	if cmd.HasAvailableSubCommands() {
		usage = cmd.CommandPath() + " COMMAND"
	}
	fmt.Fprintf(out, "%s\n\nUsage:\n  %s\n", strings.TrimSpace(cmp.Or(cmd.Long, cmd.Short)), usage)
	if cmd.Example != "" {
		fmt.Fprintf(out, "\nExamples:\n%s\n", cmd.Example)
	}
	writeCommands(out, "Commands:", cmd, "")
	for _, group := range cmd.Groups() {
		writeCommands(out, group.Title, cmd, group.ID)
	}
	writeFlags(out, cmd.LocalFlags())
	if cmd.HasParent() {
		fmt.Fprint(out, "\nFor global flags such as --json, see haven --help.\n")
	}
}

func writeCommands(out io.Writer, title string, parent *cobra.Command, groupID string) {
	var rows []string
	for _, cmd := range parent.Commands() {
		if cmd.IsAvailableCommand() && cmd.GroupID == groupID {
			rows = append(rows, fmt.Sprintf("%-10s\t%s", cmd.Name(), cmd.Short))
		}
	}
	writeSection(out, title, rows)
}

func writeFlags(out io.Writer, flags *pflag.FlagSet) {
	var rows []string
	flags.VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && f.Name != "help" {
			syntax, meaning := DescribeFlag(f)
			rows = append(rows, syntax+"\t"+meaning)
		}
	})
	writeSection(out, "Flags:", rows)
}

// DescribeFlag returns how a flag is typed, padded so that the long names align, and its meaning with its default.
func DescribeFlag(f *pflag.Flag) (syntax, meaning string) {
	short := "    "
	if f.Shorthand != "" {
		short = "-" + f.Shorthand + ", "
	}
	value, meaning := pflag.UnquoteUsage(f)
	if !slices.Contains([]string{"", "false", "0", "0s", "[]"}, f.DefValue) {
		meaning += " (default " + f.DefValue + ")"
	}
	return fmt.Sprintf("%s--%s %s", short, f.Name, strings.ToUpper(value)), meaning
}

func writeSection(out io.Writer, title string, rows []string) {
	if len(rows) > 0 {
		fmt.Fprintf(out, "\n%s\n  %s\n", title, strings.Join(rows, "\n  "))
	}
}
