package resources

import (
	"slices"
	"testing"

	"haven/cluster/protocol"
	"haven/config"
)

func TestOnlyRecordsOfDeletedAndStoppedGroupsExpire(t *testing.T) {
	records := groupRecords{}
	for _, group := range []string{"configured", "deleted", "blocked"} {
		records.addHolding(protocol.Holding{Group: group})
	}
	records.addHolding(protocol.Holding{Group: "blocked", Definition: &config.Group{}})
	records.addRole(protocol.HookRole{Group: "blocked"})
	records.addRole(protocol.HookRole{Group: "ran elsewhere"})

	c := &config.Cluster{Groups: []config.Group{{Name: "configured"}}}
	for change, want := range [][]string{nil, {"deleted", "ran elsewhere"}, nil} {
		got := records.expire(c)
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("change %d: %v expired, want %v", change, got, want)
		}
	}
}
