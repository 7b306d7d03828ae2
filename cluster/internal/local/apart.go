package local

import "slices"

// besideApart reports whether this node may have anything of a group that must be apart from this one. That includes
// what its hooks have started: after a failure or a heal no grant waits for them.
func (ln *Node) besideApart(lg *localGroup) bool {
	return slices.ContainsFunc(ln.consensus.Log.State.ApartFrom(lg.name), func(name string) bool {
		other := ln.Groups[name]
		return other != nil && (other.Op != 0 || !other.allStopped() || other.hooks.stopping())
	})
}
