package health_test

import (
	"slices"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/control/health"
	"haven/problem"
)

func TestLocalProblems(t *testing.T) {
	s := api.Status{Node: "n1", Nodes: []api.NodeStatus{
		{Name: "n1", State: api.NodeOnline, DiskFault: "read-only", Problems: []problem.Problem{{Code: api.ProblemDiskLow}}},
		{Name: "n2", State: api.NodeOffline, DiskFault: "full"},
		{Name: "n3", State: api.NodeLeft},
		{Name: "n4", State: api.NodeOnline},
	}}
	links := []health.Link{
		{Peer: "n2", DownReason: "refused"},
		{Peer: "n3", DownReason: "refused"},
		{Peer: "n4", Up: true},
		{Peer: "n4", Link: 1, Up: true, PathMTU: 1400, MTU: 1500},
	}
	var got []string
	for _, p := range health.LocalProblems(s, links) {
		got = append(got, p.Key().String())
	}
	want := []string{"disk-low", "disk-fault n1", "link-down n1 n2 link-0", "link-mtu n1 n4 link-1"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// The agent of a replica need not be one of Haven's.
func TestDivergedDataHasTheAgentsCommand(t *testing.T) {
	for command, want := range map[string]string{"mirror status": "mirror status", "": "haven resource why db"} {
		g := api.GroupStatus{Name: "db", Resources: []api.ResourceStatus{{DetailsCommand: command}}}
		g.Diverged = []api.DivergedCopy{{Node: "n2"}}
		found := health.Assess(api.Status{Groups: []api.GroupStatus{g}}, nil).Problems
		hasFix := func(p problem.Problem) bool { return strings.HasSuffix(p.Fix, "on n2: "+want) }
		if !slices.ContainsFunc(found, hasFix) {
			t.Errorf("no fix ends in %q: %+v", want, found)
		}
	}
}
