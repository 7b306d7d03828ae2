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

// ScriptTiming is the default timing of scripts, also of those that are not on
// this node: every node must complete a configuration to the same value.
var ScriptTiming = Timing{Start: 60 * time.Second, Stop: 60 * time.Second, Monitor: 20 * time.Second, Interval: 20 * time.Second}

// storage are names whose resources must never be in two places, whoever
// provides the agent: those that open a disk or an image themselves, also for a
// virtual machine, or that take a disk away from other nodes.
var storage = []string{
	"drbd", "drbddisk", "drbdupper", "Filesystem", "LVM", "LVM-activate", "Raid1", "mdraid", "ManageRAID", "ZFS", "zpool",
	"iscsi", "iSCSITarget", "iSCSILogicalUnit", "AoEtarget", "nvmet-subsystem", "nvmet-namespace", "ServeRAID", "LinuxSCSI", "ICP",
	"crypt", "vdo-vol", "sfex", "scsi2reservation", "gcp-pd-move", "oraasm", "VirtualDomain", "Xen", "vmware", "ManageVE",
}

// IsStorage reports whether an agent's name is known to be storage. The
// spelling of schemes and providers does not matter: ocf:heartbeat:LVM is LVM.
// So is every systemd unit that mounts something.
func IsStorage(name string) bool {
	base := name[strings.LastIndexByte(name, ':')+1:]
	return strings.HasSuffix(base, ".mount") || slices.ContainsFunc(storage, func(s string) bool { return strings.EqualFold(s, base) })
}

// Problem is something wrong with a resource's definition.
type Problem struct {
	Group, Resource string
	Line            int  // in its file; 0 when unknown
	Warning         bool // the configuration can be used all the same
	Lacks           bool // it cannot run on this node as the node is now
	Text            string
}

// Error makes a Problem an error.
func (p Problem) Error() string {
	return fmt.Sprintf("%s/%s: %s", p.Group, p.Resource, p.Text)
}

// Complete fills in the timeouts and intervals that are left out, and the
// traits, and says what is wrong. The result does not depend on which scripts
// this node has, so that all nodes complete a file to equal values; a script
// that is missing here is a warning. Only the timing of an OCF agent that is in
// no catalog comes from this node's copy, and a node without it warns: what
// counts is what is stored when the configuration comes into force.
func Complete(c *config.Cluster, reg *Registry) []Problem {
	ctx, cancel := context.WithTimeout(context.Background(), lookTime)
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
				p.Group, p.Resource, p.Line = g.Name, r.Name, r.Line
				problems = append(problems, p)
			}
		}
	}
	problems = append(problems, reg.shared(c)...)
	if !reg.o.Witness {
		problems = append(problems, reg.verify(c)...)
	}
	for r, t := range defaults {
		r.StartTimeout = cmp.Or(r.StartTimeout, t.Start)
		r.StopTimeout = cmp.Or(r.StopTimeout, t.Stop)
		r.MonitorTimeout = cmp.Or(r.MonitorTimeout, t.Monitor)
		r.MonitorInterval = cmp.Or(r.MonitorInterval, t.Interval)
	}
	return problems
}

// lookTime is how long a configuration may be held against this node when it is read, for all
// its resources together: what does not answer, such as a systemd that hangs, is asked once.
const lookTime = 5 * time.Second

// complete fills in the traits of a resource; its default timing comes back.
func (reg *Registry) complete(ctx context.Context, c *Call, r *config.Resource) (t Timing, problems []Problem) {
	t = ScriptTiming
	r.Exclusive = r.Exclusive || IsStorage(r.Agent)

	f, err := reg.Find(r.Agent)
	switch {
	case err == nil:
		m := f.Agent.Metadata(*r)
		t = m.Timing
		r.Address, r.Claims = m.Address, m.Claims
		r.Exclusive = (r.Exclusive || m.Exclusive) && !m.Shareable
		_, r.Replicated = f.Agent.(Replicated)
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
			if t, known = reg.o.Frameworks.Timing(r.Agent); !known && (r.StartTimeout == 0 || r.StopTimeout == 0 || r.MonitorTimeout == 0 || r.MonitorInterval == 0) {
				problems = append(problems, Problem{Warning: true, Text: fmt.Sprintf("the meta-data of %s is not known here: where this node brings the configuration into force, what is left out is start = %q, stop = %q, monitor = { interval = %q, timeout = %q } on all nodes",
					r.Agent, config.Span(t.Start), config.Span(t.Stop), config.Span(t.Interval), config.Span(t.Monitor))})
			}
		}
		// Only on the nodes that run the group is it a mistake, and there a
		// start says so; but a native agent that does not exist yet is one everywhere.
		unbuilt := slices.Contains(planned, r.Agent)
		problems = append(problems, Problem{Warning: !unbuilt || reg.o.Witness, Lacks: reg.Lacks(ctx, c) != "", Text: err.Error()})
	default:
		problems = append(problems, Problem{Text: err.Error()})
	}
	return t, problems
}
