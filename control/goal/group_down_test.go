package goal

import (
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cluster/placement"
)

// settled returns the status after a request at index 50. n3 is fenced.
func settled(groups ...api.GroupStatus) api.Status {
	return api.Status{Node: "n1", Quorum: true, Index: 60, Groups: groups, Nodes: []api.NodeStatus{
		{Name: "n1", State: api.NodeOnline},
		{Name: "n2", State: api.NodeOnline},
		{Name: "n3", State: api.NodeFenced, Fenced: true},
	}}
}

func runningWeb() api.GroupStatus {
	return api.GroupStatus{Name: "web", Wanted: true, State: api.GroupRunning, Owner: "n1", Grant: 12, HasServices: true}
}

// exitedWeb returns a group whose service has exited, and which Haven leaves alone.
func exitedWeb() api.GroupStatus {
	x := runningWeb()
	x.Resources = []api.ResourceStatus{{Name: "app", State: api.ResourceRunning, FoundStopped: true, Reason: "it has exited"}}
	return x
}

// failedWeb returns a group that has failed on all its nodes, with the log entry at index.
func failedWeb(index uint64, nodes ...string) api.GroupStatus {
	x := api.GroupStatus{Name: "web", Wanted: true, State: api.GroupFailed, Grant: index}
	for _, node := range nodes {
		x.Failures = append(x.Failures, api.Failure{Resource: "app", Node: node, Index: index})
		x.Why = append(x.Why, api.Reason{Node: node, Code: placement.ReasonFailed, Text: "app has failed"})
	}
	return x
}

func with(x api.GroupStatus, change func(*api.GroupStatus)) api.GroupStatus {
	change(&x)
	return x
}

func TestRequestFailsIfItsGroupIsDown(t *testing.T) {
	unmanage := func(x *api.GroupStatus) {
		x.Unmanaged = true
		x.Why = append(x.Why, api.Reason{Code: placement.ReasonFrozen})
	}
	banFromN1 := func(x *api.GroupStatus) { x.Bans = []api.Ban{{Node: "n1"}} }
	stop := func(x *api.GroupStatus) { x.Wanted = false }
	leaveToOtherManager := func(x *api.GroupStatus) {
		x.State = api.GroupWaiting
		x.Why = []api.Reason{{Node: "n1", Code: placement.ReasonFound}}
	}
	ofGroup := func(verb api.Verb) api.Request { return api.Request{Verb: verb, Group: "web"} }
	ofNode := func(verb api.Verb, node string) api.Request { return api.Request{Verb: verb, Node: node} }
	moveToN1 := api.Request{Verb: api.RequestMove, Group: "web", Node: "n1"}
	banOnN1 := api.Request{Verb: api.RequestBan, Group: "web", Node: "n1"}

	for _, c := range []struct {
		name    string
		request api.Request
		group   api.GroupStatus
		fails   bool
	}{
		{"start of an unmanaged group", ofGroup(api.RequestStart), with(exitedWeb(), unmanage), true},
		{"start with an ignored failure", ofGroup(api.RequestStart), exitedWeb(), true},
		{"restart of an unmanaged group", ofGroup(api.RequestRestart), with(exitedWeb(), unmanage), true},
		{"move", moveToN1, exitedWeb(), true},
		{"cleanup", ofGroup(api.RequestCleanup), exitedWeb(), true},
		{"new configuration", ofGroup(api.RequestConfig), exitedWeb(), true},
		{"manage before the next monitor", ofGroup(api.RequestManage), exitedWeb(), true},
		{"manage", ofGroup(api.RequestManage), failedWeb(55, "n1", "n2"), true},
		{"end of the group's maintenance", ofGroup(api.RequestReady), failedWeb(20, "n1", "n2"), true},
		{"end of the cluster's maintenance", ofNode(api.RequestReady, ""), failedWeb(20, "n1", "n2"), true},
		{"end of a node's maintenance", ofNode(api.RequestReady, "n1"), failedWeb(20, "n1", "n2"), true},
		{"start of the cluster", ofNode(api.RequestStartAll, ""), with(exitedWeb(), unmanage), true},
		{"online", ofNode(api.RequestOnline, "n1"), failedWeb(20, "n1", "n2"), true},
		{"confirm", ofNode(api.RequestConfirm, "n3"), failedWeb(20, "n3", "n1"), true},
		{"fence, after which the start fails", ofNode(api.RequestFence, "n3"), failedWeb(55, "n3", "n1"), true},
		{"ban, after which the start fails", banOnN1, with(failedWeb(55, "n2"), banFromN1), true},

		{"ban of a group that was down", banOnN1, with(failedWeb(20, "n2"), banFromN1), false},
		{"fence beside a group that was down", ofNode(api.RequestFence, "n3"), failedWeb(20, "n3", "n1"), false},
		{"confirm of the group's only node", ofNode(api.RequestConfirm, "n3"), failedWeb(20, "n3"), false},
		{"online of a node that the group does not have", ofNode(api.RequestOnline, "n1"), failedWeb(20, "n2"), false},
		{"online of a banned node", ofNode(api.RequestOnline, "n1"), with(failedWeb(20, "n1", "n2"), banFromN1), false},
		{"online beside the owner", ofNode(api.RequestOnline, "n2"), exitedWeb(), false},
		{"the group is stopped", ofNode(api.RequestReady, ""), with(failedWeb(20, "n1"), stop), false},
		{"the group stays unmanaged", ofNode(api.RequestReady, ""), with(exitedWeb(), unmanage), false},
		{"cleanup of an unmanaged group", ofGroup(api.RequestCleanup), with(exitedWeb(), unmanage), false},
		{"another manager runs the group", ofNode(api.RequestReady, ""), with(failedWeb(20), leaveToOtherManager), false},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := New(c.request, api.RequestResult{Index: 50}).Evaluate(settled(c.group))
			want := api.CodeOK
			if c.fails {
				want = api.CodeUnsatisfied
			}
			if !got.Final || got.Code != want {
				t.Errorf("got %+v, want the code %d", got, want)
			}
			if strings.Contains(got.Text, "is running") || strings.Contains(got.Text, "still running") || strings.Contains(got.Text, "group running") {
				t.Errorf("the text calls the group running: %s", got.Text)
			}
			if c.fails && !strings.Contains(got.Text, "web is ") {
				t.Errorf("the text does not name the group: %s", got.Text)
			}
		})
	}
}

func TestRestartFailsIfADependentStaysDown(t *testing.T) {
	db := api.GroupStatus{Name: "db", Wanted: true, State: api.GroupRunning, Owner: "n1", Grant: 53}
	for index, want := range map[uint64]api.Code{20: api.CodeOK, 55: api.CodeUnsatisfied} {
		web := failedWeb(index, "n1")
		web.After = []string{"db"}
		got := New(api.Request{Verb: api.RequestRestart, Group: "db"}, api.RequestResult{Index: 50}).Evaluate(settled(db, web))
		if !got.Final || got.Code != want {
			t.Errorf("web has failed at index %d: got %+v, want the code %d", index, got, want)
		}
	}
}

func TestExcusedGroupMayStayDown(t *testing.T) {
	g := New(api.Request{Verb: api.RequestReady, Node: "n1"}, api.RequestResult{Index: 50})
	g.Excuse([]string{"web"})
	if got := g.Evaluate(settled(failedWeb(20, "n1"))); !got.Final || got.Code != api.CodeOK {
		t.Errorf("got %+v", got)
	}
}

// A service that is restarted in place may exit again at once, and a group that is down may be about to start.
func TestResultsThatMayNotLast(t *testing.T) {
	restarted := with(runningWeb(), func(x *api.GroupStatus) { x.Failures = []api.Failure{{Resource: "app", Node: "n1"}} })
	for _, c := range []struct {
		verb  api.Verb
		group api.GroupStatus
		fresh bool
	}{
		{api.RequestStart, runningWeb(), false},
		{api.RequestStart, restarted, true},
		{api.RequestManage, runningWeb(), true},
		{api.RequestManage, exitedWeb(), true},
	} {
		got := New(api.Request{Verb: c.verb, Group: "web"}, api.RequestResult{Index: 50}).Evaluate(settled(c.group))
		if !got.Final || got.Fresh != c.fresh {
			t.Errorf("%s of %+v: got %+v", c.verb, c.group, got)
		}
	}
}
