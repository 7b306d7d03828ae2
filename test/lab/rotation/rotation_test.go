package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"haven/test/lab/scenario"
	"haven/test/support/machine"
)

const scenarios = "../../scenarios"

func mustLoad(t *testing.T, exceptions ...string) []entry {
	t.Helper()
	entries, err := loadEntries(scenarios, exceptions)
	if err != nil {
		t.Fatal(err)
	}
	return entries
}

// scenarioFiles finds the scenarios without the rotation's patterns, so that it notices a new directory.
func scenarioFiles(t *testing.T) []string {
	t.Helper()
	var files []string
	err := filepath.WalkDir(scenarios, func(file string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && (d.Name() == "files" || d.Name() == "long") {
			return fs.SkipDir
		}
		if filepath.Ext(file) == ".txt" {
			files = append(files, file)
		}
		return err
	})
	if err != nil || len(files) == 0 {
		t.Fatalf("found %d scenarios: %v", len(files), err)
	}
	slices.Sort(files)
	return files
}

// The stride is the number of commits that each merge brings.
func TestSuccessiveCommitsPlayEveryScenarioOnce(t *testing.T) {
	want := scenarioFiles(t)
	parts := cut(mustLoad(t))
	for stride := 1; stride < len(parts); stride++ {
		var played []string
		for run := range parts {
			for _, e := range parts[sliceOfTurn(uint64(3500+run*stride), len(parts))-1] {
				played = append(played, e.File)
			}
		}
		slices.Sort(played)
		if !slices.Equal(played, want) {
			t.Errorf("%d merges of %d commits play %d different scenarios, want each of %d once",
				len(parts), stride, len(slices.Compact(played)), len(want))
		}
	}
}

func TestASliceTakesAboutTenMinutes(t *testing.T) {
	for i, slice := range cut(mustLoad(t)) {
		if cost := totalCost(slice); len(slice) == 0 || cost > 2*sliceTime {
			t.Errorf("slice %d has %d scenarios for %v; move the longest to test/scenarios/long", i+1, len(slice), cost)
		}
	}
}

func TestExceptionsAreLeftOut(t *testing.T) {
	all := mustLoad(t)
	rest := mustLoad(t, "takeover", "upgrade/rolling")
	if len(rest) != len(all)-2 {
		t.Errorf("%d of %d scenarios are left, want all but two", len(rest), len(all))
	}
}

func TestTheTurnFollowsTheCommit(t *testing.T) {
	machine.Need(t, "git")
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	origin := t.TempDir()
	mustGit := func(args ...string) {
		if _, err := git(t.Context(), origin, args...); err != nil {
			t.Fatal(err)
		}
	}
	mustGit("init")
	shallowTurns := map[uint64]bool{}
	for want := uint64(1); want <= 3; want++ {
		mustGit("-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "--allow-empty", "--message=change")
		if got, err := turnOfCommit(t.Context(), origin); got != want || err != nil {
			t.Errorf("the turn of commit %d is %d: %v", want, got, err)
		}
		clone := t.TempDir()
		mustGit("clone", "--depth=1", "file://"+origin, clone)
		turn, err := turnOfCommit(t.Context(), clone)
		if err != nil || shallowTurns[turn] {
			t.Errorf("a shallow clone of commit %d has the turn %d, and earlier ones had %v: %v", want, turn, shallowTurns, err)
		}
		shallowTurns[turn] = true
	}
}

func entryOf(lab, file string) entry {
	return entry{lab: lab, Scenario: &scenario.Scenario{File: file}}
}

func TestTwoLabsRunAtOnceButNoneBesideTheKernelLab(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slice := []entry{
			entryOf("systemd", "a"), entryOf("namespaces", "b"), entryOf("systemd", "c"),
			entryOf("kernel", "d"), entryOf("kernel", "e"), entryOf("namespaces", "addresses-300.txt"), entryOf("systemd", "f"),
		}
		begin := time.Now()
		var mu sync.Mutex
		var starts []string
		playSlice(t.Context(), slice, func(_ context.Context, e entry) (string, error) {
			mu.Lock()
			starts = append(starts, fmt.Sprint(time.Since(begin), " ", e.File))
			mu.Unlock()
			time.Sleep(time.Second) // on the clock of synctest
			return "", nil
		}, &results{out: t.Output()})
		slices.Sort(starts)
		if want := []string{"0s a", "0s b", "1s c", "2s d", "3s e", "4s addresses-300.txt", "5s f"}; !slices.Equal(starts, want) {
			t.Errorf("the scenarios start at %q, want %q", starts, want)
		}
	})
}

func TestAFailureIsShownAndTheSliceGoesOn(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	mysql := entryOf("systemd", "mysql")
	mysql.Topology.MySQL = true
	var out strings.Builder
	r := &results{out: &out}
	playSlice(t.Context(), []entry{entryOf("kernel", "bad"), entryOf("kernel", "good"), mysql}, func(_ context.Context, e entry) (string, error) {
		if e.File == "bad" {
			return "0 passed, 1 failed, 0 skipped\n", errors.New("exit status 1")
		}
		return "", nil
	}, r)
	if r.passed != 1 || len(r.failed) != 1 || r.skipped != 1 {
		t.Errorf("%d passed, %d failed, %d skipped; want one of each", r.passed, len(r.failed), r.skipped)
	}
	for _, text := range []string{"\n    0 passed, 1 failed", "micromamba is not installed"} {
		if !strings.Contains(out.String(), text) {
			t.Errorf("the output lacks %q:\n%s", text, &out)
		}
	}
}
