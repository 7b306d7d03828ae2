package health_test

import (
	"slices"
	"strings"
	"testing"

	"haven/agents"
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

func TestRiskOnTheOwnerAnnouncesNoFailover(t *testing.T) {
	risk := problem.Problem{
		Code: agents.FailoverRisk, Group: "web", Node: "n2",
		Level: problem.Warn, Headline: "the disk does not answer",
	}
	for owner, want := range map[string]string{
		"n1": "web may not work after a failover to n2",
		"n2": "web may not work properly on its owner n2",
	} {
		s := api.Status{
			Nodes:  []api.NodeStatus{{Name: "n2", State: api.NodeOnline, Problems: []problem.Problem{risk}}},
			Groups: []api.GroupStatus{{Name: "web", Owner: owner, State: api.GroupRunning}},
		}
		found := health.Assess(s, nil).Problems
		if !slices.ContainsFunc(found, func(p problem.Problem) bool { return p.Headline == want }) {
			t.Errorf("with the owner %s, no headline is %q: %+v", owner, want, found)
		}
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
