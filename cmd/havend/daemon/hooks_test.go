package daemon

import (
	"slices"
	"testing"

	"haven/cluster/protocol"
	"haven/config"
)

func TestOnlyRecordsOfDeletedAndStoppedGroupsExpire(t *testing.T) {
	stopped := stoppedGroups{}
	for _, group := range []string{"configured", "deleted", "blocked"} {
		stopped.record(protocol.Holding{Group: group})
	}
	stopped.record(protocol.Holding{Group: "blocked", Definition: &config.Group{}})

	c := &config.Cluster{Groups: []config.Group{{Name: "configured"}}}
	for change, want := range [][]string{nil, {"deleted"}, nil} {
		if got := stopped.expire(c); !slices.Equal(got, want) {
			t.Errorf("change %d: %v expired, want %v", change, got, want)
		}
	}
}
