// Package ipvs is the agent of a director: a word ipvs::NAME in a group's line
// is what [ipvs.NAME] describes. It only says where the director is active;
// package director keeps the table and checks the servers.
package ipvs

import (
	"context"
	"fmt"
	"time"

	"haven/agents"
	"haven/config"
	"haven/director/ipvs"
)

// Directors is what the agent drives: director.Directors.
type Directors interface {
	Start(ctx context.Context, group, resource string) (complaint string, err error)
	Stop(ctx context.Context, group, resource string) error
	Monitor(ctx context.Context, group, resource string, probe bool) (running bool, complaint string, err error)
}

// Timing is that of every kind of director.
var Timing = agents.Timing{Start: 20 * time.Second, Stop: 20 * time.Second, Monitor: 10 * time.Second, Interval: 10 * time.Second}

// Agent is the agent. Without Directors, in a program that is not the daemon, it
// only describes itself.
type Agent struct{ Directors Directors }

var (
	_ agents.Agent    = (*Agent)(nil)
	_ agents.Verifier = (*Agent)(nil)
	_ agents.Needer   = (*Agent)(nil)
)

// Metadata describes the agent.
func (*Agent) Metadata(config.Resource) agents.Metadata {
	return agents.Metadata{
		Name:    "ipvs",
		Summary: "a director: virtual services, balanced by the kernel over checked real servers",
		Usage:   "ipvs::NAME",
		Params:  []agents.Param{{Name: "name", Required: true, Doc: "the NAME of [ipvs.NAME]; as an argument: ipvs::NAME"}},
		Timing:  Timing,
	}
}

// Check says what is wrong with the word.
func (*Agent) Check(r config.Resource) error {
	if _, ok := r.DirectorName(); !ok {
		return fmt.Errorf("%s takes one argument, the name of a director: ipvs::www for [ipvs.www]", r.Name)
	}
	return nil
}

// Lacks says that this node's kernel has no IPVS.
func (*Agent) Lacks(context.Context, *agents.Call) string { return ipvs.Lacks() }

// Verify looks for programs and files that are not here, and for what would change
// the table behind Haven's back.
func (*Agent) Verify(c *config.Cluster, g *config.Group, i int) []string {
	var texts []string
	name, _ := g.Resources[i].DirectorName()
	if d, ok := c.Director(name); ok {
		texts = Missing(&d)
	}
	return append(texts, agents.TableRewriters(g, i)...)
}

// Start makes this node the active one.
func (a *Agent) Start(ctx context.Context, c *agents.Call) agents.Report {
	return Start(ctx, a.Directors, c)
}

// Stop makes it no longer that.
func (a *Agent) Stop(ctx context.Context, c *agents.Call) agents.Report {
	return Stop(ctx, a.Directors, c)
}

// Monitor says whether it is, and brings the table back to what it ought to be.
func (a *Agent) Monitor(ctx context.Context, c *agents.Call) agents.Report {
	return Monitor(ctx, a.Directors, c)
}

// errNoDaemon is what an operation by hand gets.
const errNoDaemon = "only havend runs directors: `haven ipvs status` shows them, and `haven resource start` starts their group"

// Start, Stop and Monitor are the operations of every kind of director. Whoever
// tells of a failure names the operation and the resource.
func Start(ctx context.Context, d Directors, c *agents.Call) agents.Report {
	if d == nil {
		return agents.Fail(errNoDaemon)
	}
	complaint, err := d.Start(ctx, c.Group, c.Resource.Name)
	if err != nil {
		return agents.Fail("%w", err)
	}
	return agents.Report{Outcome: agents.Running, Reason: complaint}
}

func Stop(ctx context.Context, d Directors, c *agents.Call) agents.Report {
	if d == nil {
		return agents.Fail(errNoDaemon)
	}
	if err := d.Stop(ctx, c.Group, c.Resource.Name); err != nil {
		return agents.Fail("%w", err)
	}
	return agents.Report{Outcome: agents.Stopped}
}

func Monitor(ctx context.Context, d Directors, c *agents.Call) agents.Report {
	if d == nil {
		return agents.Fail(errNoDaemon)
	}
	running, complaint, err := d.Monitor(ctx, c.Group, c.Resource.Name, c.Probe)
	switch {
	case err != nil:
		return agents.Fail("%w", err)
	case !running:
		return agents.Report{Outcome: agents.Stopped}
	}
	return agents.Report{Outcome: agents.Running, Reason: complaint}
}
