package state

import (
	"testing"

	"haven/config"
)

func TestSummaryHasNamesButNoValues(t *testing.T) {
	secret := []config.Resource{{Name: "sql", Args: []string{"CANARY"}}}
	old := config.Cluster{Nodes: []config.Node{{Name: "n1"}}, Groups: []config.Group{{Name: "web", Nodes: []string{"n1"}}, {Name: "db"}}}
	for want, next := range map[string]config.Cluster{
		"only comments, layout or defaults": old,
		"changed settings":                  {Port: 695, Nodes: old.Nodes, Groups: old.Groups},
		"changed group db, added group mail, removed group web": {
			Nodes: old.Nodes, Groups: []config.Group{{Name: "db", Resources: secret}, {Name: "mail", Resources: secret}},
		},
		"added node n2": {
			Nodes: []config.Node{{Name: "n1"}, {Name: "n2"}}, Groups: []config.Group{{Name: "web", Nodes: []string{"n1", "n2"}}, {Name: "db"}},
		},
	} {
		if got := summarizeChange(old, next); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
