package simulation

import (
	"fmt"
	"slices"
	"time"

	"haven/cluster/protocol"
	"haven/config"
)

// I52: when the faults have ended, no edit is left pending, and no group is left unmanaged.

// awaitManaged checks I52 when all faults and all maintenance have ended.
func (w *World) awaitManaged() {
	for end := w.now + w.settleTimeout(); w.violation == nil && w.findUnmanaged() != ""; w.Run(time.Second) {
		if w.now >= end {
			w.violate("I52", "%s", w.findUnmanaged())
		}
	}
}

// findUnmanaged describes something that Haven has left undone or does not look after, or returns "".
func (w *World) findUnmanaged() string {
	for _, n := range w.nodes {
		if !n.responsive() || !n.inNewestFile() {
			continue
		}
		if n.daemon.status().Pending != "" {
			return n.name + " still shows a pending configuration"
		}
		if n.showsMaintenance() {
			return n.name + " still shows maintenance"
		}
		for _, r := range n.resources {
			if !r.isLookedAfter() {
				return fmt.Sprintf("%s runs on %s, and is not managed there", r.key, n.name)
			}
		}
	}
	return ""
}

// isLookedAfter reports whether a resource that its owner runs would be noticed if it died, and would go away with a dead
// daemon if it is an address.
func (r *resource) isLookedAfter() bool {
	gs := r.n.groupStatus(r.group)
	if r.state != stateRunning || gs == nil || gs.Owner != r.n.nodeName() {
		return true // I7 judges that
	}
	if r.def.Address {
		return r.lifetime != protocol.LifetimeForever || gs.Permanent
	}
	def, _ := r.n.activeConfig().Group(r.group)
	i := slices.IndexFunc(def.Resources, func(res config.Resource) bool { return sameResource(res, r.def) })
	if i < 0 {
		return false
	}
	return r.faults().noStatus || r.n.w.now-r.operatedAt <= def.Resources[i].MonitorInterval+def.Resources[i].MonitorTimeout
}
