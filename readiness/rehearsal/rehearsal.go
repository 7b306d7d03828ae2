// Package rehearsal tries whether a group starts on this node, without any effect on the node or the network. It starts
// the group with its real agents in a sandbox, runs its health checks, and stops the group again.
//
// A rehearsal only informs: no decision of the cluster reads its result. docs/internals/rehearsal.md has the design.
package rehearsal

import (
	"context"
	"encoding/json"
	"net/netip"
	"slices"
	"time"

	"haven/agents"
	"haven/agents/systemd"
	"haven/cluster/api"
	"haven/config"
	"haven/readiness/internal/sandbox"
)

const (
	setupTime = time.Minute      // for the sandbox itself
	maxTime   = 10 * time.Minute // of a rehearsal, whatever the timeouts of its resources
)

// Plan is what one rehearsal does. It can be encoded as JSON.
type Plan struct {
	Node         string
	HeartbeatDir string // where the node has Heartbeat's files; empty if the node does not use those files
	Group        string
	Resources    []config.Resource // those that can be rehearsed, in start order
	Omitted      []api.Omission
	// Control is true on the owner, whose rehearsal is only for comparison with a standby's.
	Control bool
	// Monitored names the resources whose status is known to work. If the status is "stopped" after a start, the
	// resource has exited.
	Monitored []string

	// The sandbox hides what any group may have started, so that the sandbox looks the same on a standby and on the
	// owner.
	MountPoints []string // as the kernel lists them
	VirtualIPs  []netip.Addr
}

// NewPlan returns the plan for a group of c. It may read the node's agents and symbolic links, but changes nothing.
func NewPlan(c *config.Cluster, g *config.Group, reg *agents.Registry, node, heartbeatDir string) Plan {
	p := Plan{Node: node, HeartbeatDir: heartbeatDir, Group: g.Name}
	p.Resources, p.Omitted = divide(g, reg)
	for i := range c.Groups {
		other := &c.Groups[i]
		p.VirtualIPs = append(p.VirtualIPs, other.Addresses()...)
		for _, r := range other.Resources {
			if dir := r.MountPoint(); dir != "" {
				p.MountPoints = append(p.MountPoints, agents.ResolveLinks(dir))
			}
		}
	}
	return p
}

// Coverage returns the resources that a rehearsal of the group leaves out. hasService is true if it would start more than
// virtual IPs, routes and the like, whose agents know beforehand whether they can start.
func Coverage(g *config.Group, reg *agents.Registry) (omitted []api.Omission, hasService bool) {
	rehearsed, omitted := divide(g, reg)
	isService := func(r config.Resource) bool { return r.Provides != config.ProvidesNothing }
	return omitted, slices.ContainsFunc(rehearsed, isService)
}

// divide returns the resources of a group that can be rehearsed, and the others.
//
// A service after a mount is tried without its data, which still finds a missing user or program. That is not possible
// after storage that has no known mount point: the owner's sandbox would show that storage's data, and so could not
// serve for comparison.
func divide(g *config.Group, reg *agents.Registry) (rehearsed []config.Resource, omitted []api.Omission) {
	storage := "" // the last storage resource, unless a mount point is known
	for _, r := range g.Resources {
		reason := ""
		switch {
		case r.MountPoint() != "":
			reason = reasonData
			storage = ""
		case r.Exclusive || r.Replicated:
			reason = reasonData
			storage = r.Name
		case !isRehearsable(r, reg):
			reason = "it acts on the kernel or on other machines"
		case storage != "" && r.Provides != config.ProvidesNothing:
			reason = "it needs the data of " + storage
		}

		if reason == "" {
			rehearsed = append(rehearsed, r)
		} else {
			omitted = append(omitted, api.Omission{Resource: r.Name, Reason: reason})
		}
	}
	return rehearsed, omitted
}

const reasonData = "its data is not on the standby"

// isRehearsable returns what the resource's agent declares. An agent that is missing makes the rehearsal fail, as it would a start.
func isRehearsable(r config.Resource, reg *agents.Registry) bool {
	found, err := reg.Find(r.Agent)
	return err != nil || !found.Agent.Metadata(r).NoRehearsal
}

// Result is the verdict of a rehearsal. It can be encoded as JSON.
type Result struct {
	// Failures is empty if all resources of the plan have started, passed their checks, and stopped.
	Failures  []api.RehearsalFailure `json:"failures,omitempty"`
	Took      time.Duration          `json:"took"` // the starts, each until its check had passed
	Footprint Footprint              `json:"footprint,omitzero"`
	// Outdated is true if a file that the group has read was changed on the node during the rehearsal.
	Outdated bool `json:"outdated,omitempty"`
}

// Run rehearses the plan. It needs root, and a program that calls [Main]. It takes a few seconds, and at most ten minutes.
// When ctx ends, the sandbox is killed at once. onIdle is as in [sandbox.Options].
//
// An error is no verdict on the node: the node cannot create a sandbox, the group has exceeded its limits, or ctx has
// ended. Run is safe for concurrent use.
func Run(ctx context.Context, p Plan, onIdle func()) (Result, error) {
	began := time.Now()
	hosts := missingHostsLines(ctx)
	input, err := json.Marshal(task{Plan: p, HostsLines: hosts})
	if err != nil {
		return Result{}, err
	}
	timeout := setupTime
	for _, r := range p.Resources {
		timeout += r.StartTimeout + maxSettleTime + r.MonitorTimeout + r.StopTimeout
		if r.OwnStartTimeout || r.OwnStopTimeout {
			timeout += maxTime // only systemd knows how long the unit may take
		}
	}

	outcome, err := sandbox.Run(ctx, sandbox.Options{
		Input:           input,
		HiddenMounts:    p.MountPoints,
		HiddenFiles:     new(systemd.Units).RuntimeFiles(ctx),
		HiddenAddresses: p.VirtualIPs,
		Timeout:         min(timeout, maxTime),
		OnIdle:          onIdle,
	})
	if err != nil {
		return Result{}, err
	}
	var r report
	if err := json.Unmarshal(outcome.Output, &r); err != nil {
		return Result{}, err
	}
	confirmPrograms(r.Failures)
	// A directory that the service makes for itself comes and goes with the service.
	needed := slices.DeleteFunc(r.SocketDirs, func(dir string) bool { return !exists(dir) })
	if hosts != "" {
		outcome.Written = slices.DeleteFunc(outcome.Written, func(path string) bool { return path == hostsFile })
	}
	r.Footprint.setPaths(outcome.Opened, append(outcome.Written, needed...))
	r.Footprint.setWatched(outcome.Opened, r.Programs)
	r.Outdated = changedSince(began, outcome.Opened, outcome.Written)
	return r.Result, nil
}
