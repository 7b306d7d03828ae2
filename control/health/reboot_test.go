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
		OrderedBy: map[string]api.OrderOrigin{api.OrderKey(api.OrderReboot, "", "n1"): {Timestamp: began}},
	}
	const cancel = "haven node reboot --cancel n1"
	if orders := ActiveOrders(s); len(orders) != 1 || orders[0].Undo != cancel {
		t.Errorf("overrides: %+v", orders)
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
