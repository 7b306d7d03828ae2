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
		for file, edits := range m.edits() {
			if _, err := branchesIn(file, m.rule, edits); err != nil {
				t.Errorf("%s: %v", m.rule, err)
			}
		}
	}
}

// withoutInvariant has the exceptions, by place or by mutant. Their scripts break no invariant yet, or they share a
// function with a safety rule and are none themselves.
var withoutInvariant = map[string]bool{
	"consensus/witness.go:filterWitnessMessage":   true,
	"another lineage's messages are dropped (22)": true,
	"a move does not go to a suspected node":      true,
}

// A safety rule is one that the table of invariants in ARCHITECTURE.md locates. -update accepts any transcript, so a
// mutant of such a rule must break an invariant.
func TestDocsSafetyMutantsNameAnInvariant(t *testing.T) {
	t.Chdir("../../..")
	page, err := os.ReadFile("ARCHITECTURE.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, found := strings.Cut(string(page), "## Invariants")
	if !found {
		t.Fatal("ARCHITECTURE.md has no table of invariants")
	}
	for _, m := range mutants {
		if m.breaks != "" {
			if !slices.Contains(simulation.Invariants, m.breaks) {
				t.Errorf("%s: there is no invariant %s", m.rule, m.breaks)
			}
			continue
		}
		if m.seed > 0 {
			t.Errorf("%s: it has a seed, so name the invariant that its script breaks", m.rule)
		}
		file := strings.TrimPrefix(m.file, "internal/")
		if !strings.Contains(table, file) {
			continue
		}
		branches, _ := branchesIn(m.file, m.rule, m.edits()[m.file]) // TestListedMutantsFit reports the error
		for _, b := range branches {
			place := file + ":" + b.function
			if strings.Contains(table, place+"`") && !withoutInvariant[place] && !withoutInvariant[m.rule] {
				t.Errorf("%s: it changes the safety rule in %s, so name the invariant that its script breaks", m.rule, place)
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
