package main

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"haven/config"
)

// group is the number of a group, from 1. Each has an address, a service and a unit. The first two may share a line.
type group int

const (
	lastFixed group = 2 // groups up to this one are in every configuration
	lastGroup group = 5 // the others are added and removed at random
)

func (g group) name() string { return fmt.Sprintf("g%d", int(g)) }

// hasHooks reports whether the line that is named after the group has hooks. Every move of such a line waits for one.
func (g group) hasHooks() bool { return g%2 == 0 }

func (g group) service() string { return g.name() + "-service" }

func (g group) address() netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 77, 1, byte(100 + g)}), uint16(8000+g))
}

// command returns the command line of the group's service. dir is shared by all machines.
func (g group) command(dir string) string {
	return fmt.Sprintf("%s %s %s %d", serviceName, dir, g.name(), g.address().Port())
}

// processPattern matches that command line. It is quoted for a shell.
func (g group) processPattern() string { return fmt.Sprintf("'^%s .* %s '", serviceName, g.name()) }

// groupNamed returns the group after which a line or a resource is named, or 0.
func groupNamed(name string) (g group) {
	_, _ = fmt.Sscanf(name, "g%d", &g)
	return g
}

// file is a configuration that an operator is editing.
type file struct {
	nodes          []config.Node
	groups         map[group]string // with the preferred node
	spare          map[group]int    // the position of the spare address in the group's line, from 1; 0: it has none
	names          map[group]string // of the group's line; see nameOf
	leader         group            // the one that comes first, if two groups are in one line
	unitFirst      map[group]bool   // its unit comes before its service
	shortened      map[group]bool   // its line lacks the unit
	timing         config.Timing
	large          bool          // it does not fit into a few packets
	warntimeOffset time.Duration // added to warntime, so that no file is the same as an earlier one
}

func fileOf(c *config.Cluster) *file {
	f := &file{
		nodes:     c.Nodes,
		timing:    c.Timing(),
		groups:    map[group]string{},
		spare:     map[group]int{},
		names:     map[group]string{},
		unitFirst: map[group]bool{},
		shortened: map[group]bool{},
	}
	for _, line := range c.Groups {
		members := map[group][]string{}
		for _, r := range line.Resources {
			members[ownerOfWord(r.Name)] = append(members[ownerOfWord(r.Name)], r.Name)
		}
		if len(members) > 1 {
			f.leader = ownerOfWord(line.Resources[0].Name)
		}
		for g, names := range members {
			unit := slices.Index(names, g.unit())
			f.groups[g] = line.Nodes[0]
			f.names[g] = line.Name
			f.shortened[g] = unit < 0
			f.unitFirst[g] = unit >= 0 && unit < slices.Index(names, g.service())
			withoutUnit := slices.DeleteFunc(names, func(name string) bool { return name == g.unit() })
			f.spare[g] = 1 + slices.Index(withoutUnit, g.spare().String())
		}
	}
	return f
}

// nameOf returns the name of the line that has a group in this file.
func (f *file) nameOf(g group) string { return cmp.Or(f.names[g], g.name()) }

// otherName returns the name that a line gets when it is renamed.
func otherName(name string) string {
	if first, renamed := strings.CutSuffix(name, "-renamed"); renamed {
		return first
	}
	return name + "-renamed"
}

// rename gives the line of a group its other name.
func (f *file) rename(g group) {
	name := f.nameOf(g)
	for other := range f.groups {
		if f.nameOf(other) == name {
			f.names[other] = otherName(name)
		}
	}
}

// isMerged reports whether the first two groups are in one line.
func (f *file) isMerged() bool { return f.nameOf(1) == f.nameOf(2) }

// mergeOrSplit gives each of the first two groups a line of its own if they share one. Otherwise they get one line, which
// begins with leader and has the name of namesake.
func (f *file) mergeOrSplit(leader, namesake group) {
	if f.isMerged() {
		delete(f.names, 3-groupNamed(f.nameOf(1)))
		return
	}
	f.leader = leader
	f.names[3-namesake] = f.nameOf(namesake)
}

func (f *file) hasUnit(g group) bool { return f.groups[g] != "" && !f.shortened[g] }

// eligibleNodes lists the nodes that can run groups.
func (f *file) eligibleNodes() (names []string) {
	for _, n := range f.nodes {
		if !n.Witness {
			names = append(names, n.Name)
		}
	}
	return names
}

// avoid gives the groups that prefer a node to another one, if there is one.
func (f *file) avoid(node string) {
	others := slices.DeleteFunc(f.eligibleNodes(), func(n string) bool { return n == node })
	for g, preferred := range f.groups {
		if preferred == node && len(others) > 0 {
			f.groups[g] = others[0]
		}
	}
}

// text returns the haven.toml. dir is shared by all machines.
func (f *file) text(dir string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "cluster = \"haven\"\nkeepalive = %q\ndeadtime = %q\nwarntime = %q\n\n[nodes]\n",
		f.timing.Keepalive, f.timing.Deadtime, time.Second+f.warntimeOffset)
	for _, n := range f.nodes {
		fmt.Fprintf(&b, "%s = { addresses = [%q], witness = %t }\n", n.Name, n.Addresses[0], n.Witness)
	}

	groups := slices.Sorted(maps.Keys(f.groups))
	b.WriteString("\n[groups]\n")
	lines := f.lines()
	for _, g := range groups {
		name := f.nameOf(g)
		if groupNamed(name) != g {
			continue // it is in the line of another group
		}
		hooks := ""
		if g.hasHooks() {
			hooks = `start = "/bin/true", stop = ["/bin/sleep", "0.1"], standby = "/bin/true", shutdown = "/bin/true"`
		}
		fmt.Fprintf(&b, "%s = { line = %q, hooks = { %s } }\n", name, f.groups[g]+" "+strings.Join(lines[name], " "), hooks)
	}
	for _, g := range groups {
		fmt.Fprintf(&b, `
[resources.%[1]s-service]
agent = "exec"
params = { command = "exec %[2]s", stop_wait = "1s" }
check = { type = "http", port = %[3]d, path = "/", interval = "1s", timeout = "2s", fall = 1 }
monitor = { interval = "1s" }
`, g.name(), g.command(dir), g.address().Port())
	}

	fmt.Fprintf(&b, "\n[alerts.log]\nexec = [\"/bin/sh\", \"-c\", %q]\n", "cat >>"+filepath.Join(dir, alertLog))

	if f.large {
		for range 1000 {
			fmt.Fprintf(&b, "# %s\n", rand.Text())
		}
	}
	return b.String()
}
