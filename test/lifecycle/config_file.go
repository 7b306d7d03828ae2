package main

import (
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

// group is the number of a group, from 1. Each has an address, a service and a unit.
type group int

const (
	lastFixed group = 2 // groups up to this one are in every configuration
	lastGroup group = 5 // the others are added and removed at random
)

func (g group) name() string { return fmt.Sprintf("g%d", int(g)) }

func (g group) address() netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 77, 1, byte(100 + g)}), uint16(8000+g))
}

// command returns the command line of the group's service. dir is shared by all machines.
func (g group) command(dir string) string {
	return fmt.Sprintf("%s %s %s %d", serviceName, dir, g.name(), g.address().Port())
}

// processPattern matches that command line. It is quoted for a shell.
func (g group) processPattern() string { return fmt.Sprintf("'^%s .* %s '", serviceName, g.name()) }

// groupNamed is the reverse of file.nameOf. It returns 0 for any other name.
func groupNamed(name string) (g group) {
	_, _ = fmt.Sscanf(name, "g%d", &g)
	return g
}

// file is a configuration that an operator is editing.
type file struct {
	nodes          []config.Node
	groups         map[group]string // with the preferred node
	spare          map[group]int    // the position of the spare address in the group's line, from 1; 0: it has none
	renamed        map[group]bool   // the group has its other name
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
		renamed:   map[group]bool{},
		shortened: map[group]bool{},
	}
	for _, g := range c.Groups {
		number := groupNamed(g.Name)
		isSpare := func(r config.Resource) bool { return r.Name == number.spare().String() }
		isUnit := func(r config.Resource) bool { return r.Name == number.unit() }
		f.groups[number] = g.Nodes[0]
		f.renamed[number] = g.Name != number.name()
		f.shortened[number] = !slices.ContainsFunc(g.Resources, isUnit)
		f.spare[number] = 1 + slices.IndexFunc(g.Resources, isSpare)
	}
	return f
}

// nameOf returns the name that a group has in this file.
func (f *file) nameOf(g group) string {
	if f.renamed[g] {
		return g.name() + "-renamed"
	}
	return g.name()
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
	for _, g := range groups {
		hooks := ""
		if g%2 == 0 { // every move of these waits for a hook
			hooks = `start = "/bin/true", stop = ["/bin/sleep", "0.1"], standby = "/bin/true", shutdown = "/bin/true"`
		}
		fmt.Fprintf(&b, "%s = { line = %q, hooks = { %s } }\n", f.nameOf(g), f.line(g), hooks)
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
