package layout

import (
	"io/fs"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"haven/test/support/machine"
)

// stepsIn returns the steps of a list in the text of .ci/run: "ci" or "long".
func stepsIn(t *testing.T, script []byte, list string) []string {
	t.Helper()
	match := regexp.MustCompile(`(?m)^` + list + `=\(([^)]*)\)`).FindSubmatch(script)
	if match == nil {
		t.Fatalf(".ci/run has no list of steps named %s", list)
	}
	return strings.Fields(string(match[1]))
}

// Whatever `make test` leaves out, `make -C test all` must run: it has steps without -short, and one for each lab.
func TestAllRunsTheSlowCases(t *testing.T) {
	script, err := os.ReadFile(path.Join(root, ".ci/run"))
	if err != nil {
		t.Fatal(err)
	}
	steps := slices.Concat(stepsIn(t, script, "ci"), stepsIn(t, script, "long"))
	machine.Need(t, "make")
	for step, arguments := range map[string]string{
		"test-slow":   "test SLOW=1",
		"race-slow":   "-C test race SLOW=1",
		"loss-long":   "-C test packet-loss",
		"systemd-all": "-C test lab-systemd",
		"kernel-all":  "-C test lab",
	} {
		if !slices.Contains(steps, step) || !strings.Contains(string(script), step+") make "+arguments+" ;;") {
			t.Errorf(".ci/run has no step %s that runs: make %s", step, arguments)
		}
		dryRun := exec.Command("make", append([]string{"--dry-run", "-C", root, "UNITS=./..."}, strings.Fields(arguments)...)...)
		commands, err := dryRun.CombinedOutput()
		if err != nil || slices.Contains(strings.Fields(string(commands)), "-short") {
			t.Errorf("make %s must work, and leave out nothing: %v\n%s", arguments, err, commands)
		}
	}
}

// The labs play all scenarios of the top folder. `make -C test packet-loss` and `lab-upgrade` play their own.
// Any other scenario must be named in .ci/run.
func TestEveryScenarioIsPlayed(t *testing.T) {
	names, err := fs.Glob(os.DirFS(path.Join(root, "test/scenarios")), "*/*.txt")
	if err != nil {
		t.Fatal(err)
	}
	steps, err := os.ReadFile(path.Join(root, ".ci/run"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if strings.Contains(string(steps), "test/scenarios/"+name) {
			continue
		}
		if !within(name, "files") && !within(name, "upgrade") && !strings.HasPrefix(name, "long/packet-loss-") {
			t.Errorf("no step of .ci/run plays %s", name)
		}
	}
}

// A test that looked at -short itself would leave out cases that `make test` does not count.
func TestOnlyMachineSlowLeavesOutCases(t *testing.T) {
	call := regexp.MustCompile(`testing\.Short\(\)`)
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path.Join(root, name))
		if call.Match(text) {
			t.Errorf("%s: call machine.Slow instead of testing.Short", name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
