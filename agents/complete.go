package agents

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/config"
)

// ScriptTiming is the default timing of scripts. It also applies to scripts that are missing
// on this node, because all nodes must complete a configuration to the same values.
var ScriptTiming = Timing{
	Start:    60 * time.Second,
	Stop:     60 * time.Second,
	Monitor:  20 * time.Second,
	Interval: 20 * time.Second,
}

// storageAgents lists the agents, of any provider, whose resources must never be active on two
// nodes. They open a disk or an image (virtual machines included), or lock other nodes out
// of a disk.
var storageAgents = []string{
	"drbd", "drbddisk", "drbdupper", "Filesystem", "LVM", "LVM-activate", "Raid1", "mdraid", "ManageRAID", "ZFS", "zpool",
	"iscsi", "rbd", "iSCSITarget", "iSCSILogicalUnit", "AoEtarget", "nvmet-subsystem", "nvmet-namespace", "ServeRAID", "LinuxSCSI", "ICP",
	"crypt", "vdo-vol", "sfex", "scsi2reservation", "gcp-pd-move", "oraasm", "VirtualDomain", "Xen", "vmware", "ManageVE",
}

// IsStorage reports whether name is a known storage agent or a systemd mount unit. Scheme,
// provider and case are ignored: ocf:heartbeat:LVM is LVM.
func IsStorage(name string) bool {
	base := baseName(name)
	if strings.HasSuffix(base, ".mount") {
		return true
	}
	return slices.ContainsFunc(storageAgents, func(s string) bool { return strings.EqualFold(s, base) })
}

// baseName returns the name of an agent without its scheme and provider.
func baseName(agent string) string {
	return agent[strings.LastIndexByte(agent, ':')+1:]
}

// Problem is an error or a warning about a resource's definition.
type Problem struct {
	Group, Resource     string
	Line                int  // in its file; 0 when unknown
	Warning             bool // the configuration is still usable
	MissingPrerequisite bool // the resource cannot currently run on this node
	Text                string
}

// Error returns "GROUP/RESOURCE: text".
func (p Problem) Error() string {
	// Agents begin with their own name, which is often the resource's too.
	text := strings.TrimPrefix(p.Text, p.Resource+": ")
	return fmt.Sprintf("%s/%s: %s", p.Group, p.Resource, text)
}

// Complete fills in the default timeouts, intervals and traits of all resources in c, and
// returns the problems it finds.
//
// The values do not depend on which scripts this node has, so all nodes complete a file
// identically; a missing script is a warning. The exception is the timing of an OCF agent
// that is not in the catalog. It comes from this node's copy, and a node without a copy
// warns. All nodes then use the values stored when the configuration takes effect.
func Complete(c *config.Cluster, reg *Registry) []Problem {
	ctx, cancel := context.WithTimeout(context.Background(), inspectTimeout)
	defer cancel()

	var problems []Problem
	defaults := map[*config.Resource]Timing{}
	for gi := range c.Groups {
		g := &c.Groups[gi]
		for ri := range g.Resources {
			r := &g.Resources[ri]
			t, found := reg.complete(ctx, &Call{Group: g.Name, Resource: *r, Earlier: g.Resources[:ri]}, r)
			defaults[r] = t
			for _, p := range found {
				p.Group = g.Name
				p.Resource = r.Name
				p.Line = r.Line
				problems = append(problems, p)
			}
		}
	}
	problems = append(problems, reg.sharedResources(c)...)
	problems = append(problems, reg.sharedNFSServers(c)...)
	if !reg.options.Witness {
		problems = append(problems, reg.verify(c)...)
	}

	for r, t := range defaults {
		r.StartTimeout = cmp.Or(r.StartTimeout, t.Start)
		r.StopTimeout = cmp.Or(r.StopTimeout, t.Stop)
		r.MonitorTimeout = cmp.Or(r.MonitorTimeout, t.Monitor)
		if !r.Address || r.Check != nil { // a plain address is watched through netlink instead of polled
			r.MonitorInterval = cmp.Or(r.MonitorInterval, t.Interval)
		}
	}
	return problems
}

// inspectTimeout limits the prerequisite checks for all resources of a configuration together, so
// that a hung systemd, for example, is waited for only once.
const inspectTimeout = 5 * time.Second

// complete fills in a resource's traits and returns its default timing.
func (reg *Registry) complete(ctx context.Context, c *Call, r *config.Resource) (Timing, []Problem) {
	r.Exclusive = r.Exclusive || IsStorage(r.Agent)

	found, err := reg.Find(r.Agent)
	if errors.Is(err, ErrNotFound) {
		timing, problems := reg.fallbackTiming(r)
		// A missing script matters only on the nodes that run the group, where a start reports it. A
		// native agent that is not implemented yet is an error everywhere.
		unimplemented := slices.Contains(plannedAgents, r.Agent)
		return timing, append(problems, Problem{
			Warning:             !unimplemented || reg.options.Witness,
			MissingPrerequisite: reg.MissingPrerequisite(ctx, c) != "",
			Text:                err.Error(),
		})
	}
	if err != nil {
		return ScriptTiming, []Problem{{Text: err.Error()}}
	}

	m := found.Agent.Metadata(*r)
	r.Address = m.Address
	r.Claims = m.Claims
	r.Exclusive = (r.Exclusive || m.Exclusive) && !m.Shareable
	_, replicated := found.Agent.(Replicated)
	r.Replicated = replicated || m.Replication != ""
	r.Replication = m.Replication
	return m.Timing, reg.checkResource(ctx, found.Agent, c, *r)
}

// checkResource returns the first problem with a definition or with its prerequisites on this node.
func (reg *Registry) checkResource(ctx context.Context, a Agent, c *Call, r config.Resource) []Problem {
	if err := a.Check(r); err != nil {
		return []Problem{{Text: err.Error()}}
	}
	if err := Validate(a, r); err != nil {
		return []Problem{{Warning: reg.options.Lenient || reg.options.Witness, Text: err.Error()}}
	}
	if reg.options.Witness {
		return nil
	}
	if missing := WhatIsMissing(ctx, a, c); missing != "" {
		return []Problem{{Warning: true, MissingPrerequisite: true, Text: missing}}
	}
	return nil
}

// fallbackTiming returns the default timing of a resource whose agent is not installed. It warns if
// the resource depends on defaults that only the missing agent knows.
func (reg *Registry) fallbackTiming(r *config.Resource) (Timing, []Problem) {
	if !strings.HasPrefix(r.Agent, "ocf:") || reg.options.OCF == nil {
		return ScriptTiming, nil
	}
	t, known := reg.options.OCF.Timing(r.Agent)
	usesDefaults := slices.Contains([]time.Duration{r.StartTimeout, r.StopTimeout, r.MonitorTimeout, r.MonitorInterval}, 0)
	if known || !usesDefaults {
		return t, nil
	}
	text := fmt.Sprintf("the meta-data of %s is not available on this node: if this node applies the configuration, "+
		"the defaults are start = %q, stop = %q, monitor = { interval = %q, timeout = %q } on all nodes",
		r.Agent, config.FormatDuration(t.Start), config.FormatDuration(t.Stop), config.FormatDuration(t.Interval), config.FormatDuration(t.Monitor))
	return t, []Problem{{Warning: true, Text: text}}
}
