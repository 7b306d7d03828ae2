package layout

import (
	"go/ast"
	"testing"

	"github.com/spf13/cobra"

	"haven/cmd/haven/cli"
	commands "haven/cmd/haven/root"
)

// Every key and every command is something that an administrator has to learn, so their numbers are limited. Only a
// maintainer raises a limit, in a commit of its own that says what users gain. Anybody may lower one.
const (
	keyBudget     = 165 // of haven.toml
	commandBudget = 101 // of haven
)

// checkBudget fails if used exceeds the budget. remedy says how to get within it.
func checkBudget(t *testing.T, what string, used, budget int, remedy string) {
	t.Helper()
	t.Logf("%s: %d of %d", what, used, budget)
	if used > budget {
		t.Errorf("%s: %d is %d over the budget of %d: %s", what, used, used-budget, budget, remedy)
	}
}

// typeName returns the name of a type without its star and its type parameters.
func typeName(expr ast.Expr) string {
	for node := range ast.Preorder(expr) {
		if ident, ok := node.(*ast.Ident); ok {
			return ident.Name
		}
	}
	return ""
}

// Each row of a section in config/haventoml is a key.
func TestKeyBudget(t *testing.T) {
	keys := 0
	for _, f := range productFiles(t) {
		if !within(f.path, "config/haventoml") {
			continue
		}
		for node := range ast.Preorder(f.tree) {
			if table, ok := node.(*ast.CompositeLit); ok && table.Type != nil && typeName(table.Type) == "section" {
				keys += len(table.Elts)
			}
		}
	}
	if keys == 0 {
		t.Fatal("found no section in config/haventoml")
	}
	checkBudget(t, "keys of haven.toml", keys, keyBudget, "choose a default that suits everybody, or remove another key")
}

// Hidden commands count too. A shortcut such as haven move has the summary of its command, and counts once with that.
func TestCommandBudget(t *testing.T) {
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
	walk(commands.Command(&cli.Env{}))
	checkBudget(t, "commands of haven", len(summaries), commandBudget, "extend a command that exists, or remove another")
}
