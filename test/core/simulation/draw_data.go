package simulation

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/config"
)

// The replicated data of a cluster is drawn independently of what happens to the cluster.

// dataMix is the number of a cluster's groups that are on DRBD, and of those that have a database.
type dataMix struct{ volumes, databases int }

// dataMixes are equally likely.
var dataMixes = []dataMix{{}, {}, {}, {}, {1, 0}, {0, 1}, {0, 1}, {1, 1}, {2, 0}, {0, 2}}

// mixOf returns the replicated data of a seed.
func mixOf(seed uint64) dataMix {
	if IsDirectedSeed(seed) && !directedSeedHasData(seed) {
		return dataMix{}
	}
	mix := dataMixes[newRandom(seed, 81).IntN(len(dataMixes))]
	if mix == (dataMix{}) && isBurstSeed(seed) {
		mix.volumes = 1 // a burst needs data to aim at
	}
	return mix
}

// HasVolume reports whether the seed's cluster has replicated storage.
func HasVolume(seed uint64) bool { return mixOf(seed).volumes > 0 }

// HasDatabase reports whether the seed's cluster has a database.
func HasDatabase(seed uint64) bool { return mixOf(seed).databases > 0 }

// dataGroup is a group that is on DRBD or has a database.
type dataGroup struct {
	name   string
	line   string   // its first group command
	volume string   // empty for a database
	nodes  []string // those that have a copy of its data
}

// dataGroups adds the groups of the seed's mix to a cluster that has been set up. options draws a group's further options.
func (d *generator) dataGroups(options func() string) {
	for i := range d.mix.volumes {
		members := d.volumeResources(i)
		g := dataGroup{name: fmt.Sprintf("files%d", i+1), volume: d.volumes[i], nodes: []string{"n1", "n2"}}
		preferred := pick(d, g.nodes...)
		g.line = fmt.Sprintf(`group %s "%s %s" nodes=%s,%s start=30s stop=10s`,
			g.name, preferred, strings.Join(members, " "), preferred, otherOwner(preferred))
		d.addDataGroup(g, members, options())
	}
	for i := range d.mix.databases {
		members := d.databaseResources(i)
		g := dataGroup{name: fmt.Sprintf("sql%d", i+1), nodes: d.workers}
		g.line = fmt.Sprintf(`group %s "%s %s" replication=%s%s`, g.name, pick(d, g.nodes...), strings.Join(members, " "),
			pick(d, "synchronous", "synchronous", "synchronous", "strict", "asynchronous"), pick(d, "", "", " volatile"))
		d.addDataGroup(g, members, options())
	}
}

func (d *generator) addDataGroup(g dataGroup, members []string, options string) {
	g.line += " requires=" + d.protection(g) + options
	d.data = append(d.data, g)
	d.names = append(d.names, g.name)
	d.lines = append(d.lines, g.line)
	d.addKeys(g.name, members)
	d.setUp("%s", g.line)
}

// failback draws the only option of a data group that fits every scenario.
func (d *generator) failback() string { return pick(d, "", " auto_failback") }

// protection draws a value of requires that the cluster allows. Storage accepts a split brain only if nothing can protect it.
func (d *generator) protection(g dataGroup) string {
	file := scratchWorld(d.script.Setup).file
	isDatabase := g.volume == ""
	var values []string
	if len(file.Fencing) > 0 {
		values = append(values, "fencing", "fencing")
	}
	if isDatabase || file.Watchdog.Mode == config.WatchdogRequired && len(file.Voters()) > 2 {
		values = append(values, "quorum")
	}
	if isDatabase || len(values) == 0 {
		values = append(values, "nothing")
	}
	return pick(d, values...)
}

// scratchWorld returns a world that has been set up, so that the generator can inspect its configuration.
func scratchWorld(setup []string) *World {
	w := NewWorld(Options{})
	for _, line := range setup {
		_ = w.Do(line) // the script reports an error when it is played
	}
	return w
}

// dataGroupNamed returns the data group with that name, or nil.
func (d *generator) dataGroupNamed(name string) *dataGroup {
	i := slices.IndexFunc(d.data, func(g dataGroup) bool { return g.name == name })
	if i < 0 {
		return nil
	}
	return &d.data[i]
}

// replicationFaults draws faults of the copies and their replication, often with the loss of a node or a move close by.
func (d *generator) replicationFaults(seed uint64) {
	d.random = newRandom(seed, 80)
	if len(d.data) == 0 {
		return
	}
	d.separateDatabases()
	for range 2 + d.random.IntN(10) {
		d.set++
		d.at = 5*time.Second + d.upTo(d.script.Length-5*time.Second)
		g := pick(d, d.data...)
		d.copyFault(g, pick(d, g.nodes...))
		for range d.random.IntN(3) {
			d.at += d.upTo(pick(d, 50*time.Millisecond, 1500*time.Millisecond, 3*d.deadtime))
			if d.at < d.script.Length {
				fault := pick(d, d.powerCut, d.cut, d.daemonCrash, g.target(d.copyFault), g.target(d.moveData))
				fault(pick(d, g.nodes...))
			}
		}
	}
}

// target binds a fault to the group, so that only the node remains to be drawn.
func (g dataGroup) target(fault func(g dataGroup, n string)) func(n string) {
	return func(n string) { fault(g, n) }
}

// copyFault draws a passing fault of a node's copy of the data, or of its replication.
func (d *generator) copyFault(g dataGroup, n string) {
	if g.volume == "" {
		d.serverFault(g, n)
		return
	}
	pick(d, d.cutReplication, d.diskError, d.slowStatus)(g, n)
}

// cutCommand returns the command that cuts the replication of a node's copy, until the faults end.
func (g dataGroup) cutCommand(n string) string {
	if g.volume == "" {
		return fmt.Sprintf("database %s %s cut", n, g.name)
	}
	return fmt.Sprintf("drbd %s %s cut", n, g.volume)
}

// disturbData sometimes begins a round of other faults with a copy that falls behind, or with a forced move.
func (d *generator) disturbData() {
	for _, g := range d.data {
		n := pick(d, g.nodes...)
		switch d.random.IntN(12) {
		case 0, 1:
			d.then("%s", g.cutCommand(n))
		case 2:
			d.forceMove(g, n)
		}
	}
}

// moveData moves a group for a while, or by force.
func (d *generator) moveData(g dataGroup, n string) {
	if d.chance(0.2) {
		d.forceMove(g, n)
		return
	}
	d.then("order %s move %s %s", pick(d, d.nodes...), g.name, n)
	d.add(d.at+d.faultDuration(), "order %s clear %s", pick(d, d.nodes...), g.name)
}

// forceMove gives up the other copies. The request stays in place, so that later faults meet it.
func (d *generator) forceMove(g dataGroup, n string) {
	d.then("order %s move %s %s force", n, g.name, n)
}

// renamedSuffix makes the second name of a data group.
const renamedSuffix = "-renamed"

// editData adds a resource before or after a group's data, changes an option, or renames the group.
func (d *generator) editData(g dataGroup, n string) {
	parts := strings.SplitN(g.line, `"`, 3)
	switch d.random.IntN(4) {
	case 0:
		parts[1] += " export-" + g.name
	case 1:
		parts[1] = strings.Replace(parts[1], " ", fmt.Sprintf(" 10.0.3.%d ", slices.Index(d.names, g.name)+1), 1)
	case 2:
		parts[2] += " monitor=7s"
	default:
		d.then("ungroup %s", g.name)
		parts[0] = "group " + g.name + renamedSuffix + " "
	}
	d.redefine(d.at, strings.Join(parts, `"`))
	d.then("file")
	d.then("apply %s", n)
}

// redefine puts a group command into the operator's file. It takes back a renaming by editData, because two groups must
// not have the same data.
func (d *generator) redefine(at time.Duration, line string) {
	if g := d.dataGroupNamed(strings.Fields(line)[1]); g != nil {
		d.add(at, "ungroup %s", g.name+renamedSuffix)
	}
	d.add(at, "%s", line)
}
