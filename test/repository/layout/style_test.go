package layout

import (
	"go/ast"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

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

// A test that looked at -short itself would leave out cases that `make test` does not count.
func TestOnlyMachineSlowLeavesOutCases(t *testing.T) {
	call := regexp.MustCompile(`testing\.Short\(\)`)
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path.Join(root, name))
		if call.Match(text) {
			t.Errorf("%s: call machine.Slow instead of testing.Short", name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
