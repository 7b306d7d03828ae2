package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// workFolder keeps the programs, so that the next run need not link them again.
const workFolder = "bin/operands.d"

const overlayFile = workFolder + "/overlay.json"

// generate returns all mutants, and the instrumented sources by file.
func generate() ([]*mutant, map[string]string, error) {
	var mutants []*mutant
	sources := map[string]string{}
	for _, target := range targets {
		for _, name := range target.files {
			file := path.Join(target.folder, name+".go")
			source, err := os.ReadFile(file)
			if err != nil {
				return nil, nil, err
			}
			found, instrumented, err := instrument(file, string(source), len(mutants))
			if err != nil {
				return nil, nil, err
			}
			mutants = append(mutants, found...)
			sources[file] = instrumented
		}
	}
	return mutants, sources, nil
}

// writeOverlay writes the sources, and the file that tells the compiler to take them for those of the core.
func writeOverlay(sources map[string]string) error {
	if err := os.MkdirAll(workFolder, 0o755); err != nil {
		return err
	}
	replace := map[string]string{}
	for file, source := range sources {
		replace[file] = path.Join(workFolder, strings.ReplaceAll(file, "/", "-")+".txt")
		if err := os.WriteFile(replace[file], []byte(source), 0o644); err != nil {
			return err
		}
	}
	text, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return err
	}
	return os.WriteFile(overlayFile, text, 0o644)
}

// builder returns a function that compiles a package with the given go command when it is first called, and
// returns the path of the program.
func builder(folder string, command ...string) func() (string, error) {
	return sync.OnceValues(func() (string, error) {
		output, err := filepath.Abs(path.Join(workFolder, path.Base(folder)))
		if err != nil {
			return "", err
		}
		args := slices.Concat(command, []string{"-overlay", overlayFile, "-ldflags=-s -w", "-o", output, "./" + folder})
		if out, err := exec.Command("go", args...).CombinedOutput(); err != nil {
			return "", fmt.Errorf("build %s: %w\n%s", folder, err, out)
		}
		return output, nil
	})
}

var (
	buildPlayer   = builder("test/core/mutants/player", "build")
	buildPromises = builder("test/core/promises", "build")
)

func scriptTest(file string) *test {
	return &test{name: strings.TrimSuffix(path.Base(file), ".txt"), build: buildPlayer, args: []string{file}, isScript: true}
}

func seedTest(family string, seed uint64, shrink bool) *test {
	args := []string{"-only", "^" + family + "$", "-from", fmt.Sprint(seed), "-seeds", "1", fmt.Sprint("-shrink=", shrink)}
	return &test{name: fmt.Sprint("seed ", seed), build: buildPromises, args: args}
}

var testFunction = regexp.MustCompile(`(?m)^func (Test\w+)\(t \*testing\.T\)`)

// allTests returns the tests in the order of preference. The unit tests of the mutated packages come first, because
// they assert a rule and take milliseconds. Those of package cluster come last, because they are slow to compile and run.
func allTests() ([]*test, error) {
	var tests []*test
	for _, target := range targets {
		found, err := unitTests(target.folder)
		if err != nil {
			return nil, err
		}
		tests = append(tests, found...)
	}
	scripts, err := scriptTests()
	if err != nil {
		return nil, err
	}
	clusterTests, err := unitTests("cluster")
	return slices.Concat(tests, scripts, clusterTests), err
}

// scriptTests returns the scripts, the shortest first.
func scriptTests() ([]*test, error) {
	var tests []*test
	sizes := map[*test]int64{}
	files, _ := filepath.Glob("cluster/testdata/*.txt") // the pattern is valid
	for _, file := range files {
		info, err := os.Stat(file)
		if err != nil {
			return nil, err
		}
		t := scriptTest(file)
		tests = append(tests, t)
		sizes[t] = info.Size()
	}
	slices.SortStableFunc(tests, func(a, b *test) int { return cmp.Compare(sizes[a], sizes[b]) })
	return tests, nil
}

func unitTests(folder string) ([]*test, error) {
	var tests []*test
	build := builder(folder, "test", "-c", "-vet=off")
	files, _ := filepath.Glob(folder + "/*_test.go") // the pattern is valid
	for _, file := range files {
		if file == "cluster/script_test.go" {
			continue // each script is a test of its own here
		}
		source, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		for _, match := range testFunction.FindAllStringSubmatch(string(source), -1) {
			args := []string{"-test.short", "-test.failfast", "-test.run", "^" + match[1] + "$"}
			tests = append(tests, &test{name: path.Base(folder) + "." + match[1], build: build, folder: folder, args: args})
		}
	}
	return tests, nil
}
