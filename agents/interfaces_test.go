package agents_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestListedOptionalInterfaces checks that the package's comment names each interface that an agent may implement.
func TestListedOptionalInterfaces(t *testing.T) {
	notOptional := []string{"Agent", "ClaimWatch", "OCFFinder"}
	paths, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}

	var comment string
	var interfaces []string
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		comment += file.Doc.Text()
		for node := range ast.Preorder(file) {
			spec, ok := node.(*ast.TypeSpec)
			if !ok || !spec.Name.IsExported() {
				continue
			}
			if _, ok := spec.Type.(*ast.InterfaceType); ok {
				interfaces = append(interfaces, spec.Name.Name)
			}
		}
	}

	if !slices.Contains(interfaces, "Agent") {
		t.Fatalf("the search has missed the interface Agent: it found %v", interfaces)
	}
	for _, name := range interfaces {
		if !slices.Contains(notOptional, name) && !strings.Contains(comment, "["+name+"]") {
			t.Errorf("the comment of the package does not list the interface %s", name)
		}
	}
}
