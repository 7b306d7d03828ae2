package status

import (
	"testing"

	"haven/cluster/api"
	"haven/cluster/protocol"
)

func TestBlockedReportIsShownWhateverTheNodeIsCalled(t *testing.T) {
	for _, nodes := range [][2]string{{"n1", "n2"}, {"n2", "n1"}} {
		var g api.GroupStatus
		mergeReports(&g, map[string]protocol.GroupReport{
			nodes[0]: {State: api.GroupBlocked},
			nodes[1]: {State: api.GroupUnknown},
		})
		if g.State != api.GroupBlocked {
			t.Errorf("the group is blocked on %s, but shown as %s", nodes[0], g.State)
		}
	}
}
