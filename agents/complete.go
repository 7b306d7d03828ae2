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
var ScriptTiming = Timing{Start: 60 * time.Second, Stop: 60 * time.Second, Monitor: 20 * time.Second, Interval: 20 * time.Second}

// storage lists the agents, of any provider, whose resources must never be active on two
// nodes. They open a disk or an image (virtual machines included), or lock other nodes out
// of a disk.
var storage = []string{
	"drbd", "drbddisk", "drbdupper", "Filesystem", "LVM", "LVM-activate", "Raid1", "mdraid", "ManageRAID", "ZFS", "zpool",
	"iscsi", "iSCSITarget", "iSCSILogicalUnit", "AoEtarget", "nvmet-subsystem", "nvmet-namespace", "ServeRAID", "LinuxSCSI", "ICP",
	"crypt", "vdo-vol", "sfex", "scsi2reservation", "gcp-pd-move", "oraasm", "VirtualDomain", "Xen", "vmware", "ManageVE",
}

// IsStorage reports whether name is a known storage agent or a systemd mount unit. Scheme,
// provider and case are ignored: ocf:heartbeat:LVM is LVM.
func IsStorage(name string) bool {
	base := name[strings.LastIndexByte(name, ':')+1:]
	return strings.HasSuffix(base, ".mount") || slices.ContainsFunc(storage, func(s string) bool { return strings.EqualFold(s, base) })
}

// Problem is an error or a warning about a resource's definition.
type Problem struct {
	Group, Resource string
	Line            int  // in its file; 0 when unknown
	Warning         bool // the configuration is still usable
	Lacks           bool // the resource cannot currently run on this node
	Text            string
}

// Error returns "GROUP/RESOURCE: text".
func (p Problem) Error() string {
	return fmt.Sprintf("%s/%s: %s", p.Group, p.Resource, p.Text)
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
	if !reg.o.Witness {
		problems = append(problems, reg.verify(c)...)
	}
	for r, t := range defaults {
		r.StartTimeout = cmp.Or(r.StartTimeout, t.Start)
		r.StopTimeout = cmp.Or(r.StopTimeout, t.Stop)
		r.MonitorTimeout = cmp.Or(r.MonitorTimeout, t.Monitor)
		if !r.Address || r.Check != nil { // otherwise the kernel tells of each change
			r.MonitorInterval = cmp.Or(r.MonitorInterval, t.Interval)
		}
	}
	return problems
}

// inspectTimeout limits the Lacks calls for all resources of a configuration together, so
// that a hung systemd, for example, is waited for only once.
const inspectTimeout = 5 * time.Second

// complete fills in a resource's traits and returns its default timing.
func (reg *Registry) complete(ctx context.Context, c *Call, r *config.Resource) (t Timing, problems []Problem) {
	t = ScriptTiming
	r.Exclusive = r.Exclusive || IsStorage(r.Agent)

	f, err := reg.Find(r.Agent)
	switch {
	case err == nil:
		m := f.Agent.Metadata(*r)
		t = m.Timing
		r.Address = m.Address
		r.Claims = m.Claims
		r.Exclusive = (r.Exclusive || m.Exclusive) && !m.Shareable
		_, copies := f.Agent.(Replicated)
		r.Replicated = copies || m.Replication != ""
		r.Replication = m.Replication
		if err := f.Agent.Check(*r); err != nil {
			problems = append(problems, Problem{Text: err.Error()})
		} else if err := Validate(f.Agent, *r); err != nil {
			problems = append(problems, Problem{Warning: reg.o.Lenient || reg.o.Witness, Text: err.Error()})
		} else if !reg.o.Witness {
			if lacks := Lacks(ctx, f.Agent, c); lacks != "" {
				problems = append(problems, Problem{Warning: true, Lacks: true, Text: lacks})
			}
		}
	case errors.Is(err, ErrNotFound):
		if strings.HasPrefix(r.Agent, "ocf:") && reg.o.Frameworks != nil {
			var known bool
			t, known = reg.o.Frameworks.Timing(r.Agent)
			if !known &&
				(r.StartTimeout == 0 || r.StopTimeout == 0 || r.MonitorTimeout == 0 || r.MonitorInterval == 0) {
				problems = append(problems, Problem{Warning: true, Text: fmt.Sprintf("the meta-data of %s is not known here: "+
					"if this node applies the configuration, the defaults are start = %q, stop = %q, monitor = { interval = %q, timeout = %q } on all nodes",
					r.Agent, config.Span(t.Start), config.Span(t.Stop), config.Span(t.Interval), config.Span(t.Monitor))})
			}
		}
		// A missing script matters only on the nodes that run the group, where a start reports it. A
		// native agent that is not implemented yet is an error everywhere.
		unbuilt := slices.Contains(planned, r.Agent)
		problems = append(problems, Problem{Warning: !unbuilt || reg.o.Witness, Lacks: reg.Lacks(ctx, c) != "", Text: err.Error()})
	default:
		problems = append(problems, Problem{Text: err.Error()})
	}
	return t, problems
}
