package main

import (
	"crypto/sha256"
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

// workFolder keeps the programs and the baselines, so that the next run need not make them again.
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
	if err := os.MkdirAll(workFolder+"/baselines", 0o755); err != nil {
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

// program is an executable that contains all mutants.
type program struct {
	path   string
	digest [sha256.Size]byte
}

// builder returns a function that compiles a package with the given go command when it is first called.
func builder(folder string, command ...string) func() (program, error) {
	return sync.OnceValues(func() (program, error) {
		output, err := filepath.Abs(path.Join(workFolder, path.Base(folder)))
		if err != nil {
			return program{}, err
		}
		args := slices.Concat(command, []string{"-overlay", overlayFile, "-ldflags=-s -w", "-o", output, "./" + folder})
		if out, err := exec.Command("go", args...).CombinedOutput(); err != nil {
			return program{}, fmt.Errorf("build %s: %w\n%s", folder, err, out)
		}
		content, err := os.ReadFile(output)
		return program{output, sha256.Sum256(content)}, err
	})
}

var (
	buildPlayer    = builder("test/mutants/operands/player", "build")
	buildSimulator = builder("test/sim", "build")
)

func scriptTest(file string) *test {
	return &test{name: strings.TrimSuffix(path.Base(file), ".txt"), build: buildPlayer, args: []string{file}, script: file}
}

func seedTest(seed uint64, shrink int) *test {
	args := []string{"-seed", fmt.Sprint(seed), "-shrink", fmt.Sprint(shrink)}
	return &test{name: fmt.Sprint("seed ", seed), build: buildSimulator, args: args}
}

var testFunction = regexp.MustCompile(`(?m)^func (Test\w+)\(t \*testing\.T\)`)

// allTests returns the scripts, and the unit tests of package cluster and of the mutated packages.
func allTests() ([]*test, error) {
	var tests []*test
	scripts, _ := filepath.Glob("cluster/testdata/*.txt") // the pattern is valid
	for _, file := range scripts {
		tests = append(tests, scriptTest(file))
	}
	folders := []string{"cluster"}
	for _, target := range targets {
		folders = append(folders, target.folder)
	}
	for _, folder := range folders {
		build := builder(folder, "test", "-c", "-vet=off")
		files, _ := filepath.Glob(folder + "/*_test.go")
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
	}
	return tests, nil
}
