package goal

import (
	"slices"
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
)

// webAt returns a status in which web has an owner and a grant, and its resource is in a state on a node.
func webAt(owner string, grant uint64, state api.GroupState, node string) api.Status {
	resource := api.ResourceStatus{Name: "nginx", Node: node, State: api.ResourceState(state)}
	return api.Status{
		Node: "n1", Quorum: true, Index: 60,
		Nodes:  []api.NodeStatus{{Name: "n1", State: api.NodeOnline}, {Name: "n2", State: api.NodeOnline}},
		Groups: []api.GroupStatus{{Name: "web", Wanted: true, Owner: owner, Grant: grant, State: state, Resources: []api.ResourceStatus{resource}}},
	}
}

func TestActivity(t *testing.T) {
	const running, stopping, starting = api.GroupRunning, api.GroupStopping, api.GroupStarting
	before := webAt("n1", 10, running, "n1")
	outdated := func(s api.Status) api.Status {
		s.Groups[0].Why = []api.Reason{{Code: placement.ReasonOldLine}}
		return s
	}
	newLine := webAt("n1", 13, running, "n1")
	newLine.Groups[0].Line = "n1 10.0.0.100 nginx"
	extended := func(earlier api.GroupState, added api.ResourceState) api.Status {
		s := outdated(webAt("n1", 13, earlier, "n1"))
		s.Groups[0].Resources = append(s.Groups[0].Resources, api.ResourceStatus{Name: "cron", Node: "n1", State: added})
		return s
	}
	unready := webAt("n2", 12, running, "n2")
	unready.Groups[0].Needs = []config.Need{{Check: "nginx"}}
	unready.Checks = []api.CheckStatus{{Name: "nginx", Node: "n2", State: api.CheckUnknown, Everywhere: "nginx"}}
	update := []string{"updating web on n1"}
	move := []string{"stopping web on n1", "starting web on n2"}
	for _, c := range []struct {
		name     string
		statuses []api.Status // 100 ms apart
		steps    []string
		outcome  string
	}{
		{"move", []api.Status{before, webAt("", 11, running, "n1"), webAt("", 11, stopping, "n1"), webAt("n2", 12, starting, "n2"),
			webAt("n2", 12, running, "n2")}, move, "web is running on n2; downtime 200ms"},
		{"move between two statuses", []api.Status{before, webAt("n2", 12, running, "n2")}, move, "web is running on n2; downtime at most 100ms"},
		{"move to a service that is still starting", []api.Status{before, unready}, move,
			"web is running on n2; nginx does not pass its check there, so clients may not be served"},
		{"restart", []api.Status{before, webAt("n1", 12, starting, "n1"), webAt("n1", 12, running, "n1")},
			[]string{"stopping web on n1", "starting web on n1"}, "web is running on n1; downtime 100ms"},
		{"start", []api.Status{webAt("", 11, api.GroupStopped, ""), webAt("n2", 12, starting, "n2"), webAt("n2", 12, running, "n2")},
			move[1:], "web is running on n2"},
		{"update in place", []api.Status{before, outdated(webAt("n1", 12, running, "n1")), webAt("n1", 13, running, "n1")}, update, "web is running on n1"},
		{"update between two statuses", []api.Status{before, newLine}, update, "web is running on n1"},
		{"update that restarts a resource", []api.Status{before, outdated(webAt("n1", 12, stopping, "n1")), webAt("n1", 13, running, "n1")},
			update, "web is running on n1; downtime 100ms"},
		{"update that adds a resource", []api.Status{before, extended(running, api.ResourceStarting), extended(running, api.ResourceRunning)},
			update, "web is running on n1"},
		{"update that adds one and restarts another", []api.Status{before, extended(starting, api.ResourceStopped), extended(running, api.ResourceRunning)},
			update, "web is running on n1; downtime 100ms"},
		{"slow stop", []api.Status{before, webAt("", 11, stopping, "n1")}, move[:1], "web is stopping on n1 (nginx)"},
	} {
		var a Activity
		var steps []string
		for i, s := range c.statuses {
			begun, _ := a.Observe(s, time.UnixMilli(int64(1000+100*i)))
			steps = append(steps, begun...)
		}
		if outcomes := a.Outcomes(); !slices.Equal(steps, c.steps) || len(outcomes) != 1 || outcomes[0].Text != c.outcome {
			t.Errorf("%s: steps %q, outcomes %+v", c.name, steps, outcomes)
		}
	}
}

// A wait does not give up while an agent is at work, however long that takes.
func TestGoalIsBusyDuringAnOperation(t *testing.T) {
	goal := New(api.Request{Verb: api.RequestMove, Group: "web", Node: "n2"}, api.RequestResult{Index: 11})
	if p := goal.Evaluate(webAt("n2", 12, api.GroupStarting, "n2")); p.Final || !p.Busy {
		t.Errorf("during the start: %+v", p)
	}
	if p := goal.Evaluate(webAt("", 12, api.GroupStopped, "")); p.Final || p.Busy {
		t.Errorf("while nothing happens: %+v", p)
	}
}

func TestActivityReportsNoStartThatDoesNotHappen(t *testing.T) {
	kept := func(s api.Status) api.Status {
		s.Groups[0].Kept = true
		return s
	}
	for name, statuses := range map[string][2]api.Status{
		"it keeps running":  {webAt("n1", 10, api.GroupRunning, "n1"), kept(webAt("n1", 12, api.GroupRunning, "n1"))},
		"it is adopted":     {webAt("", 0, api.GroupWaiting, "n2"), kept(webAt("n2", 12, api.GroupRunning, "n2"))},
		"its owner is dead": {webAt("n3", 10, api.GroupUnknown, "n3"), webAt("n3", 12, api.GroupUnknown, "n3")},
	} {
		var a Activity
		a.Observe(statuses[0], time.UnixMilli(1000))
		if steps, _ := a.Observe(statuses[1], time.UnixMilli(1100)); len(steps) > 0 || a.Remarks("web") != "" {
			t.Errorf("%s: steps %q, remarks %q", name, steps, a.Remarks("web"))
		}
	}
}

func TestMoveIsFollowedThroughAReset(t *testing.T) {
	goal := New(api.Request{Verb: api.RequestMove, Group: "web", Node: "n2"}, api.RequestResult{Index: 11})
	undecided := webAt("", 11, api.GroupBlocked, "n1")
	resetting := webAt("", 11, api.GroupBlocked, "n1")
	resetting.Groups[0].Why = []api.Reason{{Node: "n1", Code: placement.ReasonResetting, Text: "n1 is reset"}}
	var a Activity
	var steps []string
	for _, s := range []api.Status{undecided, resetting, resetting} {
		s.Groups[0].Moved = "n2"
		begun, resets := a.Observe(s, time.UnixMilli(1000))
		steps = slices.Concat(steps, resets, begun)
		if p := goal.Evaluate(s); p.Final {
			t.Errorf("the wait ends with %+v", p)
		}
	}
	if !slices.Equal(steps, []string{"n1 is reset; all groups of that node fail over afterwards"}) {
		t.Errorf("steps: %q", steps)
	}
	if p := goal.Evaluate(webAt("n2", 12, api.GroupRunning, "n2")); !p.Final || p.Code != api.CodeOK {
		t.Errorf("at the end: %+v", p)
	}
}

// A move has not ended, and its downtime neither, while clients wait for a resource that recovers.
func TestRecoveryIsDowntime(t *testing.T) {
	recovering := webAt("n2", 12, api.GroupRunning, "n2")
	recovering.Groups[0].Resources[0].Recovering = "new opens wait"
	recovered := webAt("n2", 12, api.GroupRunning, "n2")

	goal := New(api.Request{Verb: api.RequestMove, Group: "web", Node: "n2"}, api.RequestResult{Index: 11})
	if p := goal.Evaluate(recovering); p.Final || !p.Busy || p.Text != "web is running on n2; new opens wait" {
		t.Errorf("during the recovery: %+v", p)
	}
	if p := goal.Evaluate(recovered); !p.Final {
		t.Errorf("after the recovery: %+v", p)
	}

	var a Activity
	a.Observe(webAt("n1", 10, api.GroupRunning, "n1"), time.Unix(1, 0))
	a.Observe(webAt("n2", 12, api.GroupStarting, "n2"), time.Unix(2, 0))
	a.Observe(recovering, time.Unix(3, 0))
	if got := a.Remarks("web"); got != "; new opens wait" {
		t.Errorf("during the recovery: %q", got)
	}
	a.Observe(recovered, time.Unix(62, 0))
	if got := a.Outcomes()[0].Downtime; got != 60_000 {
		t.Errorf("a downtime of %d ms", got)
	}
}

func TestReadyDoesNotWaitForAGroupThatAnotherMaintenanceHoldsUp(t *testing.T) {
	s := webAt("n1", 10, api.GroupWaiting, "n1")
	s.Index = 11
	s.Nodes = []api.NodeStatus{{Name: "n1", State: api.NodeOnline}, {Name: "n2", State: api.NodeMaintenance, Maintenance: true}}
	s.Groups[0].Why = []api.Reason{{Node: "n2", Code: placement.ReasonWaitingStop}}
	goal := New(api.Request{Verb: api.RequestReady}, api.RequestResult{Index: 11})
	if p := goal.Evaluate(s); p.Final {
		t.Errorf("while n2 probes the group: %+v", p)
	}

	s.Groups[0].Elsewhere = []api.ResourceStatus{{Name: "nginx", Node: "n2", State: api.ResourceRunning}}
	if p := goal.Evaluate(s); !p.Final || !strings.Contains(p.Text, "haven node ready n2") {
		t.Errorf("after n2 has found the group: %+v", p)
	}
}
