package local

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/config"
)

// A node that shuts down stops its groups without waiting for the log. A prerequisite is an exception: it runs until
// the coordinator releases it, which happens once its dependents have stopped, wherever they run. A database is the other.

// keepsForDependents reports whether this node, which is leaving, still runs a group for the sake of its dependents.
// It starts nothing for them, and gives up when they have had time to stop. Without a lease it waits only for the
// dependents on this node.
func (ln *Node) keepsForDependents(g *state.Group) bool {
	s := ln.consensus.Log.State
	if len(s.Dependents(g)) == 0 {
		return false
	}
	if ln.leaseExpired && !slices.ContainsFunc(config.Reachable(s.Dependents, g), ln.isStopping) {
		return false
	}

	// Each level of dependents takes a decision.
	timeout := s.DependentsStopTime(g, ln.decisionTimeout(), map[*state.Group]time.Duration{})
	if slices.ContainsFunc(config.Reachable(s.Dependents, g), ln.mayOverrunStop) {
		timeout += config.OverrunAllowance
	}
	return !ln.MaybeElapsed(ln.leave.began, timeout)
}

// mayOverrunStop reports whether a group may be stopping within the timeouts of its units, on a node that is online.
func (ln *Node) mayOverrunStop(g *state.Group) bool {
	s := ln.consensus.Log.State
	if !g.Spec.MayOverrun() || len(g.Blocks) > 0 || s.Frozen(g) {
		return false
	}
	return slices.ContainsFunc(g.MayRunOnNodes, func(node string) bool { return node != g.Owner && !s.Node(node).Offline })
}

// isStopping reports whether this node, which is leaving, has yet to stop a group, and can.
func (ln *Node) isStopping(g *state.Group) bool {
	lg := ln.groups[g.Spec.Name]
	if lg == nil || ln.isFrozen(lg) {
		return false
	}
	if lg.op != 0 || lg.hooks.stopping() {
		return true
	}
	return !lg.allStopped() && !lg.anyIn(api.ResourceStopFailed)
}
