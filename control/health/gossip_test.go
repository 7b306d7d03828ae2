package health

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"haven/cluster/api"
)

func TestEachPathIsReportedOnce(t *testing.T) {
	node := func(name string, m api.MemberStatus) api.NodeStatus {
		return api.NodeStatus{Name: name, State: api.NodeOnline, Member: m}
	}
	s := api.Status{Node: "n1", Coordinator: "n1", Quorum: true, Index: 1, Nodes: []api.NodeStatus{
		node("n1", api.MemberStatus{Paths: []api.Path{{Peer: "n2", Loss: 20}}}),
		node("n2", api.MemberStatus{Paths: []api.Path{{Peer: "n1", Loss: 20}, {Peer: "n3", Loss: 35}}, Unreached: []string{"w1"}}),
		node("n3", api.MemberStatus{Paths: []api.Path{{Peer: "n2", Loss: 35}}, Suspected: "why"}),
		node("w1", api.MemberStatus{Unreached: []string{"n2"}}),
	}}
	var got []string
	for _, p := range Assess(s, []Link{{Peer: "n2", Local: "A", Remote: "B", Up: true, Loss: 20}}).Problems {
		got = append(got, p.OneLine())
	}
	want := []string{
		"link 0 to n2 (A - B) has about 20% packet loss",
		"n2 and w1 cannot reach each other directly",
		"the path between n2 and n3 has about 35% packet loss",
		"node n3 is not reliably reachable: why",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestLossyPathNamesTheMove(t *testing.T) {
	web := api.GroupStatus{Name: "web", Owner: "n2", Takeover: "n1"}
	mail := api.GroupStatus{Name: "mail", Owner: "n2", Takeover: "n1"}
	for want, groups := range map[string][]api.GroupStatus{
		"if the clients of n2 are affected too: haven resource move web": {web},
		"if the clients of n2 are affected too: haven node standby n2":   {web, mail},
		"": {{Name: "stranded", Owner: "n2"}, {Name: "elsewhere", Owner: "n3", Takeover: "n1"}},
	} {
		a := assessment{status: api.Status{Node: "n1", Groups: groups}}
		if got := a.moveOffPath("n1", "n2"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
