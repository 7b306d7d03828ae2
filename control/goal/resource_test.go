package goal

import (
	"strings"
	"testing"

	"haven/cluster/api"
)

// wiki returns a status in which the group has an address, a worker and a mailer. change is applied to the group.
func wiki(change func(g *api.GroupStatus)) api.Status {
	g := api.GroupStatus{Name: "wiki", State: api.GroupRunning, Owner: "n1", Wanted: true, Grant: 12, HasServices: true}
	for _, name := range []string{"vip", "worker", "mailer"} {
		g.Resources = append(g.Resources, api.ResourceStatus{Name: name, Node: "n1", State: api.ResourceRunning})
	}
	change(&g)
	return api.Status{
		Node: "n1", Coordinator: "n1", Quorum: true, Index: 50, Groups: []api.GroupStatus{g},
		Nodes: []api.NodeStatus{{Name: "n1", State: api.NodeOnline}},
	}
}

// stoppedFrom returns a change after which the owner has stopped the resources from an index on, for the given stops.
func stoppedFrom(first int, stops ...api.ResourceStop) func(*api.GroupStatus) {
	return func(g *api.GroupStatus) {
		g.ResourceStops = stops
		for i := first; i < len(g.Resources); i++ {
			g.Resources[i].State = api.ResourceStopped
			g.Resources[i].Disabled = true
		}
	}
}

func TestGoalOfOneResource(t *testing.T) {
	worker, mailer := api.ResourceStop{Resource: "worker"}, api.ResourceStop{Resource: "mailer"}
	restart := api.ResourceStop{Resource: "worker", Restart: true}
	for _, c := range []struct {
		name     string
		verb     api.Verb
		resource string
		change   func(*api.GroupStatus)
		final    bool
		code     api.Code
		text     string
	}{
		{"stop in progress", api.RequestStopResource, "worker", stoppedFrom(2, worker), false, 0, "wiki/worker has not stopped yet"},
		{"stopped", api.RequestStopResource, "worker", stoppedFrom(1, worker), true, 0, "undo: haven resource start wiki/worker"},
		{"stop undone", api.RequestStopResource, "worker", stoppedFrom(3), true, api.CodeUnsatisfied, "undone"},
		{"only crashed", api.RequestStopResource, "mailer", func(g *api.GroupStatus) {
			g.ResourceStops = []api.ResourceStop{mailer}
			g.Resources[2].State = api.ResourceStopped
		}, false, 0, "has not stopped yet"},
		{"a silent node may run it", api.RequestStopResource, "worker", func(g *api.GroupStatus) {
			stoppedFrom(1, worker)(g)
			g.MayRunOn = []string{"n2"}
		}, true, api.CodeUnsatisfied, "may still run on n2"},
		{"report from before the start", api.RequestStartResource, "worker", stoppedFrom(1), false, 0, ""},
		{"started", api.RequestStartResource, "worker", stoppedFrom(2, mailer), true, 0, "running on n1; mailer is stopped by an operator"},
		{"behind a stopped one", api.RequestStartResource, "mailer", stoppedFrom(1, worker), true, api.CodeUnsatisfied, "start wiki/worker"},
		{"restart not begun", api.RequestRestartResource, "worker", stoppedFrom(3, restart), false, 0, ""},
		{"restarted", api.RequestRestartResource, "worker", stoppedFrom(3), true, 0, "wiki/worker is running on n1"},
	} {
		g := New(api.Request{Verb: c.verb, Group: "wiki", Resource: c.resource}, api.RequestResult{Index: 50})
		got := g.Evaluate(wiki(c.change))
		if got.Final != c.final || got.Code != c.code || !strings.Contains(got.Text, c.text) {
			t.Errorf("%s: got %+v", c.name, got)
		}
	}
}
