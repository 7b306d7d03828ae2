package local

import (
	"maps"
	"reflect"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
)

// holdings tracks which groups may still run on this node, across the daemons of one boot. The log cannot tell that: it
// may be outdated, or have been discarded after a partition.
type holdings struct{ local *Node }

// inherit adds the groups that the previous daemon has held. Where that has left no record, a grant in s counts instead.
func (h holdings) inherit(s *state.State) {
	ln := h.local
	held := map[string]config.Group{}
	for name, g := range s.Groups {
		if g.Owner == ln.Self && s.Node(ln.Self).Boot == ln.Options.Boot {
			held[name] = g.Definition(ln.Self)
		}
	}
	for _, kept := range ln.Options.Holdings {
		delete(held, kept.Group)
		if kept.Definition != nil {
			held[kept.Group] = *kept.Definition
		}
	}
	for _, name := range slices.Sorted(maps.Keys(held)) {
		lg := ln.addGroup(held[name])
		lg.held = true
	}
}

// update has the driver record whether the group may run here, and under which definition.
func (h holdings) update(lg *localGroup) {
	found := slices.ContainsFunc(lg.resources, func(lr *localResource) bool {
		return lr.state != api.ResourceStopped && lr.state != api.ResourceUnknown
	})
	configured := !lg.released && !lg.superseded // otherwise a late monitor has found what is no longer Haven's
	lg.held = configured && (found || lg.awaitsPermit || lg.held && lg.active())

	unchanged := lg.recorded == nil
	if lg.held {
		unchanged = reflect.DeepEqual(&lg.def, lg.recorded)
	}
	if unchanged {
		return
	}
	lg.recorded = nil
	if lg.held {
		lg.recorded = new(lg.def)
	}
	h.local.Emit(protocol.KeepHolding{Holding: protocol.Holding{Group: lg.name, Definition: lg.recorded}})
}

// release ends all operations on a group that is no longer configured for this node, once it has stopped.
func (holdings) release(lg *localGroup) {
	if lg.held {
		return
	}
	lg.released = true
	for _, lr := range lg.resources {
		lr.state = api.ResourceStopped
	}
}

// reclaim has a released group probed, because it is configured again.
func (holdings) reclaim(lg *localGroup) {
	lg.released = false
	for _, lr := range lg.resources {
		lr.reprobe()
	}
}
