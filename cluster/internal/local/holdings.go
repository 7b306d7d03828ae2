package local

import (
	"maps"
	"reflect"
	"slices"

	"haven/cluster/internal/state"
	"haven/cluster/protocol"
)

// A node holds a group while the group may be running on the node. This record, called a holding, survives restarts of
// the daemon but not a reboot. The log cannot replace the record, because the log may be outdated, or may have been
// discarded after a partition.

// inheritHoldings adds the groups that the previous daemon has held. If that daemon has left no record of a group, a
// grant in s counts as a holding.
func (ln *Node) inheritHoldings(s *state.State) {
	held := map[string]protocol.Holding{}
	for name, g := range s.Groups {
		if g.Owner == ln.Self && s.Node(ln.Self).Boot == ln.Options.Boot {
			held[name] = protocol.Holding{Definition: new(g.Definition(ln.Self))}
		}
	}
	for _, kept := range ln.Options.Holdings {
		delete(held, kept.Group)
		if kept.Definition != nil {
			held[kept.Group] = kept
		}
	}
	for _, name := range slices.Sorted(maps.Keys(held)) {
		lg := ln.addGroup(*held[name].Definition)
		lg.on(groupInherited)
		if held[name].NeverRan {
			lg.ownerHistory = neverRanAsOwner
		} else {
			lg.onDisplacement(displacementOwned, ln.Now) // the stored log may name the next owner already
		}
	}
}

// ownerHistory says which daemon of this boot was the last to run a group as its owner.
type ownerHistory int

const (
	neverRanAsOwner         ownerHistory = iota // no daemon has run the group
	earlierDaemonMayHaveRun                     // this daemon has not run the group, but an earlier daemon had a lease
	thisDaemonRanAsOwner                        // this daemon has run the group
)

// ranAsOwner reports whether this daemon has run the group as its owner.
func (lg *localGroup) ranAsOwner() bool { return lg.ownerHistory == thisDaemonRanAsOwner }

// neverRan reports whether no daemon of this boot has run the group as the owner. A failure of such a group does not
// get this node fenced.
func (lg *localGroup) neverRan() bool { return lg.ownerHistory == neverRanAsOwner }

// hasOnlyLeftovers reports whether a group that has never run here has a resource that is active without its predecessors,
// or that cannot be stopped. Owning such a group is not running it, so a failed stop must not get this node fenced.
func (lg *localGroup) hasOnlyLeftovers() bool {
	first := slices.IndexFunc(lg.resources, (*localResource).needsStart)
	if !lg.neverRan() || first < 0 {
		return false
	}
	return slices.ContainsFunc(lg.resources[first:], func(lr *localResource) bool { return lr.phase != resourceStopped })
}

// recordHolding updates the group's phase from the states of its resources. The driver then records whether the group
// may run on this node, and under which definition.
func (ln *Node) recordHolding(lg *localGroup) {
	if lg.anyFound() {
		lg.on(groupFound)
	} else if !lg.active() {
		lg.on(groupStopped)
	}

	unchanged := lg.recorded.Definition == nil
	if lg.held() {
		unchanged = reflect.DeepEqual(&lg.def, lg.recorded.Definition) && lg.recorded.NeverRan == lg.neverRan()
	}
	if unchanged {
		return
	}
	lg.recorded = protocol.Holding{Group: lg.name}
	if lg.held() {
		lg.recorded.Definition = new(lg.def)
		lg.recorded.NeverRan = lg.neverRan()
	}
	ln.Emit(protocol.KeepHolding{Holding: lg.recorded})
}

// retire ceases to manage a group that is no longer configured for this node. A held group is not affected, and must
// stop first.
func (lg *localGroup) retire() {
	lg.on(groupUnconfigured)
	if !lg.retired() {
		return
	}
	for _, lr := range lg.resources {
		lr.on(resourceGivenUp)
	}
}
