package main

import (
	"fmt"
	"strings"
	"testing"
)

// TestReport runs the real go test on the packages in testdata.
func TestReport(t *testing.T) {
	for _, c := range []struct {
		name, pkg string
		complete  bool
		short     bool
		ok        bool
		shows     []string
		last      string
	}{
		{
			name: "skips are listed with their remedy", pkg: "good", ok: true,
			shows: []string{"only on Sundays", "good.TestElsewhere", "no-such-program is not installed", "make -C test deps"},
			last:  "1 passed, 0 failed, 2 skipped",
		},
		{
			name: "with -complete, a missing program is a failure", pkg: "good", complete: true,
			shows: []string{"no-such-program is not installed"}, last: "1 passed, 1 failed, 1 skipped",
		},
		{
			name: "with -short, a slow case is left out, even with -complete", pkg: "slow", short: true, complete: true, ok: true,
			shows: []string{"Slow cases left out: 1.", "make test SLOW=1"}, last: "1 passed, 0 failed, 0 skipped",
		},
		{name: "without -short, a slow case runs", pkg: "slow", ok: true, last: "2 passed, 0 failed, 0 skipped"},
		{name: "a failure", pkg: "bad", shows: []string{"shown", "bad.TestFails\n      bad_test.go:"}, last: "1 passed, 1 failed, 0 skipped"},
		{name: "a build error", pkg: "broken", shows: []string{"noSuchName"}, last: "0 passed, 1 failed, 0 skipped"},
		{name: "a test without a result", pkg: "crash", shows: []string{"crash.TestExits"}, last: "0 passed, 1 failed, 0 skipped"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var out strings.Builder
			r := newReport(&out)
			r.complete = c.complete
			args := []string{fmt.Sprintf("-short=%t", c.short), "./testdata/" + c.pkg}
			goTest(r, args)
			if ok := r.summarize(); ok != c.ok {
				t.Errorf("all is well: %v, want %v", ok, c.ok)
			}
			for _, text := range c.shows {
				if !strings.Contains(out.String(), text) {
					t.Errorf("the output lacks %q", text)
				}
			}
			if strings.Contains(out.String(), "go test: ") {
				t.Errorf("the report has missed a failure that the exit code of go test shows:\n%s", &out)
			}
			if !strings.HasSuffix(out.String(), "\n"+c.last+"\n") || strings.Contains(out.String(), "not shown") {
				t.Errorf("want no output of passed tests, and the last line %q:\n%s", c.last, &out)
			}
		})
	}
}

func TestTheIdleRunHasTheIdlePriorityAndIsCounted(t *testing.T) {
	var out strings.Builder
	r := newReport(&out)
	runAll(r, strings.Fields("./testdata/good --idle -count=1 ./testdata/idle"))
	if !r.summarize() || !strings.HasSuffix(out.String(), "\n2 passed, 0 failed, 2 skipped\n") {
		t.Error(&out)
	}
}

func TestAWrongFlagOfTheIdleRunIsAFailure(t *testing.T) {
	var out strings.Builder
	r := newReport(&out)
	runAll(r, strings.Fields("--idle -count=many ./testdata/idle"))
	if r.summarize() || !strings.Contains(out.String(), "go test: exit status 2") {
		t.Error(&out)
	}
}
