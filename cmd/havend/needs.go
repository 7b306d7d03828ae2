package main

import (
	"context"
	"slices"

	"haven/agents/systemd"
	"haven/checks"
	"haven/checks/needs"
	"haven/cluster/api"
	"haven/config"
	"haven/resources"
)

// runNeeds runs the checks needed by groups that this node may run, and keeps the `everywhere`
// units running.
func (d *daemon) runNeeds(ctx context.Context) {
	var units systemd.Units
	programs := resources.Programs{Dir: d.settings.runDir, Boot: d.boot, Purpose: "check"}
	needs.Run(ctx, needs.Options{
		Node: d.source.Node, Deliver: d.deliver, Programs: resources.CheckPrograms{Programs: programs}, Log: d.log, Active: units.Active,
		Status:      d.status.Load,
		KeepRunning: func(ctx context.Context, unit string) { units.KeepRunning(ctx, unit, programs, d.log) },
	}, d)
}

// Attended reports whether an operator may be working on this node (needs.View).
func (d *daemon) Attended() bool {
	s := d.status.Load()
	return s.Maintenance || slices.ContainsFunc(s.Nodes, func(n api.NodeStatus) bool {
		return n.Name == d.source.Node && (n.Maintenance || n.Standby)
	})
}

// nodeChecks returns the types of checks that inspect this node.
func nodeChecks() map[config.CheckType]checks.Constructor {
	return needs.NodeTypes(new(systemd.Units).Active)
}

// InMaintenance reports whether the cluster, this node or the group is in maintenance (resources.View).
func (d *daemon) InMaintenance(group string) bool {
	s := d.status.Load()
	return s.Maintenance ||
		slices.ContainsFunc(s.Nodes, func(n api.NodeStatus) bool { return n.Name == d.source.Node && n.Maintenance }) ||
		slices.ContainsFunc(s.Groups, func(g api.GroupStatus) bool { return g.Name == group && g.Maintenance })
}
