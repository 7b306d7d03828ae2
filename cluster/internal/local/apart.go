package local

import "slices"

// conflictingGroupActive reports whether any part of a group that must be apart from this one may run here. That includes what
// its hooks have started: after a failure or a heal, no grant waits for them.
func (ln *Node) conflictingGroupActive(lg *localGroup) bool {
	return slices.ContainsFunc(ln.consensus.Log.State.ApartFrom(lg.name), func(name string) bool {
		other := ln.groups[name]
		return other != nil && (other.active() || other.hooks.stopping())
	})
}
