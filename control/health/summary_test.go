package health

import (
	"testing"

	"haven/cluster/api"
)

func TestSummaryOfAGroupCountsOnlyWhatIsUp(t *testing.T) {
	s := api.Status{
		Nodes: []api.NodeStatus{
			{Name: "n1", State: api.NodeOnline},
			{Name: "n2", State: api.NodeOffline, Standby: true},
			{Name: "w1", State: api.NodeLeft, Witness: true},
		},
		Groups: []api.GroupStatus{
			{Name: "web", Wanted: true, State: api.GroupRunning},
			{Name: "mail", Wanted: true, State: api.GroupWaiting},
		},
	}
	got := Verdict{}.About(s, []string{"web", "mail"}).Summary
	if want := "1 node online, n2 and w1 not online, 1 group running"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestSummaryDoesNotCountAMemberThatHasJustFallenSilent(t *testing.T) {
	got := countMembers([]api.NodeStatus{
		{Name: "n1", State: api.NodeOnline, Member: api.MemberStatus{Unreached: []string{"w1"}}},
		{Name: "n2", State: api.NodeOnline},
		{Name: "w1", State: api.NodeOnline, Witness: true},
	})
	if want := "2 nodes online, w1 not reliably reachable"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
