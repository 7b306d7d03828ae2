package main

import (
	"slices"
	"strings"
)

// fault is something that goes wrong with one member. In its commands NODE stands for that member. A command with
// PEER is given once for each other member.
type fault struct {
	name  string
	begin []string
	// end repairs it. Only the faults that have one are combined in pairs.
	end string
	// once says that it is injected only before the first step: it does nothing until an operation meets it, or it
	// differs from an earlier fault only at rest.
	once bool
	// applies, if set, reports whether the member can have this fault.
	applies func(c cluster, member string) bool
}

var faults = []fault{
	{name: "power loss", begin: []string{"crash NODE"}, end: "boot NODE"},
	{name: "shutdown", begin: []string{"leave NODE", "run 2s", "crash NODE"}, end: "boot NODE"},
	{name: "isolation", begin: []string{"cut NODE"}, end: "heal NODE"},
	{name: "full disk", begin: []string{"full NODE"}, end: "freespace NODE"},
	{name: "hung daemon", begin: []string{"pause NODE"}},
	{name: "daemon restart", begin: []string{"kill NODE", "run 200ms", "restart NODE"}},
	{name: "no incoming packets", begin: []string{"cut PEER>NODE"}},
	{name: "killed daemon", begin: []string{"kill NODE"}, once: true},
	{name: "upgrade", begin: []string{"renew NODE"}, once: true},
	{name: "reboot", begin: []string{"reboot NODE"}, once: true},
	{name: "suspension", begin: []string{"suspend NODE"}, once: true},
	{name: "dying resource", begin: []string{"fail NODE web/" + virtualIP + " dies=1s", "die NODE web/" + virtualIP}, once: true, applies: runsGroups},
	{name: "failing start", begin: []string{"fail NODE web/" + virtualIP + " start"}, once: true, applies: runsGroups},
	{name: "failing stop", begin: []string{"fail NODE web/" + virtualIP + " stop"}, once: true, applies: runsGroups},
	{name: "slow disk", begin: []string{"slowdisk NODE 300ms"}, once: true},
	{name: "failing fence device", begin: []string{"device power fails NODE"}, once: true, applies: fences},
}

func runsGroups(c cluster, member string) bool { return member != c.setup.witness }

func fences(c cluster, member string) bool {
	return runsGroups(c, member) && c.fenceAgent() == powerAgent
}

// injection is a fault of one member.
type injection struct {
	name, member string
	begin, end   []string // commands; end is empty if the fault has none
	once         bool
}

// injections returns each fault of each member.
func (c cluster) injections() []injection {
	var all []injection
	for _, member := range c.setup.members() {
		for _, f := range faults {
			if f.applies != nil && !f.applies(c, member) {
				continue
			}
			in := injection{name: f.name + " of " + member, member: member, once: f.once}
			in.begin = c.expand(member, f.begin...)
			if f.end != "" {
				in.end = c.expand(member, f.end)
			}
			all = append(all, in)
		}
	}
	return all
}

// expand replaces NODE and PEER in the commands of a fault.
func (c cluster) expand(member string, commands ...string) []string {
	var expanded []string
	for _, command := range commands {
		command = strings.ReplaceAll(command, "NODE", member)
		for _, peer := range c.setup.members() {
			if peer != member {
				expanded = append(expanded, strings.ReplaceAll(command, "PEER", peer))
			}
		}
	}
	return slices.Compact(expanded)
}
