package main

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

// testID names a test or a subtest. The package is an import path.
type testID struct{ pkg, name string }

// selection is a list of tests. Its file has a line for each, with the package and the name, which has no spaces.
type selection []testID

func readSelection(file string) (selection, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read the tests that were left to root: %w", err)
	}
	s := selection{}
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		if len(fields) != 2 {
			return nil, fmt.Errorf("%s: the line %q is not a package and a test", file, line)
		}
		s = append(s, testID{pkg: fields[0], name: fields[1]})
	}
	return s, nil
}

func (s selection) write(file string) error {
	var text strings.Builder
	for _, id := range s {
		fmt.Fprintln(&text, id.pkg, id.name)
	}
	if err := os.WriteFile(file, []byte(text.String()), 0o644); err != nil {
		return fmt.Errorf("write the tests that are left to root: %w", err)
	}
	return nil
}

// narrow returns the arguments of a `go test` for the selected tests alone, or nil if its packages have none of them.
func (s selection) narrow(args []string) []string {
	var narrowed, patterns []string
	for _, arg := range args {
		isPackage := strings.HasPrefix(arg, "./") || strings.HasPrefix(arg, module)
		if !isPackage {
			narrowed = append(narrowed, arg)
			continue
		}
		own := s.patternsOf(arg)
		if len(own) > 0 {
			narrowed = append(narrowed, arg)
			patterns = append(patterns, own...)
		}
	}
	if len(patterns) == 0 {
		return nil
	}
	// Go's cache of results does not know who has run a test.
	return slices.Concat([]string{"-count=1", "-run", strings.Join(patterns, "|")}, narrowed)
}

// patternsOf returns a pattern for -run for each selected test of a package. That is an import path, or a directory
// below the top of the module.
func (s selection) patternsOf(pkg string) []string {
	if dir, isDir := strings.CutPrefix(pkg, "./"); isDir {
		pkg = module + dir
	}
	var patterns []string
	for _, id := range s {
		if id.pkg == pkg {
			patterns = append(patterns, "^"+strings.ReplaceAll(regexp.QuoteMeta(id.name), "/", "$/^")+"$")
		}
	}
	return patterns
}
