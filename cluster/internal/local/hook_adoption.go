package local

import (
	"slices"

	"haven/cluster/internal/state"
	"haven/config"
)

// An adoption runs no hook. The other cluster manager has already run the scripts for each node's role, and a second
// run may promote, demote or restart a live database. The roles are still recorded, so that the first real change of
// role runs the right hooks.

// mayBeAdopted reports whether the group has been found running under another manager, or may still be found on a node
// that has yet to join.
func (ln *Node) mayBeAdopted(g *state.Group) bool {
	if !g.Adoption.Possible() {
		return false
	}
	neverJoined := func(node string) bool { return !ln.consensus.Log.State.Node(node).EverJoined }
	return len(g.Adoption.Found) > 0 || !ln.hasJoined() || slices.ContainsFunc(g.Spec.Nodes, neverJoined)
}

// inheritsRole reports whether the group was adopted during this boot of the node. The log learns of a reboot
// only when the node joins.
func (ln *Node) inheritsRole(g *state.Group) bool {
	boot := ln.consensus.Log.State.Node(ln.Self).Boot
	rebooted := boot != "" && boot != ln.Options.Boot
	return slices.Contains(g.Inherited, ln.Self) && !rebooted
}

// inheritStartedRole records that the other manager has started the group on this node, whether the group stays or
// is stopped now. g may be nil.
func (ln *Node) inheritStartedRole(lg *localGroup, g *state.Group) {
	adopted := g != nil && g.Owner == ln.Self && ln.inheritsRole(g)
	if lg.hooks != nil && (adopted || lg.fullyRunning()) {
		lg.hooks.skipTo(config.HookStart)
	}
}
