package simulation

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// IsDirectedSeed reports whether a seed draws one rare sequence of faults, on a cluster that is configured for it.
// Every sixteenth one does. Independent faults would need far more seeds to coincide in that way.
func IsDirectedSeed(seed uint64) bool { return seed%directedSeedInterval == 13 }

const directedSeedInterval = 16

// sequences come in turn. The 300 seeds of `make -C test sim` have room for 18.
var sequences = []struct {
	draw   func(d *generator, seed uint64)
	clones bool // it copies a machine, which the models of DRBD and of a database cannot represent
}{
	{draw: (*generator).extensionsByWitness},
	{draw: (*generator).stopTimeChanges},
	{draw: (*generator).voterChangeInIsolation},
	{draw: (*generator).returnWhileFenced},
	{draw: (*generator).partitionsInFenceRace},
	{draw: (*generator).silenceBeforeAdoption},
	{draw: (*generator).silenceDuringAdoption},
	{draw: (*generator).twinOfOwner, clones: true},
	{draw: (*generator).twinOfStandby, clones: true},
	{draw: (*generator).twinOfLastVoter, clones: true},
	{draw: (*generator).twinLeaves, clones: true},
	{draw: (*generator).twinReboots, clones: true},
	{draw: (*generator).watchdogBecomesDevice},
	{draw: (*generator).requiresRaisedInIsolation},
	{draw: (*generator).longLeaseAfterRetiming},
	{draw: (*generator).promiseFromOldStore},
	{draw: (*generator).soleVoterBootsAlone},
	{draw: (*generator).partitionsWhileVoterIsAbsent},
}

// sequenceOf returns the index of a directed seed's sequence.
func sequenceOf(seed uint64) int { return int(seed / directedSeedInterval % uint64(len(sequences))) }

// directedSeedHasData reports whether a directed seed may have replicated data. The first turn of each sequence has none:
// it is the only turn in `make -C test sim`, and a reset or a fencing for another group could hide the mutant that it must catch.
func directedSeedHasData(seed uint64) bool {
	isFirstTurn := seed/directedSeedInterval < uint64(len(sequences))
	return !isFirstTurn && !sequences[sequenceOf(seed)].clones
}

// drawDirected draws the nodes and times of the seed's sequence.
func (d *generator) drawDirected(seed uint64) {
	d.keepalive = 500 * time.Millisecond
	d.deadtime = 2 * time.Second
	sequences[sequenceOf(seed)].draw(d, seed)
	d.dataGroups(d.failback)
	d.script.Length = d.at
}

// directedCluster sets up a cluster and boots it. A node called w1 is its witness.
func (d *generator) directedCluster(seed uint64, nodes, options string) {
	d.nodes = strings.Fields(nodes)
	d.workers = slices.DeleteFunc(slices.Clone(d.nodes), func(n string) bool { return n == "w1" })
	if len(d.workers) < len(d.nodes) {
		options += " witness=w1"
	}
	d.setUp("cluster seed=%d nodes=%s profile=normal %s", seed, strings.Join(d.workers, ","), options)
	for _, n := range d.nodes {
		d.add(0, "boot %s", n)
	}
}

func (d *generator) setUp(format string, args ...any) {
	d.script.Setup = append(d.script.Setup, fmt.Sprintf(format, args...))
}

// then appends a command at the current time.
func (d *generator) then(format string, args ...any) { d.add(d.at, format, args...) }

// wait advances the current time by a duration in [least, most).
func (d *generator) wait(least, most time.Duration) { d.at += least + d.upTo(most-least) }

// rest waits until a cluster without faults has reacted to the last command.
func (d *generator) rest() { d.wait(5*d.deadtime, 6*d.deadtime) }

// rounds repeats a sequence with drawn nodes, because a script cannot tell which one is the coordinator.
func (d *generator) rounds(count int, round func(n string)) {
	for range count {
		d.set++
		d.rest()
		round(pick(d, "n1", "n2"))
		d.then("endfaults")
		d.rest()
	}
}

// groupOnEach gives n1 the group web1, and n2 the group web2.
func (d *generator) groupOnEach(services, requires string) {
	d.setUp(`group web1 "n1 10.0.9.1 %s" requires=%s auto_failback`, services, requires)
	d.setUp(`group web2 "n2 10.0.9.2 %s" requires=%s auto_failback`, services, requires)
}

// groupOf returns the group that groupOnEach has given to a node.
func groupOf(n string) string { return "web" + strings.TrimPrefix(n, "n") }

// One seed in failingCheckSeedInterval is for drawFailingChecks.
const failingCheckSeedInterval, failingCheckSeed = 64, 41

// drawFailingChecks lets the check of a service fail on a cluster at rest, on all nodes or on some, for longer than the
// failure_timeout. Independent faults rarely leave a cluster alone for that long.
func (d *generator) drawFailingChecks(seed uint64) {
	d.keepalive = 500 * time.Millisecond
	d.deadtime = 2 * time.Second
	shapes := []string{"n1 n2", "n1 n2 w1", "n1 n2 n3"}
	if d.mix.databases > 0 {
		shapes = shapes[1:] // a database needs fencing or a third vote
	}
	d.directedCluster(seed, pick(d, shapes...), "")
	d.setUp(`group web "n1 %s" check=tcp failure_timeout=1m limit=%d on_failure=%s %s`,
		pick(d, "10.0.9.1 apache", "apache 10.0.9.1", "apache 10.0.9.1 proftpd"),
		1+d.random.IntN(3), pick(d, "restart", "restart", "move"), pick(d, "", "auto_failback"))
	d.dataGroups(d.failback)
	d.rounds(4, func(spared string) {
		for _, n := range d.workers {
			if n != spared || d.chance(0.7) {
				d.then("fail %s web/apache check", n)
			}
		}
		d.wait(time.Minute, 5*time.Minute)
	})
	d.script.Length = d.at
}

// extensionsByWitness isolates an owner just after the witness has extended its lease, and lets one ask for an
// extension while it is behind.
func (d *generator) extensionsByWitness(seed uint64) {
	d.directedCluster(seed, "n1 n2 w1", "failback_delay=2s")
	d.groupOnEach("apache", "nothing")
	d.rounds(24, d.isolationsInTurn)
	d.rounds(8, d.missedDecision)
	d.rounds(16, d.isolationsBeforeVote)
}

// isolationsBeforeVote is isolationsInTurn with a candidate that is too slow to replace the coordinator in between.
func (d *generator) isolationsBeforeVote(n string) {
	d.then("slowdisk %s %s", n, d.deadtime)
	d.isolationsInTurn(n)
}

// missedDecision lets a node miss a decision, and takes the other one away before it has caught up.
func (d *generator) missedDecision(n string) {
	other := otherOwner(n)
	d.then("cut %s", n)
	d.then("order %s restart %s", other, groupOf(other))
	d.wait(d.keepalive/2, d.keepalive)
	d.then("crash %s", other)
	d.then("slowdisk %s %s", n, 2*d.deadtime+d.upTo(2*d.deadtime))
	d.then("heal")
	d.rest()
}

// voterChangeInIsolation lets a replaced machine get its vote while the coordinator waits for an isolated owner's lease.
func (d *generator) voterChangeInIsolation(seed uint64) {
	d.directedCluster(seed, "n1 n2 n3 n4 n5", "failback_delay=2s")
	d.groupOnEach("", "quorum")
	d.rounds(6, func(n string) {
		replaced := pick(d, "n3", "n4", "n5")
		d.then("crash %s", replaced)
		d.then("replace %s", replaced)
		d.wait(2*d.deadtime, 3*d.deadtime)
		d.then("cut %s", n)
		d.wait(3*d.deadtime/2, 5*d.deadtime/2)
		d.then("boot %s", replaced)
		d.rest()
	})
	d.rounds(4, d.maintenanceOutlastsLease)
	d.rounds(4, d.stopOvertakesGrant)
}

// stopOvertakesGrant stops a group again while its owner's slow disk still holds up the start.
func (d *generator) stopOvertakesGrant(n string) {
	group := groupOf(n)
	d.then("order n3 stop %s", group)
	d.wait(d.deadtime, 2*d.deadtime)
	d.then("slowdisk %s %s", n, d.deadtime)
	d.then("order n3 start %s", group)
	d.wait(d.deadtime, 2*d.deadtime)
	d.then("order n3 stop %s", group)
	d.rest()
	d.then("order n3 start %s", group)
}

// maintenanceOutlastsLease ends the maintenance of a node that still receives the log, but whose answers have been
// lost for longer than its lease.
func (d *generator) maintenanceOutlastsLease(n string) {
	d.then("order n3 maintenance %s", n)
	d.wait(d.deadtime, 2*d.deadtime)
	for _, other := range d.others(n) {
		d.then("cut %s>%s", n, other)
	}
	d.rest()
	d.then("order n3 ready %s", n)
	d.rest()
}

// returnWhileFenced isolates a node in the middle of a start. Its fence device reports a false success, and the node is
// back while slow disks delay that entry.
func (d *generator) returnWhileFenced(seed uint64) {
	d.directedCluster(seed, "n1 n2 n3", "failback_delay=2s")
	d.setUp("fence pdu targets=n1,n2,n3 latency=1s")
	d.groupOnEach("apache proftpd", "fencing")
	d.rounds(12, func(n string) {
		d.then("device pdu lies")
		d.then("order %s stop %s", n, groupOf(n))
		d.rest()
		d.then("order %s start %s", n, groupOf(n))
		d.wait(d.keepalive/10, d.keepalive/2) // the last resource has yet to ask for its permission
		d.then("cut %s", n)
		d.wait(d.deadtime+d.keepalive/2, d.deadtime+d.keepalive)
		for _, other := range d.others(n) {
			d.then("slowdisk %s %s", other, d.deadtime)
		}
		d.wait(3*d.keepalive, 4*d.keepalive) // the device answers within twice its latency
		d.then("heal")
		d.rest()
		d.then("crash %s", n) // it counts as fenced until it has rebooted
	})
}

// partitionsInFenceRace separates two nodes for longer than deadtime, but not until one is fenced.
func (d *generator) partitionsInFenceRace(seed uint64) {
	d.directedCluster(seed, "n1 n2", "two_node=fence fence_delay=20s")
	d.setUp("fence pdu targets=n1,n2")
	d.groupOnEach("exim", "nothing")
	d.rounds(8, func(n string) {
		d.then("cut %s", n)
		d.wait(d.deadtime, d.deadtime+2*d.keepalive)
	})
}

// silenceBeforeAdoption kills the daemon of a node that has found a group, while the adoption waits for another node.
// The others restart, so that the next coordinator has only the log to go by.
func (d *generator) silenceBeforeAdoption(seed uint64) {
	d.directedCluster(seed, "n1 n2 n3", "initdead=10s")
	d.setUp(`group web "n1 10.0.9.1" requires=%s`, pick(d, "nothing", "quorum"))
	finder := pick(d, "n1", "n2")
	d.then("foreign %s web", finder)
	d.then("fail n3 web/10.0.9.1 short") // its probe has no result
	d.rest()
	d.then("kill %s", finder)
	d.wait(d.deadtime, 3*d.deadtime)
	d.then("kill %s", otherOwner(finder))
	d.then("restart %s", otherOwner(finder))
	d.then("kill n3")
	d.then("restart n3")
	d.then("repair n3")
	d.rest()
	d.rest()
}

// silenceDuringAdoption keeps the grant that adopts a group from the node that runs it, and then kills its daemon.
func (d *generator) silenceDuringAdoption(seed uint64) {
	d.directedCluster(seed, "n1 n2 n3", "")
	d.setUp(`group mail "n3 10.0.8.1" requires=quorum`)
	d.then("slowdisk n3 %s", d.keepalive/2) // the grant takes that long to commit
	for i := range 8 {
		d.set++
		d.rest()
		name := fmt.Sprintf("web%d", i+1)
		address := fmt.Sprintf("10.0.9.%d", i+1)
		finder := pick(d, "n1", "n2")
		other := otherOwner(finder)
		d.then(`group %s "%s %s" requires=quorum`, name, other, address)
		d.then("foreign %s %s", finder, name)
		d.then("fail n3 %s/%s short", name, address) // its probe has no result
		d.then("apply %s", other)
		d.wait(2*d.deadtime, 3*d.deadtime)
		d.then("repair n3")
		d.wait(0, d.keepalive)
		d.then("cut %s>%s n3>%s", other, finder, finder)
		d.wait(d.keepalive, d.deadtime)
		d.then("kill %s", finder)
		d.rest()
		d.then("heal")
		d.then("restart %s", finder)
	}
}

// ownerWithTwin sets up a cluster in which nothing but an operator can fence, and copies the machine of the owner.
func (d *generator) ownerWithTwin(seed uint64, kind string) (owner string) {
	d.directedCluster(seed, "n1 n2 w1", "")
	owner = pick(d, d.workers...)
	d.setUp("fence hand targets=n1,n2 agent=manual")
	d.setUp(`group db "%s Filesystem" requires=fencing`, owner)
	d.rest()
	d.then("clone %s %s", owner, kind)
	return owner
}

// bootTwin boots the copy of a node, which takes over its address.
func (d *generator) bootTwin(n string) {
	d.then("boot %s-twin", n)
	d.then("arp %s-twin", n)
}

// removeTwin ends a sequence with a copy: settle knows only the original machines.
func (d *generator) removeTwin(n string) {
	d.rest()
	d.rest()
	d.then("crash %s-twin", n)
}

// twinOfOwner boots an exact copy beside a healthy owner.
func (d *generator) twinOfOwner(seed uint64) {
	owner := d.ownerWithTwin(seed, "exact")
	d.wait(0, d.deadtime)
	d.bootTwin(owner)
	d.removeTwin(owner)
}

// twinOfSilentOwner boots a copy on other hardware, while the group still runs on the original.
func (d *generator) twinOfSilentOwner(seed uint64) (owner string) {
	owner = d.ownerWithTwin(seed, "")
	d.then("kill %s", owner)
	d.rest()
	d.bootTwin(owner)
	return owner
}

// twinLeaves shuts the copy of a silent owner down before it has joined.
func (d *generator) twinLeaves(seed uint64) {
	owner := d.twinOfSilentOwner(seed)
	d.then("leave %s-twin", owner)
	d.removeTwin(owner)
}

// twinReboots reboots the copy of a silent owner while it is to be fenced.
func (d *generator) twinReboots(seed uint64) {
	owner := d.twinOfSilentOwner(seed)
	d.rest()
	d.then("crash %s-twin", owner)
	d.then("order %s fence %s", otherOwner(owner), owner)
	d.rest()
	d.bootTwin(owner)
	d.removeTwin(owner)
}

// twinOfStandby gives a copy of one of two nodes that fence each other the address for a moment.
func (d *generator) twinOfStandby(seed uint64) {
	d.directedCluster(seed, "n1 n2", "two_node=fence")
	standby := pick(d, d.workers...)
	d.setUp("fence pdu targets=n1,n2")
	d.setUp(`group db "%s Filesystem" requires=fencing`, otherOwner(standby))
	d.rest()
	d.then("clone %s exact", standby)
	d.bootTwin(standby)
	d.wait(d.keepalive/2, d.keepalive)
	d.then("arp %s", standby)
	d.rest()
	d.removeTwin(standby)
}

// twinOfLastVoter boots a copy that was made while its original was the only voter.
func (d *generator) twinOfLastVoter(seed uint64) {
	d.directedCluster(seed, "n1 n2", "two_node=fence")
	last := pick(d, d.workers...)
	d.setUp("fence pdu targets=n1,n2")
	d.setUp(`group db "%s nginx" requires=fencing`, last)
	d.rest()
	d.then("leave %s", otherOwner(last))
	d.rest()
	d.then("clone %s exact", last)
	d.then("restart %s", otherOwner(last))
	d.rest()
	d.bootTwin(last)
	d.removeTwin(last)
}
