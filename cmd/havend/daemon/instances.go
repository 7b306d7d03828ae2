package daemon

import (
	"haven/agents/systemd"
	"haven/checks"
	"haven/checks/needs"
	"haven/cluster/api"
	"haven/cmd/havend/internal/instances"
	"haven/internal/clock/sysclock"
	"haven/membership/peers"
	"haven/resources"
)

// newInstances returns the part that reloads and restarts the services that run on all nodes.
func newInstances(n *node, client *peers.Client, record func(api.Notice)) *instances.Supervisor {
	units := new(systemd.Units)
	programs := n.programs("check")
	return instances.New(instances.Options{
		Node:      n.name,
		Boot:      n.boot,
		RunDir:    n.settings.RunDir,
		Log:       n.log,
		Censor:    n.censor,
		Published: n.published,
		Units:     units,
		Journal:   programs,
		Checks:    checks.Options{Programs: resources.CheckPrograms{Programs: programs}, Types: needs.NodeTypes(units.Active), Log: n.log},
		Now:       sysclock.Monotonic,
		Call:      client.Call,
		Report:    n.problems.Setter("instances"),
		Record:    record,
	})
}
