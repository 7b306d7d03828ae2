package simulation

import (
	"fmt"
	"time"
)

// isBurstSeed reports whether a seed draws bursts of faults that aim at losing data. Every fourth one does.
func isBurstSeed(seed uint64) bool { return seed%4 == 2 }

// drawBursts leaves out the stages that have nothing to do with data, so that the groups run and are written most of
// the time.
func (d *generator) drawBursts(seed uint64) {
	d.burstCluster(seed)
	d.dataGroups(d.groupOptions)
	d.groups(pick(d, 1, 1, 2, 3))
	d.bootAll()
	if d.takeover {
		d.splitBrain()
	}
	d.bursts()
	d.at -= d.upTo(d.at / 2) // the common faults overlap the last bursts
	d.faults()
	d.disks(seed)
	d.backups(seed)
	d.majorityLoss(seed)
	d.replacement(seed)
}

// burstCluster draws one of the set-ups that protect storage, or one that accepts a split brain.
func (d *generator) burstCluster(seed uint64) {
	d.workers = []string{"n1", "n2"}
	d.nodes = []string{"n1", "n2"}
	d.links = 1
	d.keepalive = pick(d, 500*time.Millisecond, 500*time.Millisecond, time.Second)
	d.deadtime = d.keepalive * time.Duration(pick(d, 4, 4, 10))
	line := fmt.Sprintf("cluster seed=%d nodes=n1,n2 keepalive=%s deadtime=%s", seed, d.keepalive, d.deadtime)
	requires := "fencing"
	switch x := d.random.Float64(); {
	case x < 0.45:
		d.nodes = append(d.nodes, "w1")
		d.watchdogRequired = true
		requires = "quorum"
		line += " witness=w1 watchdog=required" + pick(d, "", ",5s", ",10s,5s")
	case x < 0.65:
		d.nodes = append(d.nodes, "w1")
		line += " witness=w1"
	case x < 0.9 || d.mix.databases > 0: // a database needs fencing or a third vote
		line += " two_node=fence boot_alone=" + pick(d, "wait", "fence")
	default:
		d.takeover = true
		requires = "nothing"
		line += " two_node=takeover boot_alone=" + pick(d, "wait", "takeover")
	}
	d.voters = len(d.nodes)
	d.fencing = requires == "fencing"
	d.script.Setup = append(d.script.Setup, line+pick(d, "", " snapshots=5"))
	if d.fencing {
		d.fences()
	}
	if d.watchdogRequired { // softdog
		d.script.Setup = append(d.script.Setup, "watchdog n1 pauses", "watchdog n2 pauses")
	}
}

// splitBrain partitions the two nodes until both have written, so that Haven has to choose a copy.
func (d *generator) splitBrain() {
	d.set++
	d.at += 2 * time.Minute
	d.add(d.at, "cut n1")
	d.at += 3*d.deadtime + d.upTo(time.Minute)
	d.add(d.at, "heal n1")
	d.at += time.Minute
}

// bursts draws bursts of faults. It takes two to lose data: one leaves a copy behind, and the next one leaves
// only that copy.
func (d *generator) bursts() {
	for range 8 - 2*len(d.names) + d.random.IntN(6) { // more groups make a burst more expensive
		d.at += 10*time.Second + d.upTo(time.Minute)
		g := pick(d, d.data...)
		copyFault, move, leaveOldCopy := g.target(d.copyFault), g.target(d.moveData), g.target(d.leaveOldCopy)
		for range 1 + d.random.IntN(3) {
			d.set++
			fault := pick(d, d.powerCut, d.blackout, d.cut, d.daemonCrash, d.pauseMachine, g.target(d.editData),
				copyFault, copyFault, copyFault, move, move, leaveOldCopy, leaveOldCopy)
			fault(pick(d, d.workers...))
			d.at += d.upTo(pick(d, 300*time.Millisecond, 3*time.Second, 20*time.Second))
		}
		if d.chance(0.6) {
			d.at = d.lastAction()
			d.add(d.at, "operator poweron")
			d.at += 30 * time.Second
			d.add(d.at, "operator repair")
			for _, name := range d.names {
				d.add(d.at, "order %s cleanup %s", pick(d, d.workers...), name)
			}
		}
	}
	d.script.Length = d.lastAction()
}

// outageDuration draws a time that is often longer than a failover by watchdog takes.
func (d *generator) outageDuration() time.Duration {
	return d.faultDuration() + pick(d, 0, 20*time.Second, 90*time.Second)
}

func (d *generator) pauseMachine(n string) { d.add(d.at, "migrate %s %s", n, d.outageDuration()) }

// leaveOldCopy lets a node's copy fall behind, and then boots that node while the other one is off.
func (d *generator) leaveOldCopy(g dataGroup, n string) {
	other := otherOwner(n)
	faults := []string{"crash " + n, "crash " + n, g.cutCommand(n)}
	repair := fmt.Sprintf("database %s %s ok", n, g.name)
	if g.volume != "" {
		faults = append(faults, fmt.Sprintf("drbd %s %s disk-error", n, g.volume))
		repair = fmt.Sprintf("drbd %s %s heal", n, g.volume)
	}
	d.add(d.at, "%s", pick(d, faults...))
	d.at += d.outageDuration()
	d.add(d.at, "crash %s", other)
	d.add(d.at, "crash %s", n)
	d.add(d.at, "%s", repair)
	d.add(d.at+time.Second, "boot %s", n)
	d.at += 4 * d.deadtime
	if d.chance(0.5) {
		d.add(d.at, "operator confirm %s %s", other, n)
	}
	switch d.random.IntN(10) {
	case 0:
		d.editData(g, n)
	case 1:
		// The first request is often refused, because the other node is not yet known to be off.
		d.forceMove(g, n)
		d.at += 15 * time.Second
		d.forceMove(g, n)
	}
	d.add(d.at+d.outageDuration(), "boot %s", other)
}
