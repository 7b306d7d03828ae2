package health

import (
	"testing"

	"haven/cluster/api"
)

func TestOnlyAnAutomaticStandbyIsAProblem(t *testing.T) {
	for _, c := range []struct{ standby, automatic, warns bool }{{true, true, true}, {true, false, false}, {false, true, false}} {
		origins := map[string]api.OverrideOrigin{"standby n1": {By: "root", Automatic: c.automatic}}
		a := &assessment{status: api.Status{Overrides: origins}}
		a.assessAutomaticStandby(api.NodeStatus{Name: "n1", Standby: c.standby})
		if warns := len(a.problems) > 0; warns != c.warns {
			t.Errorf("%+v: the problems are %v", c, a.problems)
		}
	}
}
