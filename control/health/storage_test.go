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
