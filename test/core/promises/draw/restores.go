package draw

import (
	"slices"
	"strings"
	"time"
)

// restores draws a backup, faults and requests that make it outdated, its restore, and faults that test the restored node.
func (d *generator) restores() {
	d.drawCluster(pick(d, "", "", " auto_failback"))
	for range 1 + d.random.IntN(2) {
		n := pick(d, slices.Concat(d.workers, d.nodes())...)
		restore := pick(d, d.restoreState, d.restoreMachine, d.restoreMachine, d.restoreDuringFaults, d.revertMemory)
		restore(n)
		d.someFaults(2)
		d.flush()
	}
	d.finish()
}

// someFaults draws up to so many faults, requests and edits.
func (d *generator) someFaults(most int) {
	for range d.random.IntN(most + 1) {
		pick(d, d.anyFault, d.anyFault, d.anyFault, d.request, d.edit)()
		d.pause()
	}
}

// backUp draws a backup of a machine, at rest or in the middle of faults, and what happens before its restore.
func (d *generator) backUp(n string) {
	d.someFaults(2)
	d.then("backup %s", n)
	d.request()
	d.pause()
	d.someFaults(3)
}

func (d *generator) restoreState(n string) {
	d.backUp(n)
	d.flush()
	d.then("putback %s state %s", n, d.duration())
}

// restoreMachine restores all disks of a machine. The administrator may then empty the cluster state. With three members,
// the restore may also follow a blackout, after which the restored machine boots first.
func (d *generator) restoreMachine(n string) {
	d.backUp(n)
	d.flush()
	ways := []string{"machine", "machine", "emptied"}
	// Such a replica forgets in a blackout what it has not applied, so it needs --force if its primary's data is gone.
	hasVolatileReplica := slices.ContainsFunc(d.groups, func(g group) bool { return strings.Contains(g.options, "volatile") })
	if len(d.nodes()) > 2 && !hasVolatileReplica {
		ways = append(ways, "blackout", "blackout")
	}
	d.then("putback %s %s %s", n, pick(d, ways...), d.duration())
}

// restoreDuringFaults does not wait for a healthy cluster. It is enough that the other members know what the node loses.
func (d *generator) restoreDuringFaults(n string) {
	if len(d.nodes()) == 2 {
		d.restoreState(n) // one of two nodes that boots in a partition can act alone
		return
	}
	d.backUp(n)
	d.then("crash %s; restore %[1]s known", n)
	d.after(d.duration(), "boot %s", n)
}

func (d *generator) revertMemory(n string) {
	d.then("snapshot %s", n)
	for range 1 + d.random.IntN(3) {
		d.request() // a snapshot serves only until the next boot, so there are no faults
		d.pause()
	}
	d.flush()
	d.then("putback %s memory", n)
}

// clones draws a copy of a machine that boots in the cluster's network, beside its original or in place of it.
func (d *generator) clones() {
	d.unreplicated = true // the simulator has no third copy of a volume, and no two servers of one name
	d.drawCluster(pick(d, "", "", " auto_failback"))
	n := pick(d, slices.Concat(d.workers, d.nodes())...)
	d.someFaults(2)
	isExact := d.oneIn(2)
	if isExact {
		d.then("clone %s exact", n)
	} else {
		d.then("clone %s", n)
	}
	d.someFaults(2)
	d.flush()
	d.then("calm")
	// Nothing tells an exact clone from a reboot, for a member that does not hear the original. So such a clone is either
	// a false report, or meets no fault. In a pair it causes one: the original fences its peer, which then boots.
	meetsFaults := !isExact || len(d.nodes()) == 2 || d.oneIn(2)
	if isExact && meetsFaults {
		d.then("misreported %s %[1]s-twin", n)
	}
	if meetsFaults && d.oneIn(2) {
		d.then("%s %s", pick(d, "kill", "pause", "leave", "crash"), n)
		d.now += pick(d, d.upTo(time.Second), d.duration())
	}
	d.then("bootclone %s", n)
	for range 1 + d.random.IntN(4) {
		d.pause()
		if meetsFaults && d.oneIn(2) {
			d.faultBesideClone(n)
		} else {
			d.besideClone(n)
		}
	}
	d.after(d.duration(), "crash %s-twin", n)
	d.flush()
	d.finish()
}

// besideClone lets the other of the two machines get the packets, or draws a request.
func (d *generator) besideClone(n string) {
	if d.oneIn(2) {
		d.then("arp %s", pick(d, n, n+"-twin"))
		return
	}
	d.order("%s %s", pick(d, "move", "restart"), pick(d, d.groups...).name)
}

// faultBesideClone draws a fault, or the return of the original, while its clone may be running.
func (d *generator) faultBesideClone(n string) {
	twin := n + "-twin"
	switch d.random.IntN(4) {
	case 0:
		d.then("%s %s", pick(d, "restart", "resume", "boot"), n)
	case 1:
		fault := pick(d, d.daemonCrash, d.cleanStop, d.daemonPause)
		victim := pick(d, n, twin)
		if victim == twin && d.requires == "fencing" {
			d.then("misreported %s", twin) // the devices switch the original off, and report success
		}
		fault(victim)
	case 2:
		d.then("crash %s", twin)
		d.after(d.duration(), "bootclone %s", n)
	default:
		d.machineFault(pick(d, d.nodes()...))
	}
}
