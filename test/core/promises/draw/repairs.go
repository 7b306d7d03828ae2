package draw

import (
	"slices"
	"strings"
	"time"
)

// lastingStandbyFault draws a fault of the standby that lasts while a service crashes on the owner. Haven can find out
// what the standby runs, or can end it, so even a group without data has to be restarted before the fault ends.
func (d *generator) lastingStandbyFault() {
	d.sparesOwner = true
	d.drawCluster("")
	victim := pick(d, d.workers[1:]...)
	d.then("victim %s", victim)
	g := pick(d, d.groups...)
	hasSharedDisk := strings.HasPrefix(g.resources[0], "Filesystem::")
	switch {
	case hasSharedDisk && !d.oneIn(3):
		d.then("fail %s %s/Filesystem %s", victim, g.name, pick(d, "stop", "hang-stop", "hang-stop unkillable"))
		d.then("hand force %s %s", g.name, victim)
	case d.requires == "fencing" && !d.oneIn(3):
		d.switchOffForRepair(victim)
	default:
		d.then("fail %s %s %s", victim, d.anyResource(), pick(d, "hang-monitor", "unable"))
	}
	d.now += d.upTo(20 * time.Second)
	if g.service() != "" {
		d.then("crashservice %s %s", g.name, g.service())
	}
	d.flush()
	d.finish()
}

// switchOffForRepair draws a node that is put into maintenance and switched off, mostly after a clean shutdown.
func (d *generator) switchOffForRepair(n string) {
	d.then("order n1 maintenance %s", n)
	d.now += 2 * time.Second
	isPair := slices.Equal(d.nodes(), two) // the survivor of a pair has no quorum without that shutdown
	if isPair || !d.oneIn(3) {
		d.then("leave %s", n)
		d.now += 5 * time.Second
	}
	d.then("crash %s", n)
}
