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

// TestWalls guards what the compiler cannot: the replica alone changes what the
// cluster has decided and who decides, and a coordinator treats its own node as it
// treats the others. Core, which passes news on between the three, may do both.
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
							t.Errorf("%s: %s changes %s: only the replica does that", set.Position(n.Pos()), f.Name.Name, strings.Join(path, "."))
						}
					}
				case *ast.SelectorExpr:
					if path := selectors(n); len(path) > 2 && path[1] == "own" && !slices.Contains(asked, path[2]) {
						t.Errorf("%s: %s asks its own node for %s: no other node is asked that", set.Position(n.Pos()), f.Name.Name, path[2])
					}
				}
				return true
			})
		}
	}
	for _, machine := range []string{"replica", "coordinator", "host", "Core"} {
		t.Logf("%s has %d methods", machine, methods[machine])
		if methods[machine] == 0 {
			t.Errorf("no method of %s was looked at", machine)
		}
	}
}

// selectors is x.y.z as its names.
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
