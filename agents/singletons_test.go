package agents_test

import (
	"slices"
	"strings"
	"testing"

	"haven/agents"
	"haven/config"
	"haven/problem"
)

func TestSharedNFSServers(t *testing.T) {
	const native = "native:nfs"
	group := func(name, nodes, line string, apart ...config.Apart) config.Group {
		g := config.Group{Name: name, Nodes: strings.Fields(nodes), Apart: apart}
		for agent := range strings.FieldsSeq(line) {
			g.Resources = append(g.Resources, config.Resource{Name: agent, Agent: agent})
		}
		return g
	}
	const fix = `use it in one group only, or keep the groups on different nodes with apart = ["a"]`
	for name, c := range map[string]struct {
		a, b    config.Group
		want    string
		warning bool
	}{
		"two agents":     {group("a", "n1 n2", native), group("b", "n2 n3", native), fix, false},
		"agent and unit": {group("a", "n1", "systemd:nfs-server.service"), group("b", "n1", native), fix, false},
		"two units":      {group("a", "n1", "nfs"), group("b", "n1", "nfs-kernel-server"), fix, true},
		"one line":       {group("a", "n1", "nfs-server "+native), group("b", "n1", "nginx"), "remove one of them", false},
		"other nodes":    {group("a", "n1 n2", native), group("b", "n3 n4", native), "", false},
		"apart":          {group("a", "n1 n2", native, config.Apart{Group: "b"}), group("b", "n1 n2", native), "", false},
		"only a weight":  {group("a", "n1 n2", native), group("b", "n1 n2", native, config.Apart{Group: "a", Weight: 5}), fix, false},
	} {
		got := agents.Complete(&config.Cluster{Groups: []config.Group{c.a, c.b}}, newNode(t).registry(false))
		got = slices.DeleteFunc(got, func(p problem.Problem) bool { return p.Code != "resource-shared" })
		if c.want == "" && len(got) == 0 {
			continue
		}
		if c.want == "" || len(got) != 1 || !strings.Contains(got[0].Headline, c.want) || (got[0].Level == problem.Warn) != c.warning {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}
