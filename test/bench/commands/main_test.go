package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"haven/test/lab"
	"haven/test/lab/testcluster"
	"haven/test/support/machine"
)

func TestMain(m *testing.M) {
	if isStopwatch() {
		os.Exit(runStopwatch(os.Args[2:]))
	}
	lab.Main(m.Run)
}

// The benchmark runs rarely, so a call that no longer works would go unnoticed. The times do not count here.
func TestEveryCallSucceeds(t *testing.T) {
	machine.Slow(t)
	machine.Require(t, machine.Namespaces)
	dir := t.TempDir()
	build := exec.Command("go", "build", "-trimpath", "-buildvcs=false", "-o", dir+"/", "haven/cmd/havend", "haven/cmd/haven")
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the programs: %v: %s", err, output)
	}
	const oneOfEachKind = 10
	all, err := measure(testcluster.Programs{Havend: dir + "/havend", Haven: dir + "/haven"}, oneOfEachKind, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range calls {
		if r := all[c.name]; r.Time == 0 || r.TimedOut {
			t.Errorf("%s: %+v", c.name, r)
		}
	}
}

func TestTableMarksMissedTargets(t *testing.T) {
	const ms = time.Millisecond
	earlier := version{dir: "old", results: map[int]results{
		30:  {"status": {Time: 101 * ms}, "doctor": {Time: 200 * ms}},
		300: {"status": {Time: 5000 * ms, TimedOut: true}, "doctor": {Time: 2401 * ms}},
	}}
	current := version{dir: "new", results: map[int]results{
		30:  {"status": {Time: 100 * ms, Memory: 20 << 20}, "doctor": {Time: 200 * ms}},
		300: {"doctor": {Time: 2400 * ms}},
	}}
	var out strings.Builder
	printTables(&out, []version{earlier, current}, []int{30, 300})
	for _, row := range []string{
		"| status | **101** → 100 | **over 5000** → – |\n",
		"| doctor | 200 → 200 | **2401** → 2400 |\n",
		"| status | – → 20 |  |\n",
	} {
		if !strings.Contains(out.String(), row) {
			t.Errorf("the row %q is missing from:\n%s", row, &out)
		}
	}
}
