package daemon

import (
	"context"

	"haven/agents/systemd"
	"haven/checks"
	"haven/checks/needs"
	"haven/config"
	"haven/internal/clock/sysclock"
	"haven/resources"
)

// runNeeds runs the checks of the groups that this node may run.
func runNeeds(ctx context.Context, n *node) {
	needs.Run(ctx, needs.Options{
		Node:     n.name,
		Deliver:  n.deliver,
		Programs: resources.CheckPrograms{Programs: n.programs("check")},
		Log:      n.log,
		Active:   new(systemd.Units).Active,
		Now:      sysclock.Now,
		Status:   n.published.Status,
	}, n.published)
}

// NodeChecks returns the types of checks that inspect this node.
func NodeChecks() map[config.CheckType]checks.Constructor {
	return needs.NodeTypes(new(systemd.Units).Active)
}
