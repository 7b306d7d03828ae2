package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"haven/test/core/simulation"
)

// TestListedMutantsFit: every mutant still applies to the core, and its script exists.
// `make -C test mutants` builds and plays them.
func TestListedMutantsFit(t *testing.T) {
	t.Chdir("../../..")
	seen := map[string]bool{}
	for _, m := range mutants {
		if seen[m.rule] {
			t.Errorf("two mutants are called %q, and would be switched on together", m.rule)
		}
		seen[m.rule] = true
		if _, err := os.Stat(filepath.Join("cluster/testdata", m.script+".txt")); err != nil {
			t.Errorf("%s: its script: %v", m.rule, err)
		}
		if m.breaks != "" && !slices.Contains(simulation.Invariants, m.breaks) {
			t.Errorf("%s: there is no invariant %s", m.rule, m.breaks)
		}
		for file, edits := range m.edits() {
			if _, err := branchesIn(file, m.rule, edits); err != nil {
				t.Errorf("%s: %v", m.rule, err)
			}
		}
	}
}

func TestEditsThatDoNotFit(t *testing.T) {
	t.Chdir("../../..")
	for old, want := range map[string]string{
		"no such text":       "occurs 0 times",
		"return":             "it must occur once",
		"const writeTimeout": "outside a function's body",
	} {
		if _, err := branchesIn("internal/consensus/disk.go", "rule", []edit{{old: old, new: "var x"}}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("replacing %q: got error %v, want %q in it", old, err, want)
		}
	}
}

// TestListedSabotagesFit: every deliberate fault for `make -C test promises` still applies to the product.
func TestListedSabotagesFit(t *testing.T) {
	t.Chdir("../../..")
	for _, s := range sabotages {
		for file, edits := range s.edits() {
			if _, err := branchesIn(file, s.rule, edits); err != nil {
				t.Error(err)
			}
		}
	}
}
