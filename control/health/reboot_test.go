package health

import (
	"testing"
	"time"

	"haven/cluster/api"
)

func TestUnfinishedRebootIsShown(t *testing.T) {
	const began = 1000
	s := api.Status{
		Quorum:    true,
		Nodes:     []api.NodeStatus{{Name: "n1", State: api.NodeStandby, Rebooting: true}},
		Overrides: map[string]api.OverrideOrigin{api.OverrideKey(api.RequestReboot, "", "n1"): {Timestamp: began}},
	}
	const cancel = "haven node reboot --cancel n1"
	if requests := ActiveOverrides(s); len(requests) != 1 || requests[0].Undo != cancel {
		t.Errorf("overrides: %+v", requests)
	}
	for lasted, want := range map[time.Duration]bool{time.Minute: false, rebootTimeout: true} {
		s.Timestamp = began + lasted.Milliseconds()
		var warns bool
		for _, p := range Assess(s, nil).Problems {
			warns = warns || p.Code == rebootOverdue && p.Fix == cancel
		}
		if warns != want {
			t.Errorf("after %v: warning is %v, want %v", lasted, warns, want)
		}
	}
}
