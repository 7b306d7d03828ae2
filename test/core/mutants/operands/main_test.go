package main

import (
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"haven/test/core/mutants/operands/probe"
)

func TestNamesOfMutants(t *testing.T) {
	const source = `package p
const constant = true && false
func (r *T) f() bool {
	if err != nil { return false }
	x := a && !(b ||
		c)
	switch { case d, e: }
	switch x { case true: }
	if g { return false }
	if g { return false }
	return h(func() bool { return i || j })
}`
	mutants, _, err := instrument("cluster/p/file.go", source, 0)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, m := range mutants {
		got = append(got, m.operand)
	}
	want := []string{
		"return h(func() bool { return i || j })", "&& a", "&& !(b || c)", "|| b", "|| c", "case d", "case e", "if g", "if g #2", "|| i", "|| j",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatalf("operands (-want +got):\n%s", diff)
	}
	if name := mutants[1].name(); name != "p/file.go:T.f: && a" {
		t.Errorf("the name is %q", name)
	}
}

// sample is a program with a mutant for each outcome. Either of first and second is enough, so their mutants survive.
const sample = `package main
import "os"
func main() {
	var p *int
	safe, same, first, second, never := true, true, true, true, false
	if p != nil && *p > 0 { return }
	if !safe && !never { os.Exit(1) }
	if !same && !never { os.Exit(3) }
	if never && never { os.Exit(1) }
	n := 0
	if first { n++ }
	if second { n++ }
	if n == 0 { os.Exit(1) }
}`

// buildSample makes a module with the sample and package probe, and changes into it.
func buildSample(t *testing.T) ([]*mutant, *test) {
	dir := t.TempDir()
	if err := os.CopyFS(filepath.Join(dir, "test/core/mutants/operands/probe"), os.DirFS("probe")); err != nil {
		t.Fatal(err)
	}
	module, err := exec.CommandContext(t.Context(), "go", "list", "-m").Output()
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)
	if err := os.WriteFile("go.mod", []byte("module "+string(module)+"go 1.24\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	mutants, source, err := instrument("sample/main.go", sample, 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := writeOverlay(map[string]string{"sample/main.go": source}); err != nil {
		t.Fatal(err)
	}
	return mutants, &test{name: "sample", build: builder("sample", "build")}
}

func TestSearch(t *testing.T) {
	mutants, sampleTest := buildSample(t)
	s := newSearch(mutants, []*test{sampleTest}, 2)
	if err := s.explore(mutants); err != nil {
		t.Fatal(err)
	}
	got := map[string]outcome{}
	for _, m := range mutants {
		if c, caught := s.caught[m]; caught {
			got[m.operand] = c.outcome
		} else if sampleTest.decisive[m.id] {
			got[m.operand] = passed
		}
	}
	// The other operands are not decisive.
	want := map[string]outcome{"&& p != nil": crashed, "&& !safe": violated, "&& !same": changed, "if first": passed, "if second": passed}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("outcomes (-want +got):\n%s", diff)
	}
}

func TestOnlyTheMutantsOwnFailureIsACatch(t *testing.T) {
	const ifMutated = `[ -z "$` + probe.RemoveVariable + `" ] || `
	shell := func() (string, error) { return "sh", nil }
	for _, c := range []struct {
		name, command    string
		isScript, caught bool
	}{
		{name: "a failure under the mutant", command: ifMutated + "exit 1", caught: true},
		{name: "a unit test that breaks after its first run", command: "mkdir once"},
		{name: "a broken script", isScript: true, command: "exit 3"},
		{name: "a failure that does not recur", command: ifMutated + "if mkdir once; then exit 1; fi"},
		{name: "a timeout that does not recur", isScript: true, command: ifMutated + "if mkdir once; then while :; do :; done; fi"},
		{name: "a process that is killed", command: ifMutated + "kill -9 $$"},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := new(mutant)
			fake := &test{name: "fake", build: shell, folder: t.TempDir(), args: []string{"-c", c.command}, isScript: c.isScript}
			s := newSearch([]*mutant{m}, []*test{fake}, 1)
			err := s.try(fake, s.mutants)
			if _, caught := s.caught[m]; caught != c.caught {
				t.Errorf("caught: got %v, want %v; the error is %v", caught, c.caught, err)
			}
		})
	}
}

func TestOnlySurvivorsAreListed(t *testing.T) {
	survivor, caught := &mutant{operand: "if a"}, &mutant{operand: "if b"}
	s := newSearch([]*mutant{survivor, caught}, nil, 1)
	s.caught[caught] = catch{&test{}, violated}
	if err := s.report(io.Discard, list{survivor.name(): "reason"}, false); err != nil {
		t.Errorf("the right list is refused: %v", err)
	}
	for _, wrong := range []list{{}, {survivor.name(): "reason", caught.name(): "reason"}} {
		if s.report(io.Discard, wrong, false) == nil {
			t.Errorf("the list %q is accepted", slices.Sorted(maps.Keys(wrong)))
		}
	}
	if checkSurvivorsExist(list{"gone": "reason"}, s.mutants) == nil {
		t.Error("a survivor that does not exist is accepted")
	}
}

func TestRecordOutlastsRenaming(t *testing.T) {
	m := &mutant{file: "p/f.go", function: "f", operand: "if a"}
	record := list{"p/f.go:f: if old": "one", "p/f.go:old: if a": "two", "p/other.go:f: if a": "three"}
	if got := record.guesses(m, record.orphans([]*mutant{m})); !slices.Equal(got, []string{"one", "two"}) {
		t.Errorf("the guesses are %q", got)
	}
}

func TestListedSurvivorsExist(t *testing.T) {
	t.Chdir("../../../..")
	mutants, _, err := generate()
	if err != nil {
		t.Fatal(err)
	}
	survivors, err := readList(survivorsFolder)
	if err != nil {
		t.Fatal(err)
	}
	if err := checkSurvivorsExist(survivors, mutants); err != nil {
		t.Error(err)
	}
}
