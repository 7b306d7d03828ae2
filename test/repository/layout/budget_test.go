package layout

import (
	"go/ast"
	"testing"
)

// An administrator has to learn every key of haven.toml, so their number is limited. Only a maintainer raises the
// limit, in a commit of its own that says what users gain. Anybody may lower it.
const keyBudget = 167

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
	t.Logf("haven.toml has %d keys of at most %d", keys, keyBudget)
	if keys > keyBudget {
		t.Errorf("haven.toml has %d keys, and the limit is %d: choose a default that suits everybody, or remove another key", keys, keyBudget)
	}
}
