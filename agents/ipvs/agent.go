// Package ipvs is the agent for ipvs::NAME, the director that [ipvs.NAME] describes. It only
// selects the active node; package director maintains the table and checks the servers.
package ipvs

import (
	"context"
	"time"

	"haven/agents"
	"haven/agents/ipvs/director/ipvs"
	"haven/config"
	"haven/internal/diag"
	"haven/problem"
)

// Directors is the part of director.Directors that the agent uses.
type Directors interface {
	Start(ctx context.Context, id config.ResourceID) (warning string, err error)
	Stop(ctx context.Context, id config.ResourceID) error
	Monitor(ctx context.Context, id config.ResourceID, probe bool) (running bool, warning string, err error)
}

// defaultTiming is the default timing of a director.
var defaultTiming = agents.Timing{Start: 20 * time.Second, Stop: 20 * time.Second, Monitor: 10 * time.Second, Interval: 10 * time.Second}

// Agent activates directors. Outside the daemon Directors is nil, and all operations fail.
type Agent struct{ Directors Directors }

var (
	_ agents.Agent     = (*Agent)(nil)
	_ agents.Diagnoser = (*Agent)(nil)
)

// Metadata describes the agent.
func (*Agent) Metadata(config.Resource) agents.Metadata {
	return agents.Metadata{
		Name:        "ipvs",
		Summary:     "an IPVS director: load-balances virtual services across health-checked real servers",
		Usage:       "ipvs::NAME",
		Provides:    config.ProvidesNothing,
		Params:      []agents.Param{{Name: "name", Required: true, Doc: "the NAME of [ipvs.NAME]; as an argument: ipvs::NAME"}},
		Timing:      defaultTiming,
		NoRehearsal: true,
	}
}

// Check requires the name of a director.
func (*Agent) Check(r config.Resource) error {
	if _, ok := r.DirectorName(); !ok {
		return diag.Errorf("%s takes one argument, the name of a director: ipvs::www for [ipvs.www]", r.Name)
	}
	return nil
}

// Diagnose reports a kernel without IPVS, missing programs and files, and scripts that also change the IPVS table.
func (*Agent) Diagnose(_ context.Context, c *agents.Call) []problem.Problem {
	found := agents.Finding(agents.MissingPrerequisite, ipvs.MissingSupport())
	if c.Cluster == nil || c.Resource.Agent == config.SyncAgent {
		return found
	}
	name, _ := c.Resource.DirectorName()
	if d, ok := c.Cluster.Director(name); ok {
		found = append(found, MissingFiles(d)...)
	}
	return append(found, ScriptWarnings(c)...)
}

// Start makes this node the active director.
func (a *Agent) Start(ctx context.Context, c *agents.Call) agents.Report {
	return Start(ctx, a.Directors, c)
}

// Stop deactivates the director on this node.
func (a *Agent) Stop(ctx context.Context, c *agents.Call) agents.Report {
	return Stop(ctx, a.Directors, c)
}

// Monitor reports whether the director is active on this node, and repairs its table.
func (a *Agent) Monitor(ctx context.Context, c *agents.Call) agents.Report {
	return Monitor(ctx, a.Directors, c)
}

// errNoDaemon is the reason returned outside the daemon.
const errNoDaemon = "only havend can run directors: use `haven ipvs status` to show them, and `haven resource start` to start their group"

// Start activates a director of any kind. A failure's reason omits the operation and the
// resource, which the caller adds.
func Start(ctx context.Context, d Directors, c *agents.Call) agents.Report {
	if d == nil {
		return agents.Fail(errNoDaemon)
	}
	warning, err := d.Start(ctx, c.ID())
	if err != nil {
		return agents.Fail("%w", err)
	}
	return agents.Reportf(agents.Running, "%s", diag.Own(warning))
}

// Stop deactivates a director of any kind.
func Stop(ctx context.Context, d Directors, c *agents.Call) agents.Report {
	if d == nil {
		return agents.Fail(errNoDaemon)
	}
	if err := d.Stop(ctx, c.ID()); err != nil {
		return agents.Fail("%w", err)
	}
	return agents.Report{Outcome: agents.Stopped}
}

// Monitor reports whether a director of any kind is active on this node.
func Monitor(ctx context.Context, d Directors, c *agents.Call) agents.Report {
	if d == nil {
		return agents.Fail(errNoDaemon)
	}
	running, warning, err := d.Monitor(ctx, c.ID(), c.Purpose == agents.Probe)
	switch {
	case err != nil:
		return agents.Fail("%w", err)
	case !running:
		// The table in the kernel does not show whether this node is the active director.
		return agents.Report{Outcome: agents.Undetectable}
	}
	return agents.Reportf(agents.Running, "%s", diag.Own(warning))
}
