package local

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// selfFencing is what the owner has found out about a group whose storage may fence itself. The monitor of the first
// such resource inspects the whole group.
type selfFencing struct {
	monitor   *localResource // the resource whose monitor inspects the group, or nil if no inspection is needed
	revision  state.Revision
	finding   protocol.SelfFencing
	monitorID uint64 // the operation whose result is the next finding
}

// updateSelfFencing discards a finding that no longer describes the running resources, and schedules a new inspection.
func (ln *Node) updateSelfFencing(lg *localGroup) {
	f := &lg.selfFencing
	g := ln.loggedGroup(lg)
	var next selfFencing
	i := slices.IndexFunc(lg.resources, func(lr *localResource) bool { return lr.def.SelfFencing })
	if i >= 0 && g != nil && g.Spec.Requires == config.RequiresQuorum && lg.runsAsGranted(g, ln.Self) {
		next = selfFencing{monitor: lg.resources[i], revision: ln.consensus.Log.State.RevisionOf(g)}
	}
	if next.monitor == f.monitor && next.revision == f.revision {
		return
	}
	*f = next
	if f.monitor != nil {
		f.monitor.suspect = true
	}
}

// runsAsGranted reports whether a node owns the group, and runs all of the resource list that a successor would start.
func (lg *localGroup) runsAsGranted(g *state.Group, node string) bool {
	return g.Owner == node && lg.allIn(api.ResourceRunning) && state.SameResources(lg.def.Resources, g.Spec.Resources)
}

// awaitsPreviousOwner reports whether a resource must not start yet, because the previous owner may still have the
// group's addresses. The addresses wait, and so does a self-fencing shared disk: that disk would reject the previous
// owner's writes, and the clients would get I/O errors. Replicated storage only suspends those writes, and need not
// wait.
func awaitsPreviousOwner(g *state.Group, lr *localResource) bool {
	rejectsWrites := lr.def.SelfFencing && !lr.def.Replicated
	return g.AddressesHeld() && (lr.def.Address || rejectsWrites)
}

// predecessor describes the previous owner that the newest grant has replaced without fencing. That node may hold the
// storage until a watchdog resets the node.
type predecessor struct {
	resetBy clock.Instant // zero if no such node may still run the group, or if that node may still have the addresses
}

// earlyStartInterval is the shortest time from one start to the next while the previous owner may hold the storage. An
// agent waits for that node by itself, so this delays only a start that fails quickly, as on a failed disk.
const earlyStartInterval = 2 * time.Second

// updatePredecessor computes the time by which the watchdog of an unfenced previous owner must have reset that node.
func (ln *Node) updatePredecessor(lg *localGroup) {
	p := &lg.predecessor
	g := ln.loggedGroup(lg)
	switch {
	case g == nil || !g.MayRunOn(g.UnfencedOwner) || g.AddressesHeld():
		p.resetBy = clock.Instant{}
	case p.resetBy.IsZero(): // by now the previous owner has lost its lease, or knows of the grant
		p.resetBy = ln.Now.Add(ln.watchdog.stopTime() + ln.consensus.Log.State.Node(g.UnfencedOwner).Watchdog)
	}
}

// mayHoldStorage reports whether the previous owner may be the reason why the storage refuses to start.
func (p *predecessor) mayHoldStorage(g *state.Group, now clock.Instant) bool {
	return g.AddressesHeld() || now.Boot < p.resetBy.Boot
}
