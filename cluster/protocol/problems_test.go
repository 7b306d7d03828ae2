package protocol

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/problem"
)

func TestProblemsAreBounded(t *testing.T) {
	for name, p := range map[string]problem.Problem{
		"many": {Code: api.ProblemDiskLow, Level: problem.Warn, Headline: "short"},
		"long": {Code: api.ProblemDiskLow, Level: problem.Warn, Headline: "long", Cause: strings.Repeat("é", 5000)},
	} {
		worst := problem.Problem{Code: api.ProblemShortage, Level: problem.Crit, Headline: "the worst"}
		got := LimitProblems("n1", append(slices.Repeat([]problem.Problem{p}, 100), worst))
		encoded, _ := json.Marshal(got)
		if len(got) > maxProblems || len(encoded) > 28000 {
			t.Errorf("%s: %d problems in %d bytes", name, len(got), len(encoded))
		}
		if got[0].Code != worst.Code || got[0].Node != "n1" || got[len(got)-1].Code != moreProblems {
			t.Errorf("%s: the list begins with %v and ends with %v", name, got[0].Key(), got[len(got)-1].Key())
		}
		if again := LimitProblems("n1", got); !slices.Equal(again, got) {
			t.Errorf("%s: a list within the limits has changed", name)
		}
	}
}

func TestFifteenBrokenGroupsKeepTheirCauses(t *testing.T) {
	long := strings.Repeat("x", maxProblemText)
	groups := strings.Split("abcdefghijklmno", "")
	var found []problem.Problem
	for _, group := range groups {
		p := problem.Problem{
			Code: api.ProblemDiskLow, Group: group, Level: problem.Warn,
			Headline: long[:60], Cause: long, Output: api.Output(long), Fix: long[:250],
		}
		found = append(found, p, p, p)
	}
	got := LimitProblems("n1", found)
	for _, group := range groups {
		if !slices.ContainsFunc(got, func(p problem.Problem) bool { return p.Group == group && p.Cause == long }) {
			t.Errorf("the list has no cause for group %s", group)
		}
	}
}

func TestWitnessReportsOnlyKnownProblemsOfItself(t *testing.T) {
	hostile := &Answer{Version: 2, Problems: []problem.Problem{
		{Code: "made-up", Level: problem.Warn, Headline: "unknown"},
		{
			Code: api.ProblemDiskLow, Group: "web", Node: "n1", Peer: "n2", Level: 9,
			Headline: "it's \x1b[2Jlow", Fix: "df; $(reboot)\nls", Retry: 5,
		},
	}}
	want := []problem.Problem{{
		Code: api.ProblemDiskLow, Node: "w1", Level: problem.Warn,
		Headline: "it's _[2Jlow", Fix: "df_ __reboot_\nls",
	}}
	if got := hostile.SanitizeWitness("w1").Problems; !slices.Equal(got, want) {
		t.Errorf("got  %#v\nwant %#v", got, want)
	}
}
