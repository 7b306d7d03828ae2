package heartbeat

import "testing"

// Two MySQL servers that replicate from each other need neither storage nor Haven's replication.
func TestDualMaster(t *testing.T) {
	for _, c := range []struct {
		directive, line string
		isLocal, hasKey bool
	}{
		{"", "n1 10.0.0.100", false, false},
		{"", "n1 10.0.0.100 mysqld", true, false},
		{"shared_data on", "n1 10.0.0.100 mysqld", false, true},
		{"shared_data on", "n1 10.0.0.100 httpd", false, false},
	} {
		g := load(t, base+c.directive+"\n", c.line+"\n").Cluster.Groups[0]
		if isLocal := len(g.LocalData()) > 0; isLocal != c.isLocal || g.SharedData != c.hasKey {
			t.Errorf("%+v: got the group %+v", c, g)
		}
	}
}
