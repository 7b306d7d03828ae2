package health

import (
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/problem"
)

// The advice to cut the power appears only if that would bring the service back.
func TestStuckDisk(t *testing.T) {
	for name, c := range map[string]struct {
		disk     api.StuckDisk
		level    problem.Level
		powerOff bool
	}{
		"standby":       {api.StuckDisk{Node: "n2", For: 30000}, problem.Warn, false},
		"stalled owner": {api.StuckDisk{Node: "n1", For: 10000, InUse: true, Standby: "n2"}, problem.Warn, false},
		"no standby":    {api.StuckDisk{Node: "n1", For: 30000, InUse: true, Obstacle: "x"}, problem.Crit, false},
		"no fencing":    {api.StuckDisk{Node: "n1", For: 30000, InUse: true, Obstacle: "x", Standby: "n2"}, problem.Crit, true},
	} {
		c.disk.Disk = "/dev/sdb"
		c.disk.Timeout = 30000
		s := pair()
		s.Groups[0].StuckDisks = []api.StuckDisk{c.disk}
		v := Assess(s, nil)
		if len(v.Problems) != 1 || v.Level != c.level || !strings.Contains(v.Summary, "/dev/sdb on "+c.disk.Node) {
			t.Fatalf("%s: %+v", name, v)
		}
		if fix := v.Problems[0].Fix; strings.Contains(fix, "cut the power") != c.powerOff {
			t.Errorf("%s: the fix is %q", name, fix)
		}
	}
}

// Disconnecting the owner's replica would leave the slow disk in use, so the advice begins with a move.
func TestSlowReplica(t *testing.T) {
	for node, peer := range map[string]string{"n1": "n2", "n2": "n1"} {
		s := pair()
		s.Groups[0].SlowReplica = &api.SlowReplica{Node: node, Latency: 300, Peer: peer, PeerLatency: 2, Disconnect: "drbdadm disconnect r0"}
		v := Assess(s, nil)
		if len(v.Problems) != 1 || v.Level != problem.Warn {
			t.Fatalf("%s: %+v", node, v)
		}
		p := v.Problems[0]
		if !strings.Contains(p.Cause, "300ms on "+node+", against 2ms on "+peer) || !strings.Contains(p.Fix, "on "+node+": drbdadm disconnect r0") {
			t.Errorf("%s: %+v", node, p)
		}
		if strings.Contains(p.Fix, "haven resource move web n2") != (node == "n1") {
			t.Errorf("%s: the fix is %q", node, p.Fix)
		}
	}
}
