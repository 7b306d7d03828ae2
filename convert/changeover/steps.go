package changeover

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"haven/config"
	"haven/config/haventoml"
	"haven/internal/phrase"
)

// The files of a node.
const (
	ConfigFile = "/etc/haven/haven.toml"
	keyFile    = "/etc/haven/key"
)

// preparationSteps returns the steps that give each node the key and the file, and the preflight. They touch
// nothing that runs.
func (c *Conversion) preparationSteps(site Site) []Step {
	cluster := &c.Cluster
	if c.existing != nil {
		cluster = &c.existing.Cluster
	}
	var steps []Step
	var here []string
	if site.Node != "" {
		here = []string{site.Node}
	}
	file := phrase.Shell(cmp.Or(site.File, "haven.toml"))
	saved := ""
	if site.File == "" {
		saved = "Save the output as haven.toml. "
	}
	if len(c.examples) > 0 {
		step := c.replaceExamplesStep(file, site)
		step.Description = saved + step.Description
		step.Nodes = here
		steps = append(steps, step)
		saved = ""
	}
	if len(cluster.Nodes) == 1 {
		steps = append(steps,
			Step{Description: "If the old cluster has other nodes, stop here and convert again with all of them. " +
				"Otherwise those nodes would start the groups a second time."})
	}

	first := cmp.Or(site.Node, FirstNode(cluster)[0])
	distribute := distributionStep(cluster, first)
	review := saved + "Review " + file + " and the warnings above. "
	switch {
	case site.Node == "":
		steps = append(steps, Step{
			Description: review + "Then install the file on " + first + ".",
			Commands:    []string{fmt.Sprintf("ssh %s 'install -D -m 600 /dev/stdin %s' <%s", sshTarget(first), ConfigFile, file)},
		})
		review = ""
	case site.File != ConfigFile:
		distribute.Commands = slices.Insert(distribute.Commands, 0, fmt.Sprintf("install -D -m 600 %s %s", file, ConfigFile))
	}
	distribute.Description = review + distribute.Description
	return slices.Concat(steps, []Step{distribute}, c.preflightSteps(cluster, first))
}

// distributionStep returns the step that copies key and file from one node to the others. A witness gets no secrets.
func distributionStep(c *config.Cluster, from string) Step {
	s := Step{
		Description: "Copy haven.toml and the cluster key to all nodes. Each node needs the haven package, and must allow ssh logins as root.",
		Nodes:       []string{from},
		Commands:    []string{"test -e " + keyFile + " || haven key generate"},
	}
	for _, n := range c.Nodes {
		switch {
		case n.Witness:
			s.Commands = append(s.Commands,
				fmt.Sprintf("haven key witness /run/witness.key && scp -p /run/witness.key %s:%s && rm /run/witness.key",
					sshTarget(n.Name), keyFile),
				fmt.Sprintf("ssh %s %s", sshTarget(n.Name),
					phrase.Shell("printf %b "+phrase.Shell(strings.ReplaceAll(haventoml.Format(c.Public()), "\n", `\n`))+" >"+ConfigFile)))
		case n.Name != from:
			s.Commands = append(s.Commands,
				fmt.Sprintf("scp -p %s %s %s:/etc/haven/", keyFile, ConfigFile, sshTarget(n.Name)))
		}
	}
	return s
}

func sshTarget(node string) string { return phrase.Shell("root@" + node) }

// OnAllNodes returns a step that runs a command on all nodes without a pause between them. Only the first
// login may ask for a password, so the others are tried beforehand.
func OnAllNodes(c *config.Cluster, description, command string) Step {
	s := Step{Description: description, Nodes: FirstNode(c)}
	remote := command
	var parts []string
	if strings.ContainsAny(command, `'"$;&|<>`) { // the command needs quoting, and is too long to repeat
		parts = []string{"c=" + phrase.Shell(command)}
		remote = `"$c"`
		command = `sh -c "$c"`
	}
	for i, n := range slices.DeleteFunc(NodeNames(c), func(n string) bool { return slices.Contains(s.Nodes, n) }) {
		if i > 0 {
			s.Commands = append(s.Commands, fmt.Sprintf("ssh -o BatchMode=yes %s true", sshTarget(n)))
		}
		parts = append(parts, "ssh "+sshTarget(n)+" "+remote)
	}
	s.Commands = append(s.Commands, strings.Join(append(parts, command), " && "))
	return s
}

// Script returns a command that runs shell code with lists, loops or pipelines, and fails at its first error.
// The code must not use &&, after whose left side the shell ignores a failure.
func Script(code string) string { return "bash -eo pipefail -c " + phrase.Shell(code) }

// WaitCommand returns a command that waits until a condition holds, and fails if that takes two minutes.
func WaitCommand(condition string) string {
	return "timeout 120 sh -c " + phrase.Shell("until "+condition+"; do sleep 0.5; done")
}

const startHaven = "systemctl enable --now havend"

// AdoptionSteps returns the steps that start Haven and show that it has adopted the groups. Before these steps, the old
// cluster manager must have released the groups without stopping them.
func AdoptionSteps(c *config.Cluster) []Step {
	start := Step{
		Description: "Start Haven. Once all nodes are up, Haven adopts each group on the node where the group is running.",
		Nodes:       NodeNames(c),
		Commands:    []string{startHaven},
	}
	if len(c.Voters()) == 2 && c.BootAlone != config.BootWait {
		start = OnAllNodes(c, "Start Haven on all nodes at once, because a node that cannot reach its peer would start the groups a second time. "+
			"Haven adopts each group on the node where the group is running.", startHaven)
		// A daemon that stays alone would start the groups a second time, before anybody has read the error.
		last := &start.Commands[len(start.Commands)-1]
		for _, n := range NodeNames(c) {
			if n != start.Nodes[0] {
				*last += fmt.Sprintf(" || { ssh %s systemctl disable --now havend; false; }", sshTarget(n))
			}
		}
	}
	var costs []string
	if names := GroupNames(c, func(g *config.Group) bool { return g.AutoFailback }); names != "" {
		costs = append(costs, "With auto_failback ("+names+"), a group that is not on its preferred node then fails back, which breaks its connections.")
	}
	if names := GroupNames(c, hasOnlyHooks); names != "" {
		costs = append(costs, "A group that has only hooks ("+names+") cannot be adopted, so its start hook runs on the preferred node, "+
			"and its standby hook on the other nodes.")
	}
	start.Impact = strings.Join(costs, " ")
	return []Step{start, {
		Description:    "Wait until the status is OK. If this fails, haven status shows the cause and the fix.",
		Nodes:          FirstNode(c),
		Commands:       []string{WaitCommand("haven status -s"), "haven status"},
		awaitsAdoption: true,
	}}
}

// AllowNoFailover lets the wait of the AdoptionSteps among steps end although groups cannot fail over. That is intended
// for a standby, manual fencing or anti-affinity, but the status is not OK then.
func AllowNoFailover(steps []Step) {
	i := slices.IndexFunc(steps, func(s Step) bool { return s.awaitsAdoption })
	if i < 0 {
		return
	}
	steps[i].Description = "Wait until the only problem is that groups cannot fail over automatically. " +
		"If this fails, haven status shows the cause and the fix."
	steps[i].Commands[0] = WaitCommand(`problems=$(haven problem list) && ` +
		`! echo "$problems" | grep -Ev "failover-suspended|group-no-failover" | grep -Eq "^(WARN|CRIT)"`)
}

// GroupNames lists the groups that satisfy test, as in "a, b and c". It returns "" if none does.
func GroupNames(c *config.Cluster, test func(*config.Group) bool) string {
	var names []string
	for i := range c.Groups {
		if test(&c.Groups[i]) {
			names = append(names, c.Groups[i].Name)
		}
	}
	return phrase.And(names)
}

// UsesAgent reports whether a group has a resource of the agent.
func UsesAgent(c *config.Cluster, agent string) bool {
	return slices.ContainsFunc(c.Groups, func(g config.Group) bool {
		return slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return r.Agent == agent })
	})
}

// StopHaven returns the first steps of the rollback. After these steps, havend is stopped, disabled and without a store
// on all nodes, and the groups still run, with addresses that do not expire.
func StopHaven(c *config.Cluster) []Step {
	return []Step{
		{
			Description: "Enter maintenance mode; the groups keep running. Skip this only if havend is not running, or has not formed a cluster.",
			Nodes:       FirstNode(c),
			Commands:    []string{"haven node maintenance --all"},
			Impact:      "There is no failover until the last step is done.",
		},
		{
			Description: "Stop and disable Haven. Delete its state, so that Haven can adopt the groups again if you repeat the migration.",
			Nodes:       NodeNames(c),
			Commands:    []string{"systemctl disable --now havend", "rm -rf /var/lib/haven /run/haven"},
		},
	}
}

// ReleaseSteps is StopHaven for a program that takes over the addresses that it finds. The agent IPaddr2 knows an
// address only with its mask, and would leave the /32 that Haven adds behind at the next failover. aliases is for the
// agent IPaddr, which uses ifconfig: ifconfig shows a secondary IPv4 address only if the address has a label.
func ReleaseSteps(c *config.Cluster, aliases bool) []Step {
	const firstAlias = 100 // above the alias numbers that the agent and the operator choose
	masks := Step{
		Description: "Give the virtual IPs the netmask that the old agent expects. Haven has added them as /32 or /128.",
		Nodes:       NodeNames(c),
	}
	for i := range c.Groups {
		for _, a := range VirtualIPs(&c.Groups[i]) {
			if a.Bits == a.IP.BitLen() {
				continue
			}
			find := ""
			bits := fmt.Sprint(a.Bits)
			if a.Bits == 0 { // use the prefix length of the interface's network, if it has one
				find = fmt.Sprintf(`net=$(ip%s route show match $a dev $dev proto kernel); [ -n "$net" ] || continue; net=${net%%%% *}; `, FamilyFlag(a.IP))
				bits = "${net#*/}"
			}
			label := ""
			if aliases {
				label = fmt.Sprintf(" label $dev:%d", firstAlias+len(masks.Commands))
			}
			change := fmt.Sprintf("ip address add %s/%s dev $dev%s; ip address del $a dev $dev", a.IP, bits, label)
			if a.IP.Is6() {
				change = fmt.Sprintf("ip address del $a dev $dev; ip address add %s/%s dev $dev nodad", a.IP, bits)
				masks.Impact = "Each IPv6 virtual IP that Haven has added is down for a few milliseconds."
			}
			masks.Commands = append(masks.Commands,
				Script(ForAddress(a.IP.String(), fmt.Sprintf("[ ${a#*/} = %d ] || continue; %s%s", a.IP.BitLen(), find, change))))
		}
	}
	return append(StopHaven(c), masks)
}

// ForAddress returns a loop for a Script that runs the code do for each interface that has the address, except lo,
// where a real server has the address. In that code $dev is the interface, and $a the address with its mask.
func ForAddress(ip, do string) string {
	return fmt.Sprintf("ip -o address show to %s | while read -r _ dev _ a _; do [ $dev != lo ] || continue; %s; done", ip, do)
}

// FamilyFlag returns the option that `ip route` needs for an address, with a space before it.
func FamilyFlag(a netip.Addr) string {
	if a.Is6() {
		return " -6"
	}
	return ""
}

// hasOnlyHooks reports whether a group has hooks, and nothing that could be found running.
func hasOnlyHooks(g *config.Group) bool {
	return g.Hooks.Any() && !slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return r.Agent != config.DummyAgent })
}
