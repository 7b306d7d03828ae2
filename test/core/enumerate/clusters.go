package main

import (
	"fmt"
	"slices"
	"strings"

	"haven/config"
	"haven/test/core/simulation"
)

// setup is a set of members, and how they vote.
type setup struct {
	name    string
	nodes   []string
	witness string         // empty: none
	twoNode config.TwoNode // of a pair
}

var setups = []setup{
	{name: "pair", nodes: []string{"n1", "n2"}, twoNode: config.Takeover},
	{name: "pair-fence", nodes: []string{"n1", "n2"}, twoNode: config.TwoNodeFence},
	{name: "witness", nodes: []string{"n1", "n2"}, witness: "w1"},
	{name: "three", nodes: []string{"n1", "n2", "n3"}},
}

func (s setup) members() []string {
	if s.witness == "" {
		return s.nodes
	}
	return append(slices.Clone(s.nodes), s.witness)
}

// requirement is a value of requires, with what it needs to work.
type requirement struct {
	name      string
	requires  config.Requires
	resources string // of the group
	watchdog  bool   // it is required
	agent     string // of a fence device; empty: none
}

const (
	virtualIP  = "10.0.0.100"
	service    = virtualIP + " httpd"
	powerAgent = "fence_apc"
)

var requirements = []requirement{
	{name: "nothing", requires: config.RequiresNothing, resources: service},
	{name: "quorum-vip", requires: config.RequiresQuorum, resources: virtualIP},
	{name: "quorum-service", requires: config.RequiresQuorum, resources: service},
	{name: "quorum-watchdog", requires: config.RequiresQuorum, resources: service, watchdog: true},
	{name: "fencing", requires: config.RequiresFencing, resources: service, agent: powerAgent},
	{name: "fencing-watchdog", requires: config.RequiresFencing, resources: service, watchdog: true, agent: config.FenceWatchdog},
}

// selfFencing has storage that does not wait for the watchdog. That differs from quorum-watchdog only with three votes.
var selfFencing = requirement{
	name: "quorum-self-fencing", requires: config.RequiresQuorum, watchdog: true,
	resources: "reservation Filesystem::/dev/sdb::/srv " + virtualIP,
}

// cluster is one combination of settings. It has the group web, which prefers n1.
type cluster struct {
	setup       setup
	requirement requirement
	bootAlone   config.BootAlone
	warned      bool // the validation warns about it
}

// validClusters returns the combinations that the validation of a configuration accepts.
func validClusters() []cluster { return onlyValid(combinations()) }

func onlyValid(clusters []cluster) []cluster {
	var valid []cluster
	for _, c := range clusters {
		errs, warnings := play(options, c.configuration()).Verify()
		if len(errs) == 0 {
			c.warned = len(warnings) > 0
			valid = append(valid, c)
		}
	}
	return valid
}

func combinations() []cluster {
	var all []cluster
	for _, bootAlone := range []config.BootAlone{config.BootWait, config.BootTakeover, config.BootFence} {
		for _, s := range setups {
			if s.twoNode == "" && bootAlone != config.BootWait {
				continue // it applies only to a pair
			}
			for _, r := range requirements {
				all = append(all, cluster{setup: s, requirement: r, bootAlone: bootAlone})
			}
		}
	}
	for _, s := range setups {
		if s.twoNode == "" {
			all = append(all, cluster{setup: s, requirement: selfFencing, bootAlone: config.BootWait})
		}
	}
	return all
}

func (c cluster) String() string {
	return fmt.Sprintf("%s requires=%s boot_alone=%s", c.setup.name, c.requirement.name, c.bootAlone)
}

// isDefault reports whether the cluster has the settings that a user gets who chooses none but its members.
func (c cluster) isDefault() bool {
	defaultSetup := c.setup.twoNode == "" || c.setup.twoNode == config.Takeover
	return defaultSetup && c.bootAlone == config.BootWait && c.requirement.requires == config.RequiresNothing
}

// fenceAgent returns the agent of the cluster's fence device, or "" if it has none.
func (c cluster) fenceAgent() string {
	if c.requirement.agent == "" && c.setup.twoNode == config.TwoNodeFence {
		return powerAgent
	}
	return c.requirement.agent
}

// configuration returns the commands that write the cluster's file.
func (c cluster) configuration() []string {
	return append(c.settings(), c.group("web"))
}

// settings returns the commands that write the file without its groups.
func (c cluster) settings() []string {
	nodes := strings.Join(c.setup.nodes, ",")
	line := "cluster nodes=" + nodes
	if c.setup.witness != "" {
		line += " witness=" + c.setup.witness
	}
	if c.setup.twoNode != "" {
		line += fmt.Sprintf(" two_node=%s boot_alone=%s", c.setup.twoNode, c.bootAlone)
	}
	if c.requirement.watchdog {
		line += " watchdog=required,10s"
	}
	if c.fenceAgent() == "" {
		return []string{line}
	}
	return []string{line, fmt.Sprintf("fence power targets=%s agent=%s", nodes, c.fenceAgent())}
}

func (c cluster) group(name string) string {
	return fmt.Sprintf(`group %s "n1 %s" requires=%s`, name, c.requirement.resources, c.requirement.requires)
}

// past returns the commands that bring the cluster up, with web on n1. Its log then has a group that was deleted, and
// web under another name. A daemon that starts must not act on either.
func (c cluster) past() []string {
	return append(c.settings(),
		c.group("renamed"),
		`group deleted "n2 postfix"`,
		"boot all",
		"run 1s",
		"ungroup renamed",
		"ungroup deleted",
		c.group("web"),
		"apply n1",
		"run 2s",
		"handback",
	)
}

// play runs commands in a new world. They must all be possible.
func play(opts simulation.Options, commands []string) *simulation.World {
	w := simulation.NewWorld(opts)
	do(w, commands...)
	return w
}

// do runs commands that must all be possible.
func do(w *simulation.World, commands ...string) {
	for _, command := range commands {
		if err := w.Do(command); err != nil {
			panic(err)
		}
	}
}
