package page

import (
	"testing"

	"haven/cluster/api"
	"haven/cluster/placement"
)

func TestReadyMeansThatItWouldTakeOver(t *testing.T) {
	for want, g := range map[string]api.GroupStatus{
		"ready to take over":       {Takeover: "n2"},
		"would take over, at risk": {Takeover: "n2", Risks: []api.Risk{{Code: api.RiskSlowDisk}}},
		"would not take over":      {Stranded: "without n1, there is no majority"},
		"ready":                    {Takeover: "n3"},
	} {
		g.Why = []api.Reason{{Node: "n2", Code: placement.ReasonReady}}
		if got := eligibility(&g, "n2"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
