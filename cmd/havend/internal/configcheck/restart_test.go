package configcheck

import (
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/config"
	"haven/problem"
)

func TestARestartIsAnnouncedUnlessTheResourceIsAdopted(t *testing.T) {
	server, address := config.Resource{Name: "server"}, config.Resource{Name: "address"}
	group := func(after []string, resources ...config.Resource) *config.Cluster {
		return &config.Cluster{Groups: []config.Group{{Name: "db", Nodes: []string{"n1", "n2"}, After: after, Resources: resources}}}
	}
	const restart = "the server on n1 for a restart, which empties carts"
	const stop = "the server on n1 for as long as that node is in standby, which empties carts"
	const displaced = "the server on n2, which empties carts: it has data of its own, but n1 comes first in the group, " +
		"and its data is used unless it is empty"
	for name, c := range map[string]struct {
		old, next *config.Cluster
		node      string
		withdrawn string
		noOwnData string // a node
	}{
		"adopted":                  {new(config.Cluster), group(nil, server, address), "n1", "", ""},
		"behind other data":        {new(config.Cluster), group(nil, server, address), "n2", displaced, ""},
		"behind an empty server":   {new(config.Cluster), group(nil, server, address), "n2", "", "n1"},
		"a replica that can write": {new(config.Cluster), group(nil, server, address), "n2", "", "n2"},
		"in standby":               {new(config.Cluster), group(nil, server, address), "n1", stop, ""},
		"after another resource":   {new(config.Cluster), group(nil, address, server), "n1", restart, ""},
		"after another group":      {new(config.Cluster), group([]string{"disk"}, server), "n1", restart, ""},
		"in an existing group":     {group(nil, address), group(nil, server, address), "n1", restart, ""},
	} {
		var v Verdict
		found := inspected{noOwnData: problem.List{{Group: "db", Node: c.noOwnData}}}
		v.addRestart(newChange(new(api.Status), c.old, c.next), found, problem.Problem{
			Group: "db", Resource: "server", Node: c.node, Headline: "the server", Impact: "empties carts",
		}, name == "in standby")
		if strings.Join(v.Withdrawn, "") != c.withdrawn {
			t.Errorf("%s: %+v", name, v)
		}
	}
}
