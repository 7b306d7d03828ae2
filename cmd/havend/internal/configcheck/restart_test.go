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
	for name, c := range map[string]struct {
		old, next *config.Cluster
		node      string
		withdrawn string
		warnings  int
	}{
		"adopted":                {new(config.Cluster), group(nil, server, address), "n1", "", 0},
		"on another node":        {new(config.Cluster), group(nil, server, address), "n2", "", 1},
		"in standby":             {new(config.Cluster), group(nil, server, address), "n1", stop, 0},
		"after another resource": {new(config.Cluster), group(nil, address, server), "n1", restart, 0},
		"after another group":    {new(config.Cluster), group([]string{"disk"}, server), "n1", restart, 0},
		"in an existing group":   {group(nil, address), group(nil, server, address), "n1", restart, 0},
	} {
		var v Verdict
		v.addRestart(newChange(new(api.Status), c.old, c.next), problem.Problem{
			Group: "db", Resource: "server", Node: c.node, Headline: "the server", Impact: "empties carts",
		}, name == "in standby")
		if strings.Join(v.Withdrawn, "") != c.withdrawn || len(v.Warnings) != c.warnings {
			t.Errorf("%s: %+v", name, v)
		}
	}
}
