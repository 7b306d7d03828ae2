package local

import (
	"slices"

	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
)

// strayStorage is what this node remembers of storage that was active here although the node did not own it. The stop
// may be over before any coordinator hears of the storage, so the node reports the find until the log has it.
type strayStorage struct {
	active bool  // the storage was such a stray at the last advance
	found  int64 // when it became one, in Unix milliseconds; 0: there is nothing to report
}

// updateStrayStorage notes the group's storage that has become a stray, and forgets the finds that need no report.
func (ln *Node) updateStrayStorage(lg *localGroup) {
	g := ln.loggedGroup(lg)
	if g == nil {
		return
	}
	for _, lr := range lg.resources {
		active := ln.isStrayStorage(g, lg, lr)
		runsAsOwned := lr.phase == resourceRunning && g.Owner == ln.Self && ln.hasJoined()
		switch {
		case active && !lr.stray.active:
			lr.stray.found = ln.Now.Wall
			ln.InvalidateGroup(lg.name)
		case runsAsOwned, g.KnowsStrayStorage(lr.def.Name, ln.Self, lr.stray.found):
			lr.stray.found = 0
		}
		lr.stray.active = active
	}
}

// isStrayStorage reports whether a resource is a mount or shared storage that is active on this node, and may be active
// on another one too. Replicated storage is none: each node has a copy of its own, and the copies report a split brain.
func (ln *Node) isStrayStorage(g *state.Group, lg *localGroup, lr *localResource) bool {
	isStorage := lr.def.Provides == config.ProvidesMount || lr.def.Exclusive && !lr.def.Replicated
	if !isStorage || lr.phase != resourceRunning || !ln.consensus.Log.State.IsGated(g) {
		return false
	}
	if ln.startRecorded(lg, lr) {
		// The group has failed over without a stop on this node, as in a split brain.
		isOutOfReach := func(r config.Resource) bool { return r.Replicated || r.SelfFencing }
		return ln.ownedElsewhere(lg) && lr.def.Exclusive && !slices.ContainsFunc(lg.def.Resources, isOutOfReach)
	}
	if ln.hasJoined() {
		return ln.ownedElsewhere(lg)
	}
	// After a boot, the stored log may not have the present owner. A group that has never had one may yet be adopted.
	return g.Owner != "" || g.Last != ""
}

// strayStorage returns GroupReport.StrayStorage.
func (lg *localGroup) strayStorage() (all []protocol.StrayStorage) {
	for _, lr := range lg.resources {
		if lr.stray.found != 0 {
			all = append(all, protocol.StrayStorage{Resource: lr.def.Name, Found: lr.stray.found})
		}
	}
	return all
}
