package draw

import (
	"strings"
	"time"
)

// singleResources draws stops, starts and restarts of single resources, close to faults, other requests and edits. In
// some seeds the administrator never undoes a stop. A pair may lose a request when a partition heals, so it has no such
// seeds.
func (d *generator) singleResources() {
	d.drawCluster(pick(d, "", "", " auto_failback"))
	keepsStops := len(d.nodes()) > 2 && d.oneIn(2)
	if keepsStops {
		d.then("keepstops")
	}
	if d.oneIn(2) {
		d.addResource(0)
		d.edit()
		d.now += 5 * time.Second
	}
	for range 1 + d.random.IntN(4) {
		d.resourceRequest(keepsStops)
		d.pause()
		for range d.random.IntN(3) {
			pick(d, d.anyFault, d.anyFault, d.request, d.edit)()
			d.pause()
		}
	}
	d.now += d.upTo(15 * time.Second)
	d.finish()
}

// resourceRequest draws the stop or the restart of a resource. Unless the stops are to be kept, a start mostly follows.
func (d *generator) resourceRequest(keepsStops bool) {
	g := pick(d, d.groups...)
	later := g.resources[min(1, len(g.resources)-1):]
	name, _, _ := strings.Cut(pick(d, later...), "::")
	if d.oneIn(4) {
		d.order("restart-resource %s %s", g.name, name)
		return
	}
	d.order("stop-resource %s %s", g.name, name)
	if !keepsStops && !d.oneIn(4) {
		d.after(pick(d, d.upTo(100*time.Millisecond), d.duration()), "order %s start-resource %s %s", pick(d, d.workers...), g.name, name)
	}
}
