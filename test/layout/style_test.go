package layout

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"testing"
)

func TestOneStatementDoesOneThing(t *testing.T) {
	for _, f := range productFiles(t) {
		for node := range ast.Preorder(f.tree) {
			switch s := node.(type) {
			case *ast.IfStmt:
				if hidesSideEffect(s.Init) {
					t.Errorf("%s: move %q out of the header of its if", f.path, f.source(s.Init))
				}
			case *ast.SwitchStmt:
				if hidesSideEffect(s.Init) {
					t.Errorf("%s: move %q out of the header of its switch", f.path, f.source(s.Init))
				}
			case *ast.AssignStmt:
				if len(s.Rhs) > 2 {
					t.Errorf("%s: give each value of %q its own line", f.path, f.source(s))
				}
			}
		}
	}
}

func (f sourceFile) source(n ast.Node) []byte {
	return f.text[n.Pos()-f.tree.FileStart : n.End()-f.tree.FileStart]
}

// hidesSideEffect reports whether the statement in a header does more than declare variables or set err.
func hidesSideEffect(init ast.Stmt) bool {
	assignment, ok := init.(*ast.AssignStmt)
	if !ok {
		return init != nil
	}
	return assignment.Tok != token.DEFINE && slices.ContainsFunc(assignment.Lhs, func(e ast.Expr) bool {
		name := types.ExprString(e)
		return name != "err" && name != "_"
	})
}

// A field that is exported only for a sibling package would otherwise get into messages and snapshots.
func TestCoreTagsEveryJSONField(t *testing.T) {
	tagged := func(field *ast.Field) bool { return field.Tag != nil && strings.Contains(field.Tag.Value, "json:") }
	for _, f := range productFiles(t) {
		if !within(f.path, "cluster") {
			continue
		}
		for node := range ast.Preorder(f.tree) {
			s, ok := node.(*ast.StructType)
			if !ok || !slices.ContainsFunc(s.Fields.List, tagged) {
				continue
			}
			for _, field := range s.Fields.List {
				if !tagged(field) && slices.ContainsFunc(field.Names, (*ast.Ident).IsExported) {
					t.Errorf("%s: %s has no JSON tag", f.path, field.Names[0])
				}
			}
		}
	}
}
