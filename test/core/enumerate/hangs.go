package main

import (
	"fmt"
	"slices"
	"time"

	"haven/config"
)

const sharedDisk = "Filesystem::/dev/sdb::/srv " + virtualIP

// storageRequirements are the ways to protect a group with storage.
var storageRequirements = []requirement{
	{name: "nothing-storage", requires: config.RequiresNothing, resources: sharedDisk},
	{name: "nothing-storage-watchdog", requires: config.RequiresNothing, resources: sharedDisk, watchdog: true},
	{name: "quorum-storage", requires: config.RequiresQuorum, resources: sharedDisk, watchdog: true},
	{name: "fencing-storage", requires: config.RequiresFencing, resources: sharedDisk, agent: powerAgent},
	{name: "fencing-storage-watchdog", requires: config.RequiresFencing, resources: sharedDisk, watchdog: true, agent: config.FenceWatchdog},
	selfFencing,
}

// storageClusters returns the valid clusters whose group has storage.
func storageClusters() []cluster {
	var all []cluster
	for _, s := range setups {
		for _, r := range storageRequirements {
			all = append(all, cluster{setup: s, requirement: r, bootAlone: config.BootWait})
		}
	}
	return onlyValid(all)
}

// hangs returns the ways in which data disks hang.
func (c cluster) hangs() []injection {
	var all []injection
	var everywhere []string
	for _, node := range c.setup.nodes {
		everywhere = append(everywhere, "hangdisk "+node)
	}
	for _, node := range []string{"n1", "n2"} {
		hang := "hangdisk " + node
		all = append(all,
			injection{name: "hung data disk of " + node, member: node, begin: []string{hang + " lasting", "awaitdisk web", longWait}},
			injection{name: "hung controller of " + node, member: node, begin: []string{hang + " state", "awaitdisk web", longWait}},
			injection{name: "briefly hung data disk of " + node, member: node, begin: []string{hang, "run 25s"}},
			injection{
				name: "hung data disks of all nodes, " + node + " returns first", member: node,
				begin: slices.Concat(everywhere, []string{longWait, "freedisk " + node, "run 15s"}),
			})
	}
	return all
}

// hungDisks returns a case for each hang, at each step that its node takes in each transition.
func (c cluster) hungDisks() []testCase {
	var cases []testCase
	for _, t := range transitions {
		steps := c.steps(t)
		for _, in := range c.hangs() {
			delays := append([]time.Duration{0}, steps[in.member]...)
			for i, delay := range slices.Compact(delays) {
				cases = append(cases, testCase{
					name:      fmt.Sprintf("%s: %s, step %d: %s", c, t.name, i, in.name),
					commands:  slices.Concat(c.past(), t.commands, []string{"run " + delay.String()}, in.begin),
					essential: c.setup.witness != "" && c.requirement == selfFencing && t.name == atRest,
				})
			}
		}
	}
	return cases
}
