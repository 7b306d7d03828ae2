package delay

import (
	"context"

	"haven/agents"
	"haven/config"
	"haven/internal/diag"
)

// Dummy is the agent that does nothing: a Delay without delays. A file in Dir marks a resource as running.
type Dummy struct {
	Dir string
}

var noDelay = config.Resource{Args: []string{"0"}}

// Metadata describes the agent.
func (*Dummy) Metadata(config.Resource) agents.Metadata {
	return agents.Metadata{
		Name:     config.DummyAgent,
		Summary:  "does nothing, for a group that has only hooks",
		Usage:    config.DummyAgent,
		Provides: config.ProvidesNothing,
		Timing:   timing(noDelay),
	}
}

// Check refuses arguments and parameters.
func (*Dummy) Check(r config.Resource) error {
	if len(r.Args)+len(r.Params) > 0 {
		return diag.New("the agent Dummy takes no arguments or parameters")
	}
	return nil
}

// Start marks the resource as running.
func (d *Dummy) Start(ctx context.Context, c *agents.Call) agents.Report {
	return (*Agent)(d).start(ctx, c, noDelay)
}

// Stop removes the mark.
func (d *Dummy) Stop(ctx context.Context, c *agents.Call) agents.Report {
	return (*Agent)(d).stop(ctx, c, noDelay)
}

// Monitor looks for the mark.
func (d *Dummy) Monitor(ctx context.Context, c *agents.Call) agents.Report {
	return (*Agent)(d).Monitor(ctx, c)
}
