package agents

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"haven/config"
	"haven/problem"
)

// ScriptTiming is the default timing of scripts. It also applies to scripts that are missing
// on this node, because all nodes must complete a configuration to the same values.
var ScriptTiming = Timing{
	Start:    config.DefaultScriptStartTimeout,
	Stop:     60 * time.Second,
	Monitor:  20 * time.Second,
	Interval: 20 * time.Second,
}

// foreignStorage lists the scripts, units and OCF agents, of any provider, whose resources must never be active on two
// nodes. They open a disk or an image (virtual machines included), or lock other nodes out of a disk. These agents were
// not written for Haven, so they do not declare themselves as storage. Also, a node must know that an agent is storage
// even if the agent is not installed.
var foreignStorage = []string{
	"drbd", "drbddisk", "drbdupper", "Filesystem", "LVM", "LVM-activate", "Raid1", "mdraid", "ManageRAID", "ZFS", "zpool",
	"iscsi", "rbd", "iSCSITarget", "iSCSILogicalUnit", "AoEtarget", "nvmet-subsystem", "nvmet-namespace", "ServeRAID", "LinuxSCSI", "ICP",
	"crypt", "vdo-vol", "sfex", "scsi2reservation", "gcp-pd-move", "oraasm", "VirtualDomain", "Xen", "vmware", "ManageVE",
}

// IsStorage reports whether an agent that is not Haven's own is known to be storage, or is a systemd mount unit.
// Scheme, provider and case are ignored: ocf:heartbeat:LVM is LVM.
func IsStorage(name string) bool {
	base := baseName(name)
	if strings.HasSuffix(base, ".mount") {
		return true
	}
	return slices.ContainsFunc(foreignStorage, func(s string) bool { return strings.EqualFold(s, base) })
}

// baseName returns the name of an agent without its scheme and provider.
func baseName(agent string) string {
	return agent[strings.LastIndexByte(agent, ':')+1:]
}

// Complete fills in the default timeouts, intervals and traits of all resources in c, and
// returns the problems it finds.
//
// The values do not depend on which scripts this node has, so all nodes complete a file identically; a missing script
// is a warning. The exception is the timing of an OCF agent that is not in the catalog. That timing comes from this
// node's copy of the agent, and a node without a copy warns. All nodes then use the values stored when the
// configuration takes effect.
func Complete(c *config.Cluster, reg *Registry) problem.List {
	reg = reg.Snapshot()
	defaults := map[*config.Resource]Timing{}
	var problems problem.List
	for gi := range c.Groups {
		g := &c.Groups[gi]
		for ri := range g.Resources {
			r := &g.Resources[ri]
			defaults[r] = reg.SetTraits(r)
		}
	}
	for gi := range c.Groups {
		g := &c.Groups[gi]
		for ri := range g.Resources {
			for _, p := range reg.checkResource(NewReview(c, g, ri)) {
				problems = append(problems, groupResource{group: g, resource: &g.Resources[ri]}.locate(p))
			}
		}
	}
	problems = append(problems, reg.sharedResources(c)...)
	problems = append(problems, reg.sharedSingletons(c)...)

	for r, t := range defaults {
		if reg.mayBeUnit(r.Agent) {
			r.OwnStartTimeout = r.OwnStartTimeout || r.StartTimeout == 0
			r.OwnStopTimeout = r.OwnStopTimeout || r.StopTimeout == 0
		}
		r.StartTimeout = cmp.Or(r.StartTimeout, t.Start)
		r.StopTimeout = cmp.Or(r.StopTimeout, t.Stop)
		r.MonitorTimeout = cmp.Or(r.MonitorTimeout, t.Monitor)
		if !r.Address || r.Check != nil { // a plain address is watched through netlink instead of polled
			r.MonitorInterval = cmp.Or(r.MonitorInterval, t.Interval)
		}
	}
	return problems
}

// mayBeUnit reports whether an agent's name denotes a systemd unit on a node that has a unit of that name. The result
// does not depend on what is installed on this node.
func (reg *Registry) mayBeUnit(name string) bool {
	if strings.HasPrefix(name, "systemd:") {
		return true
	}
	return !strings.Contains(name, ":") && !IsAddress(name) && reg.Native(name) == nil
}

// SetTraits fills in a resource's traits, and returns its default timing.
func (reg *Registry) SetTraits(r *config.Resource) Timing {
	found, err := reg.Find(r.Agent)
	r.Exclusive = found.Kind != Native && IsStorage(r.Agent)
	if err != nil {
		timing, _ := reg.fallbackTiming(r.Agent)
		return timing
	}

	m := found.Agent.Metadata(*r)
	r.Address = m.Address
	r.Claims = m.Claims
	r.Exclusive = r.Exclusive || m.Exclusive
	r.SelfFencing = m.SelfFencing
	r.Replicated = m.Replicated || m.Replication != ""
	r.Replication = m.Replication
	r.Provides = m.Provides
	r.FaultsFollow = m.FaultsFollow
	r.Details = m.Details
	return m.Timing
}

// KeepTraits gives the OCF resources of c the storage traits that their agents have in the active configuration. This
// node may lack such an agent, or have an older one, and must not take the fencing away from storage that is in use.
func KeepTraits(c, active *config.Cluster) {
	known := map[string]config.Resource{} // by agent
	for _, g := range active.Groups {
		for _, r := range g.Resources {
			if strings.HasPrefix(r.Agent, "ocf:") && (r.Exclusive || r.Replicated) {
				known[r.Agent] = r
			}
		}
	}
	for _, g := range c.Groups {
		for i := range g.Resources {
			r := &g.Resources[i]
			r.Exclusive = r.Exclusive || known[r.Agent].Exclusive
			r.Replicated = r.Replicated || known[r.Agent].Replicated
		}
	}
}

// checkResource returns the problems with a definition, and with what the resource needs on this node.
func (reg *Registry) checkResource(c *Call) []problem.Problem {
	found, err := reg.Find(c.Resource.Agent)
	if errors.Is(err, ErrNotFound) {
		// A missing agent matters only on the nodes that run the group, and only if no earlier resource provides the
		// agent.
		code := MissingPrerequisite
		if slices.ContainsFunc(reg.scriptPaths(c.Resource.Agent), c.MayProvide) {
			code = Doubtful
		}
		return append(reg.timingWarning(c.Resource), Finding(code, err.Error())...)
	}
	if err == nil {
		err = found.Agent.Check(c.Resource)
	}
	if err != nil {
		return []problem.Problem{Rejection(err)}
	}
	if reg.options.Witness {
		return nil
	}
	problems := review(found.Agent, c)
	for i := range problems {
		problems[i].Level = min(problems[i].Level, reg.refusalLevel())
	}
	return problems
}

// refusalLevel returns the level of an error that does not keep a daemon from joining its cluster.
func (reg *Registry) refusalLevel() problem.Level {
	if reg.options.Lenient || reg.options.Witness {
		return problem.Warn
	}
	return problem.Crit
}

// fallbackTiming returns the default timing of an agent that is not installed, and whether the installed agent would
// have the same timing.
func (reg *Registry) fallbackTiming(agent string) (Timing, bool) {
	if !strings.HasPrefix(agent, "ocf:") || reg.options.OCF == nil {
		return ScriptTiming, true
	}
	return reg.options.OCF.Timing(agent)
}

// timingWarning warns if a resource depends on defaults that only its missing agent knows.
func (reg *Registry) timingWarning(r config.Resource) []problem.Problem {
	t, known := reg.fallbackTiming(r.Agent)
	usesDefaults := slices.Contains([]time.Duration{r.StartTimeout, r.StopTimeout, r.MonitorTimeout, r.MonitorInterval}, 0)
	if known || !usesDefaults {
		return nil
	}
	return []problem.Problem{Warningf("timing", "the meta-data of %s is not available on this node: if this node applies the configuration, "+
		"the defaults are start = %q, stop = %q, monitor = { interval = %q, timeout = %q } on all nodes",
		r.Agent, config.FormatDuration(t.Start), config.FormatDuration(t.Stop), config.FormatDuration(t.Interval), config.FormatDuration(t.Monitor))}
}
