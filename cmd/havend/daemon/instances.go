package daemon

import (
	"haven/agents/systemd"
	"haven/checks"
	"haven/checks/needs"
	"haven/cmd/havend/internal/instances"
	"haven/internal/clock/sysclock"
	"haven/resources"
)

// newInstances returns the part that reloads and restarts the services that run on all nodes.
func (d *daemon) newInstances() *instances.Supervisor {
	units := new(systemd.Units)
	programs := resources.Programs{Dir: d.settings.RunDir, Boot: d.boot, Purpose: "check"}
	return instances.New(instances.Options{
		Node:      d.self.node,
		Boot:      d.boot,
		RunDir:    d.settings.RunDir,
		Log:       d.log,
		Censor:    d.censor,
		Published: d.published,
		Units:     units,
		Journal:   programs,
		Checks:    checks.Options{Programs: resources.CheckPrograms{Programs: programs}, Types: needs.NodeTypes(units.Active), Log: d.log},
		Now:       sysclock.Monotonic,
		Call:      d.peers.Call,
		Report:    d.problems.setter("instances"),
		Record:    d.reporter.journal.Append,
	})
}
