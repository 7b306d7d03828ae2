package simulation

import (
	"strings"
	"time"
)

// IsHangSeed reports whether a seed draws data disks that hang. Every 32nd one does.
func IsHangSeed(seed uint64) bool { return seed%hangSeedInterval == 5 }

const hangSeedInterval = 32

// drawHangs draws rounds of one hang each, on a cluster at rest. Some commands take time of their own, so all have the
// same time, and run in order.
func (d *generator) drawHangs(seed uint64) {
	d.hangCluster(seed)
	for range 5 {
		d.set++
		d.then("settle")
		for _, name := range d.names {
			d.then("order n1 start %s", name) // the last round may have left it stopped
		}
		d.runFor(2*lookback, 2*lookback+10*time.Second) // until no earlier failure excuses a stop
		round := pick(d, d.lastingHang, d.lastingHang, d.commonHang, d.commonHang, d.passingHang, d.disturbedHang)
		round(pick(d, d.workers...))
	}
}

// hangCluster draws what protects the data. A cluster without replicated data gets a shared disk.
func (d *generator) hangCluster(seed uint64) {
	nodes := pick(d, "n1 n2 w1", "n1 n2 w1", "n1 n2 n3", "n1 n2")
	requires := "fencing"
	switch {
	case nodes == "n1 n2":
		d.directedCluster(seed, nodes, "two_node=fence")
		d.setUp("fence pdu targets=n1,n2")
	case d.chance(0.5):
		d.directedCluster(seed, nodes, "watchdog=required,5s")
		requires = "quorum"
	default:
		d.directedCluster(seed, nodes, "watchdog=required,5s")
		d.setUp("fence power targets=%s %s", strings.Join(d.workers, ","), pick(d, "latency=1s", "agent=watchdog"))
	}

	options := func() string {
		return d.failback() + pick(d, "", " check=tcp monitor=2s", " check=tcp monitor=2s on_failure=move", " stop=60s")
	}
	d.dataGroups(options)
	if len(d.data) == 0 {
		d.names = []string{"data"}
		d.setUp(`group data "n1 %sFilesystem::/dev/sdb::/srv smbd 10.0.9.1" requires=%s%s`, pick(d, "", "reservation "), requires, options())
	}
	d.setUp(`group web "%s 10.0.9.2 httpd"`, pick(d, d.workers...))
}

// runFor lets a time in [least, most) pass.
func (d *generator) runFor(least, most time.Duration) {
	d.then("run %s", (least + d.upTo(most-least)).Round(time.Millisecond))
}

// lastingHang lets the disks of the owner or of a standby hang.
func (d *generator) lastingHang(n string) {
	d.then("hangdisk %s%s", n, pick(d, "", " lasting", " state"))
	d.then("awaitdisk %s", pick(d, d.names...))
	d.runFor(40*time.Second, time.Minute)
}

// commonHang lets the disks of all nodes hang. That begins and ends on each node at its own time.
func (d *generator) commonHang(string) {
	option := pick(d, "", "", " state")
	for _, i := range d.random.Perm(len(d.workers)) {
		d.then("hangdisk %s%s", d.workers[i], option)
		d.runFor(0, 5*time.Second)
	}
	if d.chance(0.3) {
		d.disturb(pick(d, d.workers...))
	}
	d.runFor(20*time.Second, 2*time.Minute)
	for _, i := range d.random.Perm(len(d.workers)) {
		d.then("freedisk %s", d.workers[i])
		d.runFor(0, 8*time.Second)
	}
}

// passingHang ends before storage_timeout, or around the decision.
func (d *generator) passingHang(n string) {
	d.then("hangdisk %s", n)
	d.runFor(pick(d, time.Second, 28*time.Second), 36*time.Second)
	d.then("freedisk %s", n)
	d.then("run 30s")
}

// disturbedHang adds a request or another fault to the hang of one node.
func (d *generator) disturbedHang(n string) {
	d.then("hangdisk %s", n)
	d.runFor(0, 40*time.Second)
	d.disturb(pick(d, d.workers...))
	d.runFor(30*time.Second, 2*time.Minute)
}

// disturb draws what an impatient operator might do to a node.
func (d *generator) disturb(n string) {
	commands := pick(d,
		"order NODE restart GROUP",
		"order NODE move GROUP NODE; run 25s; order NODE clear GROUP",
		"order NODE stop GROUP; run 25s; order NODE start GROUP",
		"order NODE maintenance GROUP; run 25s; order NODE ready GROUP",
		"order NODE cleanup GROUP",
		"order NODE move GROUP NODE force",
		"kill NODE; restart NODE",
		"leave NODE",
		"crash NODE",
	)
	names := strings.NewReplacer("NODE", n, "GROUP", pick(d, d.names...))
	for command := range strings.SplitSeq(commands, "; ") {
		d.then("%s", names.Replace(command))
	}
}
