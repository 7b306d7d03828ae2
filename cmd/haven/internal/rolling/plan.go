// Package rolling reloads or restarts services that run on all nodes: one node at a time, the nodes with clients last, and
// no further than the first node on which a service then fails. Each daemon does the work on its own node.
package rolling

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
	"haven/internal/phrase"
)

// Plan has the steps of a rolling reload or restart.
type Plan struct {
	// Nodes has a request for each node that takes part.
	Nodes []control.InstanceRequest
	// LeftOut says for each node that cannot take part why that is.
	LeftOut []string
	// CheckTimeout is how long the checks of a node may fail after its steps. Zero means a default.
	CheckTimeout time.Duration
}

// NewPlan asks each node of the services what an action takes there. It changes nothing.
func NewPlan(ctx context.Context, env *cli.Env, s api.Status, services []cli.Clone, action control.InstanceAction) (*Plan, error) {
	switch {
	case s.OnWitness():
		return nil, cli.Usagef("a witness cannot issue commands: run this on another node")
	case !s.Quorum:
		return nil, cli.Errorf(api.CodeNoQuorum, "%s has no quorum, and so does not know which node has the clients; nothing was changed", s.Node)
	}
	p := &Plan{}
	for _, n := range s.Nodes {
		request := control.InstanceRequest{Node: n.Name}
		for _, service := range services {
			if !slices.ContainsFunc(service.Checks, func(c api.CheckStatus) bool { return c.Node == n.Name }) {
				continue
			}
			if reason := whyLeftOut(s, n, service); reason != "" {
				p.LeftOut = append(p.LeftOut, fmt.Sprintf("%s on %s is left out, because %s", service.Name, n.Name, reason))
				continue
			}
			request.Steps = append(request.Steps, control.InstanceStep{Service: service.Name, Action: action})
		}
		if len(request.Steps) == 0 {
			continue
		}
		needed, err := env.Dial().ChangeInstances(ctx, request, env.PrintStep)
		if err != nil {
			return nil, err
		}
		if len(needed.Steps) > 0 {
			p.Nodes = append(p.Nodes, control.InstanceRequest{Node: n.Name, Steps: needed.Steps})
		}
	}
	p.sort(s)
	return p, nil
}

// whyLeftOut returns why Haven must not, or cannot, touch a service on a node, or "".
func whyLeftOut(s api.Status, n api.NodeStatus, service cli.Clone) string {
	switch {
	case !n.IsPresent():
		return "the node is not online"
	case s.Maintenance || n.Maintenance:
		return "the node is in maintenance"
	}
	for _, g := range s.Groups {
		if service.IsPartOf(g) && !s.IsManaged(g, n.Name) {
			return g.Name + " is in maintenance or unmanaged"
		}
	}
	return ""
}

// Omit removes the steps for which unwanted returns true.
func (p *Plan) Omit(unwanted func(node string, step control.InstanceStep) bool) {
	for i := range p.Nodes {
		r := &p.Nodes[i]
		r.Steps = slices.DeleteFunc(r.Steps, func(step control.InstanceStep) bool { return unwanted(r.Node, step) })
	}
	p.Nodes = slices.DeleteFunc(p.Nodes, func(r control.InstanceRequest) bool { return len(r.Steps) == 0 })
}

// sort puts the nodes in the order of how many of the affected groups they own.
func (p *Plan) sort(s api.Status) {
	slices.SortStableFunc(p.Nodes, func(a, b control.InstanceRequest) int {
		return len(groupsServedBy(s, a.Node, a.Steps)) - len(groupsServedBy(s, b.Node, b.Steps))
	})
}

// groupsServedBy returns the groups whose clients reach one of the steps' services on a node.
func groupsServedBy(s api.Status, node string, steps []control.InstanceStep) (groups []api.GroupStatus) {
	for _, g := range s.Groups {
		if g.Owner == node && needsAny(g, steps) {
			groups = append(groups, g)
		}
	}
	return groups
}

// needsAny reports whether a group has one of the steps' services.
func needsAny(g api.GroupStatus, steps []control.InstanceStep) bool {
	return slices.ContainsFunc(steps, func(step control.InstanceStep) bool { return g.NeedsCheck(step.Service) })
}

// String returns the plan as a clause, such as "reload nginx on n2, then reload nginx on n1".
func (p *Plan) String() string {
	var parts []string
	for _, r := range p.Nodes {
		parts = append(parts, describeSteps(r.Steps, "")+" on "+r.Node)
	}
	return strings.Join(parts, ", then ")
}

// describeSteps returns a text such as "reloaded nginx and restarted app", given the ending of the verbs.
func describeSteps(steps []control.InstanceStep, ending string) string {
	var parts []string
	for _, step := range steps {
		parts = append(parts, string(step.Action)+ending+" "+step.Service)
	}
	return phrase.And(parts)
}

// Warning returns what an operator must confirm, or "": that a service would meet its clients without having passed its
// check on another node first.
func (p *Plan) Warning(s api.Status) string {
	var lines, tried []string
	for _, r := range p.Nodes {
		for _, step := range r.Steps {
			if slices.Contains(tried, step.Service) {
				continue
			}
			tried = append(tried, step.Service)
			groups := groupsServedBy(s, r.Node, []control.InstanceStep{step})
			if len(groups) > 0 {
				lines = append(lines, fmt.Sprintf("No standby can try the %s of %s first, so a fault may reach the clients of %s on %s.",
					step.Action, step.Service, groups[0].Name, r.Node))
			}
		}
	}
	return strings.Join(lines, "\n")
}
