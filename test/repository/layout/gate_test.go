package layout

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"haven/test/support/machine"
)

func TestAChangeAffectsItsPackageAndItsDependents(t *testing.T) {
	machine.Need(t, "bash", "git")
	for _, c := range []struct {
		changed, first string
		also, not      []string
	}{
		// Only the tests of ./agents import the agents. ./cmd/havend imports them indirectly.
		{"agents/filesystem/monitor.go", "./agents/filesystem", []string{"./agents", "./cmd/havend"}, []string{"./cluster", "./agents/address"}},
		{"agents/filesystem/monitor_test.go", "./agents/filesystem", nil, []string{"./agents"}},
		{"cluster/testdata/story-power-cut.txt", "./cluster", nil, []string{"./cmd/havend"}},
	} {
		script := exec.CommandContext(t.Context(), filepath.Join(root, "scripts/affected"))
		script.Stdin = strings.NewReader(c.changed + "\n")
		output, err := script.Output()
		packages := strings.Fields(string(output))
		if err != nil || slices.Index(packages, c.first) != 0 {
			t.Fatalf("a change of %s affects %v, want %s first: %v", c.changed, packages, c.first, err)
		}
		for _, name := range slices.Concat(c.also, c.not) {
			if got, want := slices.Contains(packages, name), slices.Contains(c.also, name); got != want {
				t.Errorf("a change of %s affects %s: %t, want %t", c.changed, name, got, want)
			}
		}
	}
}

// runCI runs a copy of .ci/run with a make that only prints its arguments, and fails for the given targets.
func runCI(t *testing.T, failing string) (output string, err error) {
	t.Helper()
	machine.Need(t, "bash", "chrt")
	script, err := os.ReadFile(filepath.Join(root, ".ci/run"))
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, text := range map[string]string{
		".ci/run":           string(script),
		"scripts/test-deps": "#!/bin/sh\n",
		"scripts/as-user":   "#!/bin/sh\necho \"as a user: $*\"\n", // in one write, because idle steps print meanwhile
		"bin/chown":         "#!/bin/sh\n",
		"bin/make":          "#!/bin/sh\necho make $*\nfor target in " + failing + "; do [ \"${3:-$1}\" != $target ] || exit 2; done\n",
	} {
		file := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	run := exec.CommandContext(t.Context(), "bash", filepath.Join(dir, ".ci/run"))
	run.Env = append(os.Environ(), "PATH="+filepath.Join(dir, "bin")+":"+os.Getenv("PATH"))
	printed, err := run.CombinedOutput()
	return string(printed), err
}

func TestCIStopsIfTheGateFails(t *testing.T) {
	output, err := runCI(t, "gate")
	if err == nil || strings.Count(output, "\nmake ") != 1 || !strings.Contains(output, ": .ci/run gate\n") {
		t.Errorf("the run must fail after its first step: %v\n%s", err, output)
	}
}

func TestCINamesTheFailedSteps(t *testing.T) {
	output, err := runCI(t, "race")
	if err == nil || !strings.Contains(output, "make -C test packages") || !strings.Contains(output, ": .ci/run race\n") {
		t.Errorf("the run must continue to its end, and name the failed step: %v\n%s", err, output)
	}
	output, err = runCI(t, "")
	if err != nil || strings.Contains(output, "To repeat") {
		t.Errorf("the run must pass: %v\n%s", err, output)
	}
}

// Tests that only root had run have failed for the README's reader more than once.
func TestCIRunsTheCommandsOfTheREADMEAsAUser(t *testing.T) {
	output, err := runCI(t, "")
	for _, line := range []string{"as a user: make demo\n", "as a user: make test COMPLETE=1 LEAVE_TO_ROOT=", "make test TESTS_FROM="} {
		if !strings.Contains(output, "\n"+line) {
			t.Errorf("no line begins with %q: %v\n%s", line, err, output)
		}
	}
}
