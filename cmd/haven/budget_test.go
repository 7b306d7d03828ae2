package main

import (
	"testing"

	"github.com/spf13/cobra"

	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/root"
)

// An administrator has to learn every command, so their number is limited. Only a maintainer raises the limit, in a
// commit of its own that says what users gain. Anybody may lower it.
const commandBudget = 102

// Hidden commands count too. A shortcut such as haven move has the summary of its command, and counts once with that.
func TestListedCommandsStayWithinBudget(t *testing.T) {
	summaries := map[string]bool{}
	var walk func(*cobra.Command)
	walk = func(cmd *cobra.Command) {
		if !cmd.HasSubCommands() {
			summaries[cmd.Short] = true
		}
		for _, sub := range cmd.Commands() {
			walk(sub)
		}
	}
	walk(root.Command(&cli.Env{}))
	t.Logf("haven has %d commands of at most %d", len(summaries), commandBudget)
	if len(summaries) > commandBudget {
		t.Errorf("haven has %d commands, and the limit is %d: extend a command that exists, or remove another", len(summaries), commandBudget)
	}
}
