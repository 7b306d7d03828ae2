package layout

import (
	"go/ast"
	"go/types"
	"strings"
	"testing"
)

// In a lifecycle.Table, a second row for the same phase and event would never be used.
func TestEachEventHasOneOutcome(t *testing.T) {
	tables := 0
	for _, f := range productFiles(t) {
		literals := literalsIn(f.tree)
		for name, table := range literals {
			if !strings.HasPrefix(types.ExprString(table.Type), "lifecycle.Table[") {
				continue
			}
			tables++
			seen := map[string]bool{}
			for _, row := range table.Elts {
				phases, event := triggerOf(row.(*ast.CompositeLit), literals)
				if phases == nil {
					t.Fatalf("%s: the phases of a row of %s are no literal in this file", f.path, name)
				}
				for _, phase := range phases.Elts {
					trigger := event + " in " + types.ExprString(phase)
					if seen[trigger] {
						t.Errorf("%s: %s has two rows for %s", f.path, name, trigger)
					}
					seen[trigger] = true
				}
			}
		}
	}
	if tables == 0 {
		t.Error("found no table of transitions")
	}
}

// literalsIn returns the composite literals with which a file declares variables, by the variables' names.
func literalsIn(file *ast.File) map[string]*ast.CompositeLit {
	literals := map[string]*ast.CompositeLit{}
	for node := range ast.Preorder(file) {
		if spec, ok := node.(*ast.ValueSpec); ok && len(spec.Values) == 1 {
			if literal, ok := spec.Values[0].(*ast.CompositeLit); ok {
				literals[spec.Names[0].Name] = literal
			}
		}
	}
	return literals
}

// triggerOf returns the fields From and On of a transition. From may name one of the literals.
func triggerOf(row *ast.CompositeLit, literals map[string]*ast.CompositeLit) (phases *ast.CompositeLit, event string) {
	fields := map[string]ast.Expr{}
	for _, element := range row.Elts {
		field := element.(*ast.KeyValueExpr)
		fields[types.ExprString(field.Key)] = field.Value
	}
	phases, isLiteral := fields["From"].(*ast.CompositeLit)
	if !isLiteral {
		phases = literals[types.ExprString(fields["From"])]
	}
	return phases, types.ExprString(fields["On"])
}
