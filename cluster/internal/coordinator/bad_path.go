package coordinator

import (
	"fmt"

	"haven/cluster/internal/state"
	"haven/config"
)

// A node whose network paths are bad (gossip.View.HasBadPaths) counts like a node whose link is down. That is a guess
// about the clients' paths, so it applies only where a move stops no service. An overload causes packet loss too, and
// follows the virtual IP. So a group moves only once for this reason, until its paths have been healthy for a while.

// healthyPathTime is how long the owner's paths must be healthy until a group may move for a bad path again, or fail back to
// the node that it has left.
const healthyPathTime = config.DefaultFailureTimeout

// hasBadPath reports whether the network paths of a node count against it as a place for a group.
func (pl *placer) hasBadPath(g *state.Group, node string) bool {
	c := pl.coordinator
	since, isBad := pl.badPaths[node]
	if !isBad || !c.movesWithoutStop(g) {
		return false
	}
	if g.Owner != "" && c.peers.report(g.Owner, g.Spec.Name).Soft {
		return false // a bad path is better than the owner's link, which is down
	}
	if node != g.Owner && node != g.Last {
		return true
	}
	hasMovedOnce := g.LeftBadPath != "" && g.LeftBadPath != node
	return !hasMovedOnce && c.SurelyElapsed(since, softFailureDelay) // the other nodes may be about to find the same fault
}

// movesWithoutStop reports whether a move of the group stops no service, neither directly, nor through a hook, a
// dependent group, or a group that would have to make room.
func (c *Coordinator) movesWithoutStop(g *state.Group) bool {
	s := c.log.State
	return g.Spec.AddressesOnly() && !g.Spec.Hooks.Any() && len(s.Dependents(g)) == 0 && len(s.ApartFrom(g.Spec.Name)) == 0
}

// updateBadPaths times the bad paths of all nodes, and reports whether a node's paths have become bad or healthy.
func (pl *placer) updateBadPaths() (changed bool) {
	c := pl.coordinator
	for _, node := range c.consensus.NodeNames() {
		_, wasBad := pl.badPaths[node]
		switch isBad := c.Gossip.HasBadPaths(node); {
		case isBad == wasBad:
			continue
		case isBad:
			pl.badPaths.Set(node, c.Now)
		default:
			delete(pl.badPaths, node)
			for other := range pl.badPaths {
				pl.badPaths.Set(other, c.Now) // the fault may be about to end there too
			}
		}
		changed = true
	}
	return changed
}

// decideHealthyPath forgets that a group has left a bad path, once its owner's paths have been healthy for healthyPathTime.
func (c *Coordinator) decideHealthyPath(g *state.Group) {
	name := g.Spec.Name
	if _, isBad := c.placer.badPaths[g.Owner]; isBad || g.LeftBadPath == "" {
		delete(c.placer.healthyPaths, name)
		return
	}
	if c.SurelyElapsed(c.placer.healthyPaths.Start(name, c.Now), healthyPathTime) {
		c.proposeOnce(&state.ExpireFailuresRecord{
			Kind: state.ExpireBadPath, Group: name, Node: g.LeftBadPath,
			Reason: fmt.Sprintf("the packet loss on %s no longer keeps %s from returning there", g.LeftBadPath, name),
		})
	}
}
