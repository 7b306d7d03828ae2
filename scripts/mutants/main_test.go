package main

import (
	"encoding/json"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestMutantsFit: every mutant still applies to the core, and the result type-checks.
func TestMutantsFit(t *testing.T) {
	t.Chdir("../..")
	check := checker(t)
	for _, m := range mutants {
		path, err := m.overlay(t.TempDir())
		var overlay struct{ Replace map[string]string }
		if err == nil {
			var text []byte
			if text, err = os.ReadFile(path); err == nil {
				err = json.Unmarshal(text, &overlay)
			}
		}
		if err == nil {
			err = check(overlay.Replace)
		}
		if err != nil {
			t.Errorf("%s: %v", m.rule, err)
		}
	}
}

// checker returns a function that type-checks package cluster with some files replaced.
// The imports are compiled only once.
func checker(t *testing.T) func(replace map[string]string) error {
	list, err := exec.Command("go", "list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}", "./cluster").Output()
	if err != nil {
		t.Fatalf("compile what the core imports: %v", err)
	}
	exports := map[string]string{}
	for line := range strings.Lines(string(list)) {
		name, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		exports[name] = file
	}
	files := token.NewFileSet()
	imports := importer.ForCompiler(files, "gc", func(name string) (io.ReadCloser, error) { return os.Open(exports[name]) })
	sources, err := filepath.Glob("cluster/*.go")
	if err != nil {
		t.Fatal(err)
	}
	parsed := map[string]*ast.File{}
	parse := func(name string) (*ast.File, error) {
		if parsed[name] == nil {
			file, err := parser.ParseFile(files, name, nil, parser.SkipObjectResolution)
			if err != nil {
				return nil, err
			}
			parsed[name] = file
		}
		return parsed[name], nil
	}
	return func(replace map[string]string) error {
		var all []*ast.File
		for _, name := range sources {
			if strings.HasSuffix(name, "_test.go") {
				continue
			}
			path, err := filepath.Abs(name)
			if err != nil {
				return err
			}
			if other := replace[path]; other != "" {
				name = other
			}
			file, err := parse(name)
			if err != nil {
				return err
			}
			all = append(all, file)
		}
		_, err := (&types.Config{Importer: imports}).Check("haven/cluster", files, all, nil)
		return err
	}
}
