package simulation

import (
	"fmt"
	"strings"
	"time"
)

// HasVolume reports whether the seed's cluster has replicated storage. Every fourth one has.
func HasVolume(seed uint64) bool { return seed%4 == 2 }

// drawWithVolume draws a cluster whose first group is on a volume of n1 and n2. It leaves out the stages that have
// nothing to do with storage, so that the group runs and is written most of the time.
func (d *generator) drawWithVolume(seed uint64) {
	d.volumeCluster(seed)
	d.bootAll()
	if d.takeover {
		d.splitBrain()
	}
	d.volumeFaults()
	d.at -= d.upTo(d.at / 2) // the common faults overlap the last bursts
	d.faults()
	d.disks(seed)
	d.backups(seed)
	d.majorityLoss(seed)
	d.replacement(seed)
}

// volumeCluster draws one of the set-ups that protect storage, or one that accepts a split brain.
func (d *generator) volumeCluster(seed uint64) {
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
	case x < 0.9:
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

	volume := fmt.Sprintf("volume data n1 n2 timeout=%s resync=%s", pick(d, "500ms", "2s", "6s"), pick(d, "300ms", "3s", "20s"))
	volume += pick(d, " handlers", " handlers", " handlers", "") + pick(d, "", "", " dedicated")
	group := fmt.Sprintf(`group files "%s drbddisk::data Filesystem::/dev/drbd1::/data 10.0.9.1" start=30s stop=10s`,
		pick(d, d.workers...))
	group += " requires=" + requires + d.groupOptions()
	d.names = []string{"files"}
	d.keys = []string{"files/drbddisk", "files/Filesystem", "files/10.0.9.1"}
	d.lines = []string{group}
	d.script.Setup = append(d.script.Setup, volume, group)
}

// splitBrain partitions the two nodes until both have written, so that Haven has to choose a copy (I17).
func (d *generator) splitBrain() {
	d.set++
	d.at += 2 * time.Minute
	d.add(d.at, "cut n1")
	d.at += 3*d.deadtime + d.upTo(time.Minute)
	d.add(d.at, "heal n1")
	d.at += time.Minute
}

// volumeFaults draws bursts of faults. It takes two to lose data: one leaves a copy behind, and the next one leaves
// only that copy.
func (d *generator) volumeFaults() {
	for range 6 + d.random.IntN(6) {
		d.at += 10*time.Second + d.upTo(time.Minute)
		for range 1 + d.random.IntN(3) {
			d.set++
			fault := pick(d, d.powerCut, d.blackout, d.cut, d.daemonCrash, d.pauseMachine, d.cutReplication,
				d.diskError, d.slowStatus, d.moveFirstGroup, d.moveFirstGroup, d.editVolumeGroup,
				d.leaveOldCopy, d.leaveOldCopy)
			fault(pick(d, d.workers...))
			d.at += d.upTo(pick(d, 300*time.Millisecond, 3*time.Second, 20*time.Second))
		}
		if d.chance(0.6) {
			d.at = d.lastAction()
			d.add(d.at, "operator poweron")
			d.at += 30 * time.Second
			d.add(d.at, "operator repair")
			d.add(d.at, "order %s cleanup files", pick(d, d.workers...))
		}
	}
	d.script.Length = d.lastAction()
}

// outageDuration draws a time that is often longer than a failover by watchdog takes.
func (d *generator) outageDuration() time.Duration {
	return d.faultDuration() + pick(d, 0, 20*time.Second, 90*time.Second)
}

func (d *generator) pauseMachine(n string) { d.add(d.at, "migrate %s %s", n, d.outageDuration()) }

func (d *generator) cutReplication(n string) {
	d.add(d.at, "drbd %s data cut", n)
	d.add(d.at+d.outageDuration(), "drbd %s data heal", n)
}

func (d *generator) diskError(n string) {
	d.add(d.at, "drbd %s data %s", n, pick(d, "disk-error", "disk-error", "disk-error", "new-disk"))
	d.add(d.at+d.outageDuration(), "drbd %s data resync", n)
}

func (d *generator) slowStatus(n string) {
	d.add(d.at, "drbd %s data slow-status=%s", n, pick(d, "1s", "4s"))
	d.add(d.at+d.outageDuration(), "drbd %s data slow-status=0s", n)
}

// leaveOldCopy lets a node's copy fall behind, and then boots that node while the other one is off.
func (d *generator) leaveOldCopy(n string) {
	other := "n1"
	if n == other {
		other = "n2"
	}
	d.add(d.at, pick(d, "crash %s", "crash %s", "drbd %s data cut", "drbd %s data disk-error"), n)
	d.at += d.outageDuration()
	d.add(d.at, "crash %s", other)
	d.add(d.at, "crash %s", n)
	d.add(d.at, "drbd %s data heal", n)
	d.add(d.at+time.Second, "boot %s", n)
	d.at += 4 * d.deadtime
	if d.chance(0.5) {
		d.add(d.at, "operator confirm %s %s", other, n)
	}
	if d.chance(0.2) {
		pick(d, d.editVolumeGroup, d.forceMove)(n)
	}
	d.add(d.at+d.outageDuration(), "boot %s", other)
}

// forceMove gives up the other copy, which is overwritten later. The first request is often refused, because the other
// node is not yet known to be off.
func (d *generator) forceMove(n string) {
	d.add(d.at, "order %s move files %[1]s force", n)
	d.add(d.at+15*time.Second, "order %s move files %[1]s force", n)
}

// editVolumeGroup changes the line of the volume's group, before or after the volume, or renames the group.
func (d *generator) editVolumeGroup(n string) {
	edit := pick(d,
		[2]string{" 10.0.9.1", " nfs-server 10.0.9.1"},
		[2]string{" drbddisk", " 10.0.9.2 drbddisk"},
		[2]string{" stop=", " monitor=7s stop="},
		[2]string{"group files", "group renamed"},
	)
	line := strings.Replace(d.lines[0], edit[0], edit[1], 1)
	if strings.HasPrefix(line, "group files") {
		d.add(d.at, "ungroup renamed")
	} else {
		d.add(d.at, "ungroup files")
	}
	d.add(d.at, "%s", line)
	d.add(d.at, "file")
	d.add(d.at, "apply %s", n)
}
