package standard

import (
	"slices"
	"strings"

	"haven/agents"
	"haven/agents/address"
	"haven/config"
	"haven/problem"
)

// A difference is a default of a native agent that is not what the replaced program did, and that no setting in a
// group's line can restore.
type difference struct {
	from      string // the only program to which the difference applies; empty: all
	applies   func(*config.Group) bool
	what, fix string
}

var differences = []difference{
	{
		from:    "heartbeat",
		applies: (*config.Group).HasService,
		what: "unlike Heartbeat, Haven monitors resources: it restarts a failed one, whatever its unit's Restart= says, " +
			"and moves its group after the third failure. A start or stop times out after 60s, except that a systemd unit has its own timeouts",
		fix: "for a slower resource, set start and stop in [resources.NAME] of a haven.toml",
	},
	{
		from:    "heartbeat",
		applies: hadAlias,
		what:    "unlike Heartbeat's IPaddr, Haven gives a virtual IP no alias, so ifconfig does not show it",
		fix:     "if a script looks for it there, write ADDRESS/BITS/eth0:0",
	},
	{
		from:    "heartbeat",
		applies: anyResource(func(r config.Resource) bool { return r.Agent == "Delay" && len(r.Args) < 2 }),
		what:    "Delay waits 10s by default, and as long at a stop as at a start; Heartbeat's waited 20s and 30s",
		fix:     "write Delay::START::STOP",
	},
	{
		applies: anyResource(isGlobalIPv6),
		what:    "an IPv6 virtual IP is never the source of the node's own connections, as it may have been so far: Haven marks it deprecated",
		fix:     "if an access list expects it, add IPsrcaddr::ADDRESS after it",
	},
	{
		applies: anyResource(outranksIPv6Routes),
		what:    "an IPv6 route gets metric 1 instead of 1024, so it overrides the node's own route to the same network",
		fix:     "if it should not, append ::metric=NUMBER",
	},
	{
		applies: anyResource(checksFilesystem),
		what:    "Haven runs e2fsck -p before it mounts an ext3 or ext4 that is not clean or is due for a check; the old agent did not",
		fix:     `to skip that, set params = { fsck = "no" } in the file system's [resources.NAME] of a haven.toml`,
	},
	{
		applies: anyResource(func(r config.Resource) bool { return r.Agent == "drbddisk" }),
		what:    "a node that boots alone does not promote a DRBD replica that may be outdated; haven status then shows how to force it",
	},
	{
		applies: anyResource(func(r config.Resource) bool { return r.Agent == config.DirectorAgent || r.Agent == "ldirectord" }),
		what: "a real server gets no connections before its first check has passed. Those of a failed server end at once, and its " +
			"persistent clients get another: Haven sets the sysctls expire_nodest_conn and expire_quiescent_template",
	},
	{
		applies: usesForeignNFSServer,
		what:    "the NFS server is not managed by nfs::, so clients lose their locks in a failover unless you have configured lock recovery",
		fix:     "after the migration, replace it by nfs::DIRECTORY::CLIENTS, which keeps them (/usr/share/doc/haven/how-to/nfs.md)",
	},
}

// Differences returns a warning for each way in which the groups act otherwise than under the program whose
// configuration they were read from: "heartbeat", "keepalived", "pacemaker" or "ldirectord".
func Differences(groups []config.Group, from string) (warnings problem.List) {
	for _, d := range differences {
		affected := func(g config.Group) bool { return d.applies(&g) }
		if (d.from == "" || d.from == from) && slices.ContainsFunc(groups, affected) {
			warnings = append(warnings, problem.Problem{Headline: d.what, Fix: d.fix})
		}
	}
	return warnings.Classify(config.Doubtful, problem.Warn)
}

// anyResource returns a test for whether a group has a resource that passes a test.
func anyResource(test func(config.Resource) bool) func(*config.Group) bool {
	return func(g *config.Group) bool { return slices.ContainsFunc(g.Resources, test) }
}

// nativeAddress returns the definition of a virtual IP that Haven adds itself.
func nativeAddress(r config.Resource) (address.Spec, bool) {
	spec, err := address.FromResource(r)
	return spec, err == nil && config.IsAddressAgent(r.Agent)
}

// hadAlias reports whether Heartbeat gave an address to the script IPaddr, as Heartbeat does with a bare address, and
// IPaddr chose the address's label. Only a service's scripts can depend on that label.
func hadAlias(g *config.Group) bool {
	words := map[string]bool{}
	for word := range strings.FieldsSeq(g.Text) {
		words[word] = true
	}
	return g.HasService() && slices.ContainsFunc(g.Resources, func(r config.Resource) bool {
		spec, ok := nativeAddress(r)
		byIPaddr := ok && spec.Addr.Is4() && !words["IPaddr2::"+strings.Join(r.Args, "::")]
		return byIPaddr && spec.Label == ""
	})
}

// isGlobalIPv6 reports whether a resource is an address that the kernel could choose as a source, unless the address is
// deprecated.
func isGlobalIPv6(r config.Resource) bool {
	spec, ok := nativeAddress(r)
	return ok && spec.Addr.Is6() && spec.Addr.IsGlobalUnicast()
}

func outranksIPv6Routes(r config.Resource) bool {
	x, err := config.ParseRoute(r, nil)
	return err == nil && r.Agent == config.RouteAgent && x.To.Addr().Is6() && x.Metric == 0
}

func checksFilesystem(r config.Resource) bool {
	isJournalledExt := func(fstype string) bool { return fstype == "ext3" || fstype == "ext4" }
	isExt := isJournalledExt(r.Params["fstype"]) || slices.ContainsFunc(r.Args, isJournalledExt)
	return r.Agent == "Filesystem" && isExt && r.Params["run_fsck"] == ""
}

func usesForeignNFSServer(g *config.Group) bool {
	isNative := func(r config.Resource) bool { return r.Agent == "nfs" && len(r.Args) > 0 }
	hasNative := slices.ContainsFunc(g.Resources, isNative)
	return slices.ContainsFunc(g.Resources, func(r config.Resource) bool {
		// Many guides for Heartbeat restart the server from a script such as killnfsd, and leave its unit out of the line.
		if strings.Contains(strings.ToLower(r.Agent), "nfsd") && !hasNative {
			return true
		}
		return !isNative(r) && agents.IsNFSServer(r.Agent) || r.Agent == "ocf:heartbeat:exportfs"
	})
}
