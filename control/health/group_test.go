package health

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
	"haven/problem"
)

// unhealthyOn returns the problems of a cluster in which nginx runs on that node, and fails its check.
func unhealthyOn(node string) []problem.Problem {
	s := pair(webIs("running", node))
	s.Groups[0].Resources[0].Check = api.CheckFailed
	return Assess(s, nil).Problems
}

func TestFailingCheckIsOneIncidentOnAllNodes(t *testing.T) {
	x := newSite()
	x.run(1, unhealthyOn("n1")...)
	x.run(60, unhealthyOn("n2")...)
	x.run(120, unhealthyOn("n1")...)
	if diff := cmp.Diff([]string{"10 n1 alerts resource-degraded web"}, x.sent); diff != "" {
		t.Error(diff)
	}
}

func TestFailingCheckThatAMoveCuresIsNotAlerted(t *testing.T) {
	x := newSite()
	x.run(2, unhealthyOn("n1")...)
	x.run(120)
	if len(x.sent) > 0 {
		t.Errorf("sent %q", x.sent)
	}
}

func TestGroupIsPartlyDownDuringARetry(t *testing.T) {
	for _, c := range []struct {
		nginx    api.ResourceState
		failedOn string
		want     string
	}{
		{api.ResourceRunning, "n2", "web is partly DOWN and is starting on n1"},
		{api.ResourceRunning, "n1", "web is DOWN and is starting on n1"},
		{api.ResourceStarting, "n2", "web is DOWN and is starting on n1"},
	} {
		s := pair(webIs("starting", "n1"))
		g := &s.Groups[0]
		g.Resources = []api.ResourceStatus{
			{Name: "10.0.0.100", Agent: "IPaddr2", Node: "n1", State: api.ResourceRunning},
			{Name: "nginx", Agent: "nginx", Node: "n1", State: c.nginx},
			{Name: "mail", Agent: "mail", Node: "n1", State: api.ResourceStopped},
		}
		g.Outage = &api.Outage{Node: "n1", Resource: "mail"}
		g.Failures = []api.Failure{{Resource: "mail", Node: c.failedOn, Count: 1}}
		if got := Assess(s, nil).Problems[0].Headline; got != c.want {
			t.Errorf("nginx is %s, and mail has failed on %s: got %q, want %q", c.nginx, c.failedOn, got, c.want)
		}
	}
}

func TestSlowPlannedStartHasAdvice(t *testing.T) {
	s := pair(webIs("starting", "n1"))
	s.Timestamp = 30_000
	s.Groups[0].Resources[0].Since = 1
	if fix := Assess(s, nil).Problems[0].Fix; !strings.Contains(fix, "nginx is still within its timeout") {
		t.Errorf("the fix is %q", fix)
	}
}

func TestLongCheckShowsProgressAndAdvisesNoMove(t *testing.T) {
	s := pair(webIs("starting", "n1"))
	s.Timestamp = 30_000
	s.Groups[0].Resources[0].Since = 1
	s.Groups[0].Resources[0].Progress = "checking the file system"
	p := Assess(s, nil).Problems[0]
	if !strings.Contains(p.Cause, "checking the file system") || strings.Contains(p.Fix, "haven resource move") {
		t.Errorf("the cause is %q, and the fix %q", p.Cause, p.Fix)
	}
}

func TestAcknowledgementCoversOnlyItsFault(t *testing.T) {
	type fault func(*api.GroupStatus)
	lacks := func(part, cause string) fault {
		return func(g *api.GroupStatus) {
			reason := placement.ReasonOn("n2", placement.ReasonMissingDependency, "it cannot run", cause)
			reason.Part = part
			g.Why = []api.Reason{reason}
		}
	}
	strays := func(nodes ...string) fault {
		return func(g *api.GroupStatus) {
			for _, node := range nodes {
				g.Elsewhere = append(g.Elsewhere, api.ResourceStatus{Name: "nginx", Node: node})
			}
		}
	}
	unhealthy := func(g *api.GroupStatus) { g.Resources[0].Check = api.CheckFailed }
	degraded := func(g *api.GroupStatus) { g.Resources[0].Reason = "slow" }
	for name, test := range map[string]struct {
		first, second fault
		covered       bool
	}{
		"other words":          {lacks("app/user", "no user"), lacks("app/user", "unknown user"), true},
		"another prerequisite": {lacks("app/user", "not found"), lacks("app/program", "not found"), false},
		"one node is repaired": {strays("n2", "n3"), strays("n2"), true},
		"another node":         {strays("n2"), strays("n2", "n3"), false},
		"not the check":        {unhealthy, degraded, false},
	} {
		before := pair(webIs("running", "n1"))
		after := pair(webIs("running", "n1"))
		test.first(&before.Groups[0])
		test.second(&after.Groups[0])
		for _, p := range Assess(before, nil).Problems {
			after.Acknowledgements = append(after.Acknowledgements, api.Acknowledgement{Key: p.Key(), Level: p.Level})
		}
		if left := Assess(after, nil).Problems; (len(left) == 0) != test.covered {
			t.Errorf("%s: the problems that count are %v", name, left)
		}
	}
}

// Haven stops nothing on a node in maintenance. So a resource that was started there by hand needs an operator.
func TestResourceOnANodeInMaintenanceHasAFix(t *testing.T) {
	awaited := pair(webIs("stopping", ""))
	awaited.Groups[0].Why = []api.Reason{{Node: "n2", Code: placement.ReasonWaitingStop, Text: "n2 has not confirmed that it stopped the group"}}
	duplicate := pair()
	duplicate.Groups[0].Elsewhere = []api.ResourceStatus{{Name: "nginx", Node: "n2"}}

	for name, s := range map[string]api.Status{"the start waits": awaited, "the owner runs the group too": duplicate} {
		s.Nodes[1].Maintenance = true
		problems := Assess(s, nil).Problems
		helps := func(p problem.Problem) bool {
			return p.Level == problem.Crit && strings.Contains(p.Cause, "n2") && strings.Contains(p.Fix, "haven node ready n2")
		}
		if !slices.ContainsFunc(problems, helps) {
			t.Errorf("%s: no critical problem names n2 and the command: %+v", name, problems)
		}
	}
}

func TestRestartByHandIsCritical(t *testing.T) {
	s := pair(webIs("running", "n1"))
	s.Groups[0].Resources[0].Restarting = true
	if p := Assess(s, nil).Problems; len(p) == 0 || p[0].Level != problem.Crit {
		t.Errorf("the problems are %+v", p)
	}
}

func TestServiceThatFailsOnItsOwnerIsCriticalDespiteAWeight(t *testing.T) {
	s := pair(webIs("running", "n1"))
	s.Groups[0].Needs = []config.Need{{Check: "proxy", Weight: 5}}
	s.Checks = []api.CheckStatus{{Name: "proxy", Node: "n1", State: api.CheckFailed, Everywhere: "haproxy"}}
	if p := Assess(s, nil).Problems; len(p) == 0 || p[0].Level != problem.Crit {
		t.Errorf("the problems are %+v", p)
	}
}

func TestStoppedServiceOfAnUnmanagedGroupIsNotOK(t *testing.T) {
	s := pair(webIs("running", "n1"))
	s.Groups[0].Unmanaged = true
	s.Groups[0].Resources[0].Reason = "it stopped unexpectedly"
	if p := Assess(s, nil).Problems; len(p) == 0 || !strings.Contains(p[0].Fix, "haven resource manage web") {
		t.Errorf("the problems are %+v", p)
	}
}
