package published

import (
	"testing"

	"haven/cluster/api"
)

// TestFrozenGroups: a group is frozen if it is unmanaged, or if the cluster, this node or
// the group is in maintenance.
func TestFrozenGroups(t *testing.T) {
	for _, c := range []struct {
		name     string
		status   *api.Status
		web, sql bool
	}{
		{"no status yet", nil, false, false},
		{"nothing", &api.Status{}, false, false},
		{"the cluster", &api.Status{Maintenance: true}, true, true},
		{"this node", &api.Status{Nodes: []api.NodeStatus{{Name: "n1", Maintenance: true}}}, true, true},
		{"another node", &api.Status{Nodes: []api.NodeStatus{{Name: "n2", Maintenance: true}}}, false, false},
		{"the group", &api.Status{Groups: []api.GroupStatus{{Name: "web", Maintenance: true}, {Name: "sql"}}}, true, false},
		{"not managed", &api.Status{Groups: []api.GroupStatus{{Name: "web", Unmanaged: true}, {Name: "sql"}}}, true, false},
	} {
		frozen := FrozenGroups(c.status, "n1")
		if frozen("web") != c.web || frozen("sql") != c.sql {
			t.Errorf("%s: web %v, sql %v", c.name, frozen("web"), frozen("sql"))
		}
	}
}
