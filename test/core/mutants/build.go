package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// selector is the environment variable that switches one mutant on, by its rule.
const selector = "HAVEN_MUTANT"

// switchSource is the file that each mutated package gets. It takes the package's name and selector.
const switchSource = "package %s\n\nimport \"os\"\n\nvar activeMutant = os.Getenv(%q)\n"

// build compiles programs into dir, with all the given mutants in them. A build for each mutant would take a hundred
// times as long.
//
// A function that a mutant changes gets a first statement: if that mutant is switched on,
// run its version of the body instead. Only the compiler sees this (go build -overlay).
func build(dir string, mutants []mutant, packages ...string) error {
	branches := map[string][]branch{} // by file
	for _, m := range mutants {
		for file, edits := range m.edits() {
			found, err := branchesIn(file, m.rule, edits)
			if err != nil {
				return fmt.Errorf("mutant %q: %w", m.rule, err)
			}
			branches[file] = append(branches[file], found...)
		}
	}

	sources := map[string]string{}
	for file, list := range branches {
		folder := filepath.Dir(file)
		name := filepath.Base(filepath.Join("cluster", folder))
		sources[filepath.Join(folder, "mutant.go")] = fmt.Sprintf(switchSource, name, selector)

		source, err := readCore(file)
		if err != nil {
			return err
		}
		// From the end, so that the other offsets stay right.
		slices.SortStableFunc(list, func(a, b branch) int { return cmp.Compare(b.offset, a.offset) })
		for _, b := range list {
			source = source[:b.offset] + b.text + source[b.offset:]
		}
		sources[file] = source
	}

	overlay, err := writeOverlay(dir, sources)
	if err != nil {
		return err
	}
	command := exec.Command("go", append([]string{"build", "-overlay", overlay, "-o", dir}, packages...)...)
	if out, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("build the mutants: %w\n%s", err, out)
	}
	return nil
}

// branch is a statement that runs a mutant's version of a function, and where to insert it.
type branch struct {
	offset int
	text   string
}

// branchesIn applies one mutant's edits to a file of the core, and returns a branch for each
// function that they change.
func branchesIn(file, rule string, edits []edit) ([]branch, error) {
	source, err := readCore(file)
	if err != nil {
		return nil, err
	}
	mutated := source
	for _, e := range edits {
		if n := strings.Count(mutated, e.old); n != 1 {
			return nil, fmt.Errorf("%q occurs %d times in cluster/%s; it must occur once", e.old, n, file)
		}
		mutated = strings.Replace(mutated, e.old, e.new, 1)
	}

	before, rest, err := splitFunctions(file, source)
	if err != nil {
		return nil, err
	}
	after, mutatedRest, err := splitFunctions(file, mutated)
	if err != nil {
		return nil, err
	}
	if rest != mutatedRest {
		return nil, fmt.Errorf("it changes cluster/%s outside a function's body; change a place that uses the value instead",
			file)
	}

	var branches []branch
	for i, f := range after {
		if f.body == before[i].body {
			continue
		}
		call := fmt.Sprintf("func() %s %s()", f.results, f.body)
		if f.results == "" {
			call += "; return"
		} else {
			call = "return " + call
		}
		// The line directives keep the compiler's errors and a panic's stack true to the source.
		text := fmt.Sprintf("if activeMutant == %q { /*line %s:%d*/%s }; /*line %[2]s:%[5]d*/",
			rule, filepath.Base(file), f.line, call, before[i].line)
		branches = append(branches, branch{before[i].offset + 1, text})
	}
	return branches, nil
}

// function is the text of a function at the top level of a file.
type function struct {
	offset, line  int    // of the opening brace
	results, body string // the body has its braces
}

// splitFunctions splits a file into its functions and the text outside their bodies.
func splitFunctions(file, source string) (list []function, rest string, err error) {
	positions := token.NewFileSet()
	tree, err := parser.ParseFile(positions, file, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, "", err
	}
	offset := func(p token.Pos) int { return positions.Position(p).Offset }
	done := 0
	for _, declaration := range tree.Decls {
		d, ok := declaration.(*ast.FuncDecl)
		if !ok {
			continue
		}
		begin := offset(d.Body.Pos())
		end := offset(d.Body.End())
		f := function{offset: begin, line: positions.Position(d.Body.Pos()).Line, body: source[begin:end]}
		if results := d.Type.Results; results != nil {
			f.results = source[offset(results.Pos()):offset(results.End())]
		}
		list = append(list, f)
		rest += source[done:begin]
		done = end
	}
	return list, rest + source[done:], nil
}

func readCore(file string) (string, error) {
	source, err := os.ReadFile(filepath.Join("cluster", file))
	return string(source), err
}

// writeOverlay writes sources into dir, and returns the file that tells the compiler to take
// them for those of the core.
func writeOverlay(dir string, sources map[string]string) (string, error) {
	replace := map[string]string{}
	for _, file := range slices.Sorted(maps.Keys(sources)) {
		path := filepath.Join(dir, "cluster-"+strings.ReplaceAll(file, "/", "-"))
		if err := os.WriteFile(path, []byte(sources[file]), 0o644); err != nil {
			return "", err
		}
		replace[filepath.Join("cluster", file)] = path
	}
	text, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, text, 0o644)
}
