package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestListedRulesNameAFunction(t *testing.T) {
	models, err := readModels(".")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range models {
		for _, r := range m.rules {
			path, name, _ := strings.Cut(r.function, ":")
			file, err := parser.ParseFile(token.NewFileSet(), filepath.Join("../../../cluster/internal", path), nil, 0)
			if err != nil {
				t.Errorf("%s, rule %s: %v", m.path, r.name, err)
				continue
			}
			isNamed := func(d ast.Decl) bool {
				function, ok := d.(*ast.FuncDecl)
				return ok && function.Name.Name == name
			}
			if !slices.ContainsFunc(file.Decls, isNamed) {
				t.Errorf("%s, rule %s: there is no %s in %s", m.path, r.name, name, path)
			}
		}
	}
}

func TestARuleMustBeListed(t *testing.T) {
	path := filepath.Join(t.TempDir(), "m.pml")
	text := "\tListed // P a.go:f\n\t:: step(RULE(Listed) && RULE(Unlisted), skip)\n"
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := readModel(path); err == nil {
		t.Error("a rule that would never be removed is accepted")
	}
}

// complete is the part of a verifier's output that matters.
const complete = `
Full statespace search for:
State-vector 68 byte, depth reached 70561, errors: 0
   508097 states, stored
Peg Counts (transitions executed):
589835	trans    3 m.pml:7
`

func TestOnlyACompleteSearchPasses(t *testing.T) {
	r, err := parseResult(complete)
	if err != nil || r.violated != "" || r.states != 508097 {
		t.Errorf("a complete search gives %+v, %v", r, err)
	}
	for _, output := range []string{
		"",
		"error: max search depth too small\n" + complete,
		"pan: reached -DMEMLIM bound\n" + complete,
		"Warning: Search not completed\n" + complete,
		strings.Replace(complete, "Full", "Bit", 1),
		"pan:1: invalid end state (at depth 2)\n" + strings.Replace(complete, "errors: 0", "errors: 1", 1),
		"pan:1: assertion violated - invalid array index (at depth 9)\n" + strings.Replace(complete, "errors: 0", "errors: 1", 1),
	} {
		if _, err := parseResult(output); err == nil {
			t.Errorf("this is accepted:\n%s", output)
		}
	}
}

func TestAVacuousResultFails(t *testing.T) {
	holds, err := parseResult(complete)
	if err != nil {
		t.Fatal(err)
	}
	if err := (model{steps: []int{7}}).holds(holds); err != nil {
		t.Error(err)
	}
	if (model{steps: []int{7, 8}}).holds(holds) == nil {
		t.Error("a step that is never taken is accepted")
	}

	violated, err := parseResult("pan:1: assertion violated Progress (at depth 16)\n")
	if err != nil {
		t.Fatal(err)
	}
	if (model{}).holds(violated) == nil {
		t.Error("a violated property is accepted")
	}
	if err := (rule{property: "Progress"}).isNeeded(violated); err != nil {
		t.Error(err)
	}
	for _, r := range []result{holds, violated} {
		if (rule{property: "OneOwner"}).isNeeded(r) == nil {
			t.Errorf("a rule for OneOwner counts as needed if %s", r)
		}
	}
}
