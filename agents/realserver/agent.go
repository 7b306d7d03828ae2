// Package realserver is the agent for nodes that act as a real server while they are not the director. On the group's
// owner the resource runs, which keeps the virtual addresses off lo so that an address resource can add them to another
// interface. The group's other nodes have the addresses on lo and do not answer ARP for them.
package realserver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/agents"
	"haven/agents/address"
	"haven/agents/internal/realserver"
	"haven/config"
	"haven/internal/diag"
)

// Agent takes addresses off lo and puts them back.
type Agent struct {
	Host *realserver.Host
}

var (
	_ agents.Agent     = (*Agent)(nil)
	_ agents.Standby   = (*Agent)(nil)
	_ agents.Diagnoser = (*Agent)(nil)
)

// Metadata describes the agent.
func (*Agent) Metadata(config.Resource) agents.Metadata {
	return agents.Metadata{
		Name:     config.RealServerAgent,
		Summary:  "keeps a director's virtual IP on lo while the group runs elsewhere, so that the node can be a real server",
		Usage:    "realserver::addr[::addr…]",
		Provides: config.ProvidesNothing,
		Params: []agents.Param{
			{Name: "ip", Required: true, Doc: "the addresses, separated by commas or spaces; can also be given in the line"},
		},
		Timing:      agents.Timing{Start: 10 * time.Second, Stop: 10 * time.Second, Monitor: 10 * time.Second, Interval: 10 * time.Second},
		NoRehearsal: true,
	}
}

// Check validates the addresses.
func (*Agent) Check(r config.Resource) error {
	_, err := config.LoopbackAddresses(r)
	return err
}

// Start takes the addresses off lo: this node becomes the director.
func (a *Agent) Start(ctx context.Context, c *agents.Call) agents.Report {
	addrs, err := config.LoopbackAddresses(c.Resource)
	if err != nil {
		return failure("start", c, err)
	}
	if ctx.Err() != nil {
		return failure("start", c, context.Cause(ctx))
	}
	changed, err := a.Host.Suspend(c.Key(), addrs...)
	address.LogLoopbackChanges(c, changed)
	if err != nil {
		return failure("start", c, err)
	}
	return agents.Report{Outcome: agents.Running}
}

// Stop puts the addresses on lo, making this node a real server again. If that fails the
// stop still succeeds, because the node is no longer the director; Standby retries.
func (a *Agent) Stop(_ context.Context, c *agents.Call) agents.Report {
	addrs, err := config.LoopbackAddresses(c.Resource)
	if err != nil {
		return failure("stop", c, err)
	}
	changed, err := a.Host.Set(c.Key(), addrs...)
	address.LogLoopbackChanges(c, changed)
	if err != nil {
		suspended, stateErr := a.Host.Suspended(c.Key())
		if stateErr != nil || len(suspended) > 0 { // the stop could not even be recorded
			return failure("stop", c, errors.Join(err, stateErr))
		}
		return agents.Reportf(agents.Stopped, "this node is not a real server: %v", diag.OwnError(err))
	}
	return agents.Report{Outcome: agents.Stopped}
}

// Monitor checks that the addresses are off lo. The resource runs only if a start was
// recorded, so an empty lo after a boot means stopped.
func (a *Agent) Monitor(_ context.Context, c *agents.Call) agents.Report {
	addrs, err := config.LoopbackAddresses(c.Resource)
	if err != nil {
		return failure("monitor", c, err)
	}
	suspended, err := a.Host.Suspended(c.Key())
	if err != nil {
		return failure("monitor", c, err)
	}
	if len(suspended) == 0 {
		return agents.Report{Outcome: agents.Undetectable}
	}
	if c.Purpose == agents.Probe {
		return agents.Report{Outcome: agents.Running}
	}
	var problems []string
	for _, x := range addrs {
		present, err := realserver.OnLoopback(x)
		switch {
		case err != nil:
			return failure("monitor", c, err)
		case present:
			problems = append(problems, fmt.Sprintf("%s is back on lo", x))
		case !slices.Contains(suspended, x):
			problems = append(problems, fmt.Sprintf("the last start of this resource did not include %s", x))
		}
	}
	if len(problems) > 0 {
		return agents.Fail("%s", diag.Own(strings.Join(problems, "; ")))
	}
	return agents.Report{Outcome: agents.Running}
}

// HasStandby always returns true.
func (*Agent) HasStandby(config.Resource) bool { return true }

// Standby keeps the addresses on lo.
func (a *Agent) Standby(_ context.Context, c *agents.Call) error {
	addrs, err := config.LoopbackAddresses(c.Resource)
	if err != nil {
		return err
	}
	changed, err := a.Host.Set(c.Key(), addrs...)
	address.LogLoopbackChanges(c, changed)
	return err
}

// Retire removes the addresses from lo, unless another resource needs the addresses on lo.
func (a *Agent) Retire(_ context.Context, c *agents.Call) error {
	changed, err := a.Host.Release(c.Key())
	address.LogLoopbackChanges(c, changed)
	return err
}

// failure reports a failed action. The agent runs no program, so all of an error is the cause.
func failure(action string, c *agents.Call, err error) agents.Report {
	return agents.Fail("%s %s: %w", action, diag.Own(c.Resource.Name), diag.OwnError(err))
}
