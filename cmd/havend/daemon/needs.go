package daemon

import (
	"context"
	"time"

	"haven/agents/systemd"
	"haven/checks"
	"haven/checks/needs"
	"haven/cluster/api"
	"haven/config"
	"haven/internal/diag"
	"haven/resources"
)

// instanceStates translates the findings of the systemd agent, which does not depend on the core.
var instanceStates = map[systemd.Finding]api.InstanceState{
	systemd.FoundRestarting: api.InstanceRestarting,
	systemd.FoundUnhealthy:  api.InstanceUnhealthy,
	systemd.FoundDown:       api.InstanceDown,
}

// runNeeds runs the checks needed by groups that this node may run, and keeps the `everywhere`
// units running.
func runNeeds(ctx context.Context, n *node) {
	var units systemd.Units
	programs := n.programs("check")
	needs.Run(ctx, needs.Options{
		Node:     n.name,
		Deliver:  n.deliver,
		Programs: resources.CheckPrograms{Programs: programs},
		Log:      n.log,
		Active:   units.Active,
		Status:   n.published.Status,
		Examine: func(ctx context.Context, unit string, sincePassed time.Duration) (api.InstanceState, string) {
			found, cause := units.Examine(ctx, unit, sincePassed)
			return instanceStates[found], cause
		},
		KeepRunning: func(ctx context.Context, unit string, failed func(diag.Message)) {
			units.KeepRunning(ctx, unit, programs, failed, n.log)
		},
		RestartUnlessNew: func(ctx context.Context, unit string, since time.Duration) {
			units.RestartUnlessNew(ctx, unit, since, n.log)
		},
	}, n.published)
}

// NodeChecks returns the types of checks that inspect this node.
func NodeChecks() map[config.CheckType]checks.Constructor {
	return needs.NodeTypes(new(systemd.Units).Active)
}
