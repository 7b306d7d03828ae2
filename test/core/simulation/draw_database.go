package simulation

import (
	"fmt"
	"time"
)

// databaseResources draws the resources of the group that has database number i.
func (d *generator) databaseResources(i int) []string {
	members := []string{fmt.Sprintf("primary::db%d", i+1), fmt.Sprintf("10.0.5.%d", i+1), fmt.Sprintf("app%d", i+1)}
	return members[:pick(d, 1, 2, 2, 3)]
}

// separateDatabases lets the servers of some groups begin with databases of their own, until an operator copies one.
func (d *generator) separateDatabases() {
	for _, g := range d.data {
		if g.volume != "" || d.chance(0.83) {
			continue
		}
		d.addOption(g.name, " separate")
		for _, n := range g.nodes {
			d.add(10*time.Second+6*d.deadtime, "database %s %s copy", n, g.name)
		}
	}
}

func (d *generator) serverFault(g dataGroup, n string) {
	do := func(at time.Duration, what string) { d.add(at, "database %s %s %s", n, g.name, what) }
	lag := fmt.Sprintf("lag=%s", pick(d, 300*time.Millisecond, 1500*time.Millisecond, 4*time.Second, 15*time.Second))
	what := pick(d, "kill", "kill", "kill", "hang", "cut", "cut", lag, lag, "slow-apply", pick(d, "kill", "copy", "wipe"))
	end := d.at + pick(d, time.Second, d.faultDuration(), 30*time.Second)
	do(d.at, what)
	do(end, "ok")
	if what == "wipe" {
		do(end, "copy")
	}
}
