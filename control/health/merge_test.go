package health

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
	"haven/problem"
)

// downGroups returns a status in which n2 is offline, and that many groups are down for the reasons that why gives.
func downGroups(count int, why func(i int) api.Reason) api.Status {
	s := pair(nodeIs(1, api.NodeOffline))
	s.Groups = nil
	for i := range count {
		s.Groups = append(s.Groups, api.GroupStatus{Name: fmt.Sprint("g", i), State: api.GroupWaiting, Wanted: true, Why: []api.Reason{why(i)}})
	}
	return s
}

func merged(s api.Status) (texts []string) {
	for _, p := range Merge(Assess(s, nil).Problems) {
		texts = append(texts, p.OneLine())
	}
	return texts
}

func TestConsequencesDoNotHideTheirCause(t *testing.T) {
	s := downGroups(200, func(i int) api.Reason {
		if i == 150 {
			return api.Reason{Text: "another cause"}
		}
		return api.Reason{Text: "one cause"}
	})
	want := []string{"199 groups are DOWN (g0, g1 and 197 more): one cause", "g150 is DOWN: another cause", "node n2 is OFFLINE"}
	if diff := cmp.Diff(want, merged(s)); diff != "" {
		t.Error(diff)
	}
	if v := Assess(s, nil); len(v.Problems) != 201 || v.Summary != want[0]+" (and 2 more problems)" {
		t.Errorf("%d problems: %s", len(v.Problems), v.Summary)
	}
}

func TestManyDifferentCausesAreFolded(t *testing.T) {
	s := downGroups(200, func(i int) api.Reason {
		return api.Reason{Node: "n1", Code: placement.ReasonBanned, Text: fmt.Sprint("n1 has ban ", i)}
	})
	problems := Merge(Assess(s, nil).Problems)
	if len(problems) != maxListed+2 {
		t.Fatalf("got %d problems", len(problems))
	}
	rest := problems[maxListed]
	if rest.Cause != "g3: n1 has ban 3\ng4: n1 has ban 4\ng5: n1 has ban 5\nand 194 more" || strings.Count(rest.Fix, "\n") != 1 {
		t.Errorf("got %#v", rest)
	}
}

func TestAGroupWithTwoProblemsIsNamedOnceInAHeadline(t *testing.T) {
	var problems []problem.Problem
	add := func(code problem.Code, groups ...string) {
		for _, group := range groups {
			problems = append(problems, problem.Problem{
				Code: code, Group: group, Headline: group + " is at risk", Plural: "are at risk", Cause: group + string(code),
			})
		}
	}
	add("files-differ", "a", "b", "c", "d", "e")
	add("rehearsal-failed", "d", "e")
	var got []string
	for _, p := range Merge(problems) {
		got = append(got, p.Headline)
	}
	want := []string{"a is at risk", "b is at risk", "c is at risk", "d and e are at risk", "d and e are at risk"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestAProblemIsSaidOnceForAllNodes(t *testing.T) {
	for want, change := range map[string]func(*api.Status){
		"nodes n1 and n2 cannot write the cluster state: full": func(s *api.Status) { s.Nodes[0].DiskFault, s.Nodes[1].DiskFault = "full", "full" },
		"nodes n1 and n2 cannot write the cluster state: n1: full; n2: broken": func(s *api.Status) {
			s.Nodes[0].DiskFault, s.Nodes[1].DiskFault = "full", "broken"
		},
		"web/nginx failed 3 times on n1 and n2: 502": func(s *api.Status) {
			s.Groups[0].Failures = []api.Failure{
				{Resource: "nginx", Node: "n1", Count: 1, Reason: "502"},
				{Resource: "nginx", Node: "n2", Count: 2, Reason: "502"},
			}
		},
		"check c is failing on n1 and n2: 502": func(s *api.Status) {
			s.Groups[0].Needs, s.Groups[0].Why = []config.Need{{Check: "c"}}, []api.Reason{{Node: "n2", Code: placement.ReasonNeeds}}
			s.Checks = []api.CheckStatus{
				{Name: "c", Node: "n1", State: api.CheckFailed, Reason: "502"},
				{Name: "c", Node: "n2", State: api.CheckFailed, Reason: "502"},
			}
		},
	} {
		if diff := cmp.Diff([]string{want}, merged(pair(change))); diff != "" {
			t.Error(diff)
		}
	}
}

// Long names are shortened, and what the headline says about them is kept.
func TestHeadlinesAreShortWithLongNames(t *testing.T) {
	long := strings.Repeat("ü", 120)
	for _, count := range []int{1, 3, 200} {
		s := downGroups(count, func(int) api.Reason { return api.Reason{} })
		s.Nodes[1].Name = long
		for i := range s.Groups {
			s.Groups[i].Name += long
		}
		problems := Merge(Assess(s, nil).Problems)
		for i, state := range []string{"DOWN", "OFFLINE"} {
			if text := problems[i].Headline; !problem.Fits(text) || !strings.Contains(text, state) {
				t.Errorf("%d groups: %s", count, text)
			}
		}
	}
}

func TestAnyHeadlineIsFittedWithoutLoss(t *testing.T) {
	tail := strings.Repeat("x", 100)
	clauses := "the disk of n1 is very slow: " + tail
	for _, c := range []struct{ text, headline, cause string }{
		{clauses, clauses[:problem.MaxHeadline-1] + "…", clauses},
		{tail, tail[:problem.MaxHeadline-1] + "…", tail},
		{"two\nlines", "two lines", "two\nlines"},
	} {
		p := Verdict{}.With(api.Status{}, []problem.Problem{{Level: problem.Warn, Headline: c.text}}).Problems[0]
		if p.Headline != c.headline || p.Cause != c.cause {
			t.Errorf("%q: got %#v", c.text, p)
		}
	}
}

func TestTheOKLineIsShortAndKeepsItsWarning(t *testing.T) {
	for length, want := range map[int]string{
		2:   "0 nodes online, 1 group running; no failover for xx",
		60:  "no problems; no failover for " + strings.Repeat("x", 60),
		200: "no problems; no failover for 1 group",
	} {
		s := api.Status{Groups: []api.GroupStatus{{Name: strings.Repeat("x", length), State: api.GroupRunning, Stranded: "n2 is in standby"}}}
		if got := summary(s, nil); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
