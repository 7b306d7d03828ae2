package goal

import (
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cluster/placement"
)

func TestGoalsOfTheWholeCluster(t *testing.T) {
	stopped := api.GroupStatus{Name: "web", State: api.GroupStopped}
	stopping := api.GroupStatus{Name: "db", State: api.GroupStopping, Owner: "n1"}
	blocked := api.GroupStatus{Name: "nfs", State: api.GroupBlocked, Owner: "n1"}
	running := api.GroupStatus{Name: "db", State: api.GroupRunning, Owner: "n1", Wanted: true}
	starting := api.GroupStatus{Name: "db", State: api.GroupStarting, Owner: "n1", Wanted: true}
	banned := api.GroupStatus{Name: "mail", State: api.GroupStopped, Wanted: true,
		Why: []api.Reason{{Node: "n1", Code: placement.ReasonBanned}}}
	frozen := []api.Reason{{Code: placement.ReasonFrozen}}
	stoppedInMaintenance := api.GroupStatus{Name: "web", State: api.GroupStopped, Wanted: true, Why: frozen}
	runningInMaintenance := api.GroupStatus{Name: "web", State: api.GroupRunning, Owner: "n1", Wanted: true, Why: frozen}
	for _, c := range []struct {
		name   string
		verb   api.Verb
		groups []api.GroupStatus
		final  bool
		code   api.Code
	}{
		{"all have stopped", api.RequestStopAll, []api.GroupStatus{stopped}, true, api.CodeOK},
		{"one is stopping", api.RequestStopAll, []api.GroupStatus{stopping, stopped}, false, api.CodeOK},
		{"one cannot be stopped", api.RequestStopAll, []api.GroupStatus{stopping, blocked}, true, api.CodeError},
		{"one is stopped by name", api.RequestStartAll, []api.GroupStatus{stopped, running}, true, api.CodeOK},
		{"one has no node, and one is starting", api.RequestStartAll, []api.GroupStatus{banned, starting}, false, api.CodeOK},
		{"maintenance prevents a start", api.RequestStartAll, []api.GroupStatus{stoppedInMaintenance, running}, true, api.CodeUnsatisfied},
		{"one is running in maintenance", api.RequestStartAll, []api.GroupStatus{runningInMaintenance}, true, api.CodeOK},
		{"one has no node", api.RequestStartAll, []api.GroupStatus{banned, running}, true, api.CodeUnsatisfied},
	} {
		s := api.Status{Node: "n1", Coordinator: "n1", Quorum: true, Stopped: c.verb == api.RequestStopAll, Groups: c.groups}
		if got := New(api.Request{Verb: c.verb}, api.RequestResult{}).Evaluate(s); got.Final != c.final || got.Code != c.code {
			t.Errorf("%s: %+v", c.name, got)
		}
	}
}

func TestClusterStopWithAnOfflineNode(t *testing.T) {
	for _, c := range []struct {
		node    api.NodeStatus
		unknown bool
	}{
		{api.NodeStatus{Name: "n2", State: api.NodeOffline}, true},
		{api.NodeStatus{Name: "n2", State: api.NodePending}, true},
		{api.NodeStatus{Name: "n2", State: api.NodeOffline, Witness: true}, false},
		{api.NodeStatus{Name: "n2", State: api.NodeLeft}, false},
		{api.NodeStatus{Name: "n2", State: api.NodeFenced}, false},
	} {
		s := api.Status{Quorum: true, Stopped: true, Nodes: []api.NodeStatus{c.node}}
		text := New(api.Request{Verb: api.RequestStopAll}, api.RequestResult{}).Evaluate(s).Text
		if strings.Contains(text, "the state of n2 is unknown") != c.unknown || CanPowerOff(s) == c.unknown {
			t.Errorf("%+v: %q, CanPowerOff is %v", c.node, text, CanPowerOff(s))
		}
	}
}
