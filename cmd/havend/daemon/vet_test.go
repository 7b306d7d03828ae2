package daemon

import (
	"testing"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
)

// web is running on n1. Each change leaves it only n2.
func TestVetProtectsARunningGroup(t *testing.T) {
	was := config.Group{Name: "web", Nodes: []string{"n1", "n2"}, Resources: []config.Resource{{Name: "nginx"}}}
	onlyN2 := was
	onlyN2.Nodes = []string{"n2"}
	newLine := was
	newLine.Resources = []config.Resource{{Name: "caddy"}}
	notOnN1 := map[string]string{"n1": "caddy is missing", "n2": ""}

	for _, c := range []struct {
		name    string
		next    config.Group
		missing map[string]string
		n2      api.NodeStatus
		reason  placement.ReasonCode // against n2
		refused bool
	}{
		{name: "only nodes", next: onlyN2, missing: map[string]string{"n2": ""}},
		{name: "only nodes, no unit", next: onlyN2, missing: map[string]string{"n2": "nginx is missing"}, refused: true},
		{name: "only nodes, offline", next: onlyN2, refused: true},
		{name: "only nodes, banned", next: onlyN2, missing: map[string]string{"n2": ""}, reason: placement.ReasonBanned, refused: true},
		{name: "line", next: newLine, missing: notOnN1},
		{name: "line, old one missing", next: newLine, missing: notOnN1, reason: placement.ReasonMissingDependency},
		{name: "line, banned", next: newLine, missing: notOnN1, reason: placement.ReasonBanned, refused: true},
		{name: "line, failure limit", next: newLine, missing: notOnN1, reason: placement.ReasonFailed, refused: true},
		{name: "line, standby", next: newLine, missing: notOnN1, n2: api.NodeStatus{Standby: true}, refused: true},
		{name: "line, maintenance", next: newLine, missing: notOnN1, n2: api.NodeStatus{Maintenance: true}, refused: true},
	} {
		c.n2.Name = "n2"
		web := api.GroupStatus{Name: "web", Owner: "n1", Wanted: true, Why: []api.Reason{{Node: "n2", Code: c.reason, Text: "not on n2"}}}
		cf := configurator{view: new(view)}
		cf.view.status.Store(&api.Status{Nodes: []api.NodeStatus{c.n2}, Groups: []api.GroupStatus{web}})
		nodes := []config.Node{{Name: "n1"}, {Name: "n2"}}
		old := &config.Cluster{Nodes: nodes, Groups: []config.Group{was}}
		next := &config.Cluster{Nodes: nodes, Groups: []config.Group{c.next}}
		objections := cf.vet(t.Context(), old, next, inspected{missing: map[string]map[string]string{"web": c.missing}}, true)
		if (len(objections) > 0) != c.refused {
			t.Errorf("%s: %v", c.name, objections)
		}
	}
}
