package main

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// The folders of the two lists. Each has a file for each package.
const (
	caughtFolder    = "test/core/mutants/operands/caught"
	survivorsFolder = "test/core/mutants/operands/survivors"
)

// list maps the names of mutants to the tests that have caught them, or to the reasons why they survive.
type list map[string]string

// separator stands between a name and its value, on one line. It is no token of Go, so operands do not contain it.
const separator = " => "

// readList reads the files of a folder. Empty lines, and those that begin with #, are skipped.
func readList(folder string) (list, error) {
	files, err := filepath.Glob(folder + "/*.txt")
	if err != nil {
		return nil, err
	}
	entries := list{}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		for i, line := range strings.Split(string(text), "\n") {
			if line == "" || strings.HasPrefix(line, "#") {
				continue
			}
			name, value, found := strings.Cut(strings.TrimSpace(line), separator)
			if !found {
				return nil, fmt.Errorf("%s:%d: expected the name of a mutant, %q, and a reason or a test", file, i+1, separator)
			}
			entries[name] = value
		}
	}
	return entries, nil
}

// writeCaught writes the record of the tests that have caught mutants.
func writeCaught(record list) error {
	for _, target := range targets {
		pkg := path.Base(target.folder)
		var text strings.Builder
		text.WriteString("# Written by `go run ./test/core/mutants/operands -update`. A wrong or missing line only costs time.\n")
		for _, name := range slices.Sorted(maps.Keys(record)) {
			if strings.HasPrefix(name, pkg+"/") {
				text.WriteString(name + separator + record[name] + "\n")
			}
		}
		if err := os.WriteFile(path.Join(caughtFolder, pkg+".txt"), []byte(text.String()), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// orphans returns the sorted names in the list that belong to no mutant.
func (l list) orphans(mutants []*mutant) []string {
	rest := maps.Clone(l)
	for _, m := range mutants {
		delete(rest, m.name())
	}
	return slices.Sorted(maps.Keys(rest))
}

// checkSurvivorsExist returns an error for each listed survivor whose operand is gone.
func checkSurvivorsExist(survivors list, mutants []*mutant) error {
	var stale []error
	for _, name := range survivors.orphans(mutants) {
		stale = append(stale, fmt.Errorf("%s lists a mutant that does not exist: %s", survivorsFolder, name))
	}
	return errors.Join(stale...)
}

// guesses returns the recorded tests that are worth trying for a mutant. If the mutant has no entry, its function
// or its operand may have been renamed, so the orphans that agree in the other part are taken.
func (l list) guesses(m *mutant, orphans []string) []string {
	if name, ok := l[m.name()]; ok {
		return []string{name}
	}
	var tests []string
	for _, name := range orphans {
		rest, sameFile := strings.CutPrefix(name, m.file+":")
		function, operand, _ := strings.Cut(rest, ": ")
		if sameFile && (function == m.function || operand == m.operand) && !slices.Contains(tests, l[name]) {
			tests = append(tests, l[name])
		}
	}
	return tests
}
