package metrics

import (
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
)

func TestOnlyFaultsCountAsFailovers(t *testing.T) {
	for name, c := range map[string]struct {
		node   api.NodeState
		reason placement.ReasonCode
		check  api.CheckState
		want   string
	}{
		"a move":            {api.NodeOnline, placement.ReasonReady, api.CheckOK, "0"},
		"a ban":             {api.NodeOnline, placement.ReasonBanned, api.CheckOK, "0"},
		"a standby":         {api.NodeStandby, placement.ReasonStandby, api.CheckFailed, "0"},
		"a shutdown":        {api.NodeLeft, placement.ReasonNotIn, api.CheckUnknown, "0"},
		"a power cut":       {api.NodeOffline, placement.ReasonSilent, api.CheckUnknown, "1"},
		"a failed resource": {api.NodeOnline, placement.ReasonFailed, api.CheckOK, "1"},
		"a failing check":   {api.NodeOnline, placement.ReasonNeeds, api.CheckFailed, "1"},
	} {
		m := filled()
		for _, owner := range []string{"n1", "", "n2", "n2"} {
			m.ObserveStatus(&api.Status{
				Nodes:  []api.NodeStatus{{Name: "n1", State: c.node}},
				Checks: []api.CheckStatus{{Name: "nginx", Node: "n1", State: c.check}},
				Groups: []api.GroupStatus{{
					Name: "shop", Owner: owner, Needs: []config.Need{{Check: "nginx"}}, Why: []api.Reason{{Node: "n1", Code: c.reason}},
				}},
			})
		}
		if want := `haven_group_failovers_total{group="shop"} ` + c.want + "\n"; !strings.Contains(scrape(t, m), want) {
			t.Errorf("after %s, the metrics lack %s", name, want)
		}
	}
}
