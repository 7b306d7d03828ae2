package draw

import (
	"slices"
	"time"
)

// restoresReplicas says whether a machine with a replica of DRBD or of a database is restored as a whole too. Haven does
// not protect the newer data from such a replica yet, so these seeds would break promise 2.
const restoresReplicas = false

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

// restoreMachine restores all disks of a machine. The administrator may then empty the cluster state, as the manual says.
func (d *generator) restoreMachine(n string) {
	if d.hasReplica(n) && !restoresReplicas {
		d.restoreState(n)
		return
	}
	d.backUp(n)
	d.flush()
	d.then("putback %s %s %s", n, pick(d, "machine", "machine", "emptied"), d.duration())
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

// hasReplica reports whether a machine has a replica of a DRBD volume or of a database.
func (d *generator) hasReplica(n string) bool {
	return slices.ContainsFunc(d.groups, func(g group) bool {
		return g.database && slices.Contains(d.workers, n) || g.volume != "" && slices.Contains(two, n)
	})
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
	if d.oneIn(2) {
		fault := pick(d, "kill", "pause", "leave", "crash")
		if isExact && fault != "crash" {
			fault = "misreported " + n + "; " + fault // nothing tells this clone from a reboot of the silent original
		}
		d.then("%s %s", fault, n)
		d.now += pick(d, d.upTo(time.Second), d.duration())
	}
	d.then("bootclone %s", n)
	for range 1 + d.random.IntN(4) {
		d.pause()
		d.besideClone(n)
	}
	d.after(d.duration(), "crash %s-twin", n)
	d.flush()
	d.finish()
}

// besideClone draws what happens while a node and its clone may both be running.
func (d *generator) besideClone(n string) {
	twin := n + "-twin"
	switch d.random.IntN(8) {
	case 0, 1:
		d.then("arp %s", pick(d, n, twin))
	case 2:
		d.then("%s %s", pick(d, "restart", "resume", "boot"), n)
	case 3:
		pick(d, d.daemonCrash, d.cleanStop, d.daemonPause)(pick(d, n, twin))
	case 4:
		d.then("crash %s", twin)
		d.after(d.duration(), "bootclone %s", n)
	case 5:
		d.machineFault(pick(d, d.nodes()...))
	default:
		d.then("order %s %s", pick(d, d.workers...), pick(d, "move ", "restart ")+pick(d, d.groups...).name)
	}
}
