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
func (d *daemon) runNeeds(ctx context.Context) {
	var units systemd.Units
	programs := resources.Programs{Dir: d.settings.RunDir, Boot: d.boot, Purpose: "check"}
	needs.Run(ctx, needs.Options{
		Node:     d.self.node,
		Deliver:  d.deliver,
		Programs: resources.CheckPrograms{Programs: programs},
		Log:      d.log,
		Active:   units.Active,
		Status:   d.published.Status,
		Examine: func(ctx context.Context, unit string, sincePassed time.Duration) (api.InstanceState, string) {
			found, cause := units.Examine(ctx, unit, sincePassed)
			return instanceStates[found], cause
		},
		KeepRunning: func(ctx context.Context, unit string, failed func(diag.Message)) {
			units.KeepRunning(ctx, unit, programs, failed, d.log)
		},
		RestartUnlessNew: func(ctx context.Context, unit string, since time.Duration) {
			units.RestartUnlessNew(ctx, unit, since, d.log)
		},
	}, d.published)
}

// NodeChecks returns the types of checks that inspect this node.
func NodeChecks() map[config.CheckType]checks.Constructor {
	return needs.NodeTypes(new(systemd.Units).Active)
}
