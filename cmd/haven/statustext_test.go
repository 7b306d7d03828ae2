package main

import (
	"slices"
	"strings"
	"testing"

	"haven/control/health"
)

// TestManyProblemsWithOneRemedy: they do not hide the one that is different.
func TestManyProblemsWithOneRemedy(t *testing.T) {
	problems := slices.Repeat([]health.Problem{{Group: "g", Text: "no carrier", Fix: "plug it in"}}, 100)
	text := statusText{env: &Env{}}
	text.verdict(health.Verdict{Problems: append(problems, health.Problem{Text: "disk full"})})
	if got := text.b.String(); strings.Count(got, "\n") != 6 || !strings.Contains(got, "98 more groups") || !strings.Contains(got, "disk full") {
		t.Error(got)
	}
}
