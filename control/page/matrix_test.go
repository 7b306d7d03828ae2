package page

import (
	"testing"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/problem"
)

func TestReadyMeansThatItWouldTakeOver(t *testing.T) {
	for want, g := range map[string]api.GroupStatus{
		"failover target":          {Takeover: "n2"},
		"failover target, at risk": {Takeover: "n2", Risks: []problem.Problem{{Code: api.ProblemDiskSlow}}},
		"no automatic failover":    {Stranded: "without n1, there is no majority"},
		"ready":                    {Takeover: "n3"},
	} {
		g.Why = []api.Reason{{Node: "n2", Code: placement.ReasonReady}}
		if got := eligibility(&g, "n2"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
