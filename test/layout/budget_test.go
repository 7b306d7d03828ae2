package layout

import (
	"bytes"
	"go/ast"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"haven/cmd/haven/cli"
	commands "haven/cmd/haven/root"
)

// The budgets keep the product from growing unnoticed. A change that exceeds one pays for itself: it deletes a mechanism,
// an option or a duplicate. Compressing code, cutting comments or moving code to another folder does not count. Only a
// maintainer raises a budget, in a commit of its own that says what users gain. Anybody may lower one.
const (
	totalLineBudget = 177_352 // the goal is 169,000
	methodBudget    = 50      // of a type that largeTypes does not list
	keyBudget       = 162     // of haven.toml
	commandBudget   = 101     // of haven
)

// lineBudgets has the lines of each top folder, without tests.
var lineBudgets = map[string]int{
	"agents":       42_204,
	"checks":       3_901,
	"cluster":      32_613,
	"cmd":          25_509,
	"config":       17_889,
	"control":      16_105,
	"convert":      10_465,
	"director":     5_533,
	"fencing":      2_389,
	"internal":     4_715,
	"membership":   7_895,
	"problem":      362,
	"rehearsal":    1_847,
	"resources":    4_991,
	"servicefiles": 934,
}

// largeTypes has the methods of each type that has more than methodBudget. No type joins this list.
var largeTypes = map[string]int{
	"agents/database/mysql.server":             80,
	"agents/database/postgresql.layout":        51,
	"agents/database/postgresql.server":        104,
	"agents/nfs.Agent":                         61,
	"cluster/internal/consensus.Member":        165,
	"cluster/internal/coordinator.Coordinator": 177,
	"cluster/internal/local.Node":              184,
	"cluster/internal/state.Group":             65,
	"cluster/internal/state.State":             138,
	"cmd/havend/daemon.daemon":                 64,
	"control/doctor.Machine":                   59,
	"control/health.assessment":                70,
	"convert/keepalived.reader":                82,
	"convert/pacemaker.converter":              87,
	"director.Directors":                       52,
	"membership.transport":                     89,
	"resources.Manager":                        81,
}

// checkBudget fails if used exceeds the budget. remedy says how to get within it.
func checkBudget(t *testing.T, what string, used, budget int, remedy string) {
	t.Helper()
	t.Logf("%s: %d of %d", what, used, budget)
	if used > budget {
		t.Errorf("%s: %d is %d over the budget of %d: %s", what, used, used-budget, budget, remedy)
	}
}

func TestLineBudgets(t *testing.T) {
	const remedy = "delete a mechanism, an option or a duplicate, and do not compress code"
	total := 0
	byFolder := map[string]int{}
	for _, f := range productFiles(t) {
		folder, _, _ := strings.Cut(f.path, "/")
		lines := bytes.Count(f.text, []byte("\n"))
		byFolder[folder] += lines
		total += lines
	}
	for _, folder := range slices.Sorted(maps.Keys(byFolder)) {
		budget, listed := lineBudgets[folder]
		if !listed {
			t.Errorf("%s has %d lines and no budget: add it to lineBudgets", folder, byFolder[folder])
			continue
		}
		checkBudget(t, "lines of "+folder, byFolder[folder], budget, remedy)
	}
	checkBudget(t, "lines of the product", total, totalLineBudget, remedy)
}

func TestMethodBudgets(t *testing.T) {
	const remedy = "write a function, or give a part of the type's state and its methods a type of their own"
	methods := map[string]int{}
	for _, f := range productFiles(t) {
		for _, decl := range f.tree.Decls {
			if fn, ok := decl.(*ast.FuncDecl); ok && fn.Recv != nil {
				methods[path.Dir(f.path)+"."+typeName(fn.Recv.List[0].Type)]++
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(methods)) {
		if methods[name] > methodBudget {
			checkBudget(t, "methods of "+name, methods[name], max(largeTypes[name], methodBudget), remedy)
		}
	}
	for name := range largeTypes {
		if methods[name] <= methodBudget {
			t.Errorf("%s has only %d methods: remove it from largeTypes", name, methods[name])
		}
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
