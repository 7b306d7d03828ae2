package cluster

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// asked lists the methods that a coordinator may call on its own host. They correspond to
// the Beat, Answer and Echo that it exchanges with other nodes.
var asked = []string{"condition", "contacted", "survivedFencing"}

// TestWalls checks two rules that the compiler cannot. Host and coordinator never assign to
// the replica's fields. A coordinator accesses its own host only through the methods in
// asked. Core connects the three and is exempt.
func TestWalls(t *testing.T) {
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	methods := map[string]int{}
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		set := token.NewFileSet()
		parsed, err := parser.ParseFile(set, file, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range parsed.Decls {
			f, ok := decl.(*ast.FuncDecl)
			if !ok || f.Recv == nil {
				continue
			}
			star, ok := f.Recv.List[0].Type.(*ast.StarExpr)
			if !ok {
				continue
			}
			machine := star.X.(*ast.Ident).Name
			methods[machine]++
			if machine != "host" && machine != "coordinator" {
				continue
			}
			ast.Inspect(f.Body, func(n ast.Node) bool {
				switch n := n.(type) {
				case *ast.AssignStmt:
					for _, to := range n.Lhs {
						if path := selectors(to); slices.Contains(path[:max(len(path)-1, 0)], "replica") {
							t.Errorf("%s: %s changes %s: only the replica may change it", set.Position(n.Pos()), f.Name.Name, strings.Join(path, "."))
						}
					}
				case *ast.SelectorExpr:
					if path := selectors(n); len(path) > 2 && path[1] == "own" && !slices.Contains(asked, path[2]) {
						t.Errorf("%s: %s uses own.%s: a coordinator must treat its own node like any other", set.Position(n.Pos()), f.Name.Name, path[2])
					}
				}
				return true
			})
		}
	}
	for _, machine := range []string{"replica", "coordinator", "host", "Core"} {
		t.Logf("%s has %d methods", machine, methods[machine])
		if methods[machine] == 0 {
			t.Errorf("no method of %s was checked", machine)
		}
	}
}

// selectors splits the expression x.y.z into its names.
func selectors(e ast.Expr) []string {
	switch e := e.(type) {
	case *ast.Ident:
		return []string{e.Name}
	case *ast.SelectorExpr:
		return append(selectors(e.X), e.Sel.Name)
	case *ast.IndexExpr:
		return selectors(e.X)
	}
	return nil
}
