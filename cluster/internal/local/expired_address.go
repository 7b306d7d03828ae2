package local

import (
	"slices"

	"haven/cluster/api"
)

// The kernel lifetime of an address ends before the node lease does. So after a late echo or a stall of the daemon, the
// kernel may remove an address while the node keeps the group. The expiry is not a failure, and the later resources
// keep running: their sockets work again when the address is back.
//
// Another node may have been granted the group meanwhile. So the address is restored by an ordinary start, which needs
// a valid lease and a fresh permit, and first checks whether another host uses the address.

// addressExpired handles a monitor that has found that the kernel has removed an address.
func (ln *Node) addressExpired(lg *localGroup, lr *localResource, cause string) {
	lr.expired = true
	lr.on(monitorFoundFault) // a stop removes the remains, such as the route to the subnet
	lr.reason = "its kernel lifetime has expired, because " + cause
	ln.noteResource(api.LevelWarn, api.NoticeSoft, lg, lr, ": "+lr.reason)

	for _, later := range lg.resources[slices.Index(lg.resources, lr)+1:] {
		if !later.def.PlainAddress() {
			ln.cancelMonitor(later)
			later.suspect = true // monitored as soon as the address is back
		}
	}
}

// markExpiredBetweenDaemons is called when a group's probes have ended. An address that is missing while a later
// resource runs is assumed to have expired while no daemon was running.
func (ln *Node) markExpiredBetweenDaemons(lg *localGroup) {
	if !ln.inheritedLease() || lg.operated || lg.leaseExpired {
		return
	}
	laterRuns := false
	for _, lr := range slices.Backward(lg.resources) {
		neverSeen := lr.def.Address && lr.phase == resourceStopped && lr.firstRun == firstRunPending && lr.missing == ""
		if neverSeen && laterRuns && ln.startRecorded(lg, lr) {
			lr.expired = true
			ln.noteResource(api.LevelWarn, api.NoticeSoft, lg, lr, ": it expired or was removed while havend was not running")
		}
		laterRuns = laterRuns || lr.phase == resourceRunning
	}
}

// clearExpired clears the expired mark of the addresses that run again or have lost their interface. If keeps is false,
// this node has to give the group up, and all marks are cleared.
func (lg *localGroup) clearExpired(keeps bool) {
	for _, lr := range lg.resources {
		if !keeps || lr.phase == resourceRunning || lr.missing != "" {
			lr.expired = false
		}
	}
}

// followsExpiredAddress reports whether an earlier address is yet to be restored. A monitor or check of the resource
// could then fail although the resource is healthy.
func (lg *localGroup) followsExpiredAddress(lr *localResource) bool {
	if lr.def.PlainAddress() {
		return false
	}
	earlier := lg.resources[:slices.Index(lg.resources, lr)]
	return slices.ContainsFunc(earlier, func(other *localResource) bool { return other.expired })
}
