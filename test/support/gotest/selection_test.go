package main

import (
	"path/filepath"
	"strings"
	"testing"
)

const (
	privileged = module + "test/support/gotest/testdata/privileged"
	failing    = module + "test/support/gotest/testdata/bad"
)

// runComplete runs go test as gotest -complete does, and checks the verdict and the last line. It returns the output.
func runComplete(t *testing.T, configure func(*report), args []string, wantOK bool, wantCounts string) string {
	t.Helper()
	var out strings.Builder
	r := newReport(&out)
	r.complete = true
	configure(r)
	runAll(r, args)
	if ok := r.summarize(); ok != wantOK || !strings.HasSuffix(out.String(), "\n"+wantCounts+"\n") {
		t.Errorf("all is well: %v, want %v and the last line %q:\n%s", ok, wantOK, wantCounts, &out)
	}
	return out.String()
}

func TestRootRunsWhatTheUserHasLeft(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tests")
	runComplete(t, func(r *report) { r.rootFile = file }, []string{privileged}, true, "3 passed, 0 failed, 0 skipped")
	left, err := readSelection(file)
	if err != nil {
		t.Fatal(err)
	}
	only := func(r *report) { r.only = left }

	// A root that lacks the privilege too must not pass. TestCases passes as the parent of its subtest.
	runComplete(t, only, []string{privileged}, false, "1 passed, 2 failed, 0 skipped")

	t.Setenv("PRETEND_ROOT", "yes")
	runComplete(t, only, []string{privileged, failing, "--", failing}, true, "3 passed, 0 failed, 0 skipped")
}

func TestOnlyAMissingPrivilegeIsLeftToRoot(t *testing.T) {
	leave := func(r *report) { r.rootFile = filepath.Join(t.TempDir(), "tests") }
	runComplete(t, leave, []string{"./testdata/good"}, false, "1 passed, 1 failed, 1 skipped")
}

func TestATestThatIsLeftToRootHasToRun(t *testing.T) {
	only := func(r *report) { r.only = selection{{privileged, "TestMountPoint"}, {privileged, "TestOnlyForUsers"}} }
	out := runComplete(t, only, []string{privileged}, false, "1 passed, 1 failed, 0 skipped")
	if !strings.Contains(out, "TestOnlyForUsers (it was left to root, but has not run)") {
		t.Error(out)
	}
}
