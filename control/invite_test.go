package control

import (
	"testing"

	"haven/cluster/api"
)

// A node may leave only if the voters in contact keep quorum without it.
func TestCheckLeave(t *testing.T) {
	// One letter for each node; the first leaves. v: voter, a: voter that is away, n: away, no vote.
	for nodes, may := range map[string]bool{
		"vv": true, "va": false, "vvn": true, "vvv": true, "vva": false, "vvva": false, "vvvva": true, "vvvaa": false,
		"nvva": true,
	} {
		var s api.Status
		var voters []string
		for i, kind := range nodes {
			n := api.NodeStatus{Name: string(rune('1' + i)), State: api.NodeOffline}
			if kind == 'v' {
				n.State = api.NodeOnline
			}
			if kind != 'n' {
				voters = append(voters, n.Name)
			}
			s.Nodes = append(s.Nodes, n)
		}
		if err := CheckLeave(&s, voters, "1"); (err == nil) != may {
			t.Errorf("%s: %v", nodes, err)
		}
	}
}
