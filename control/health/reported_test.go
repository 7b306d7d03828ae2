package health

import (
	"slices"
	"testing"
	"time"

	"haven/cluster/api"
)

// Each link has its own problem and recovery. A link to an offline node is not shown as down, but is not up either.
func TestEachLinkIsResolvedByItself(t *testing.T) {
	var tracker ProblemTracker
	var got []string
	now := dawn
	observe := func(s api.Status, up1, up2 bool) {
		v := Assess(s, []Link{{Peer: "n2", Up: true}, {Peer: "n2", Link: 1, Up: up1}, {Peer: "n2", Link: 2, Up: up2}})
		for range 2 {
			for _, n := range tracker.Observe(s, v, now) {
				if n.Link == "" {
					continue
				}
				got = append(got, string(n.Kind)+" "+n.Link)
				if problems := v.ReportedBy(n); (len(problems) == 1) != (n.Kind == api.NoticeProblem) {
					t.Errorf("%q stands for %v", n.Text, problems)
				}
			}
			now = now.Add(WarnAfter + time.Second)
		}
	}
	observe(pair(), false, false)
	observe(pair(), true, false)
	observe(pair(nodeIs(1, api.NodeOffline)), false, false)
	want := []string{"problem link 1 to n2", "problem link 2 to n2", "resolved link 1 to n2"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
