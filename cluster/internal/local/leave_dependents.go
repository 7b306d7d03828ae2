package local

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/config"
)

// A node that shuts down stops its groups without waiting for the log, with two exceptions. A group on which other
// groups depend runs until the coordinator releases the group, which happens once the dependents have stopped on all
// nodes. A database runs until a switchover is prepared; see keepsForSwitchover.

// keepsForDependents reports whether this node, which is leaving, still runs a group for the sake of the group's
// dependents. The node starts nothing, and waits only until the dependents have had time to stop. Without a lease, the
// node waits only for local dependents.
func (ln *Node) keepsForDependents(g *state.Group) bool {
	s := ln.consensus.Log.State
	if len(s.Dependents(g)) == 0 {
		return false
	}
	if ln.leaseExpired && !slices.ContainsFunc(config.Reachable(s.Dependents, g), ln.isStopping) {
		return false
	}

	// Each level of dependents needs one decision of the coordinator.
	timeout := s.DependentsStopTime(g, ln.decisionTimeout(), map[*state.Group]time.Duration{})
	if slices.ContainsFunc(config.Reachable(s.Dependents, g), ln.mayOverrunStop) {
		timeout += config.OverrunAllowance
	}
	return !ln.MaybeElapsed(ln.leave.began, timeout)
}

// mayOverrunStop reports whether an online node may still be stopping a group whose systemd units have stop timeouts of
// their own.
func (ln *Node) mayOverrunStop(g *state.Group) bool {
	s := ln.consensus.Log.State
	if !g.Spec.MayOverrun() || len(g.Blocks) > 0 || s.Frozen(g) {
		return false
	}
	return slices.ContainsFunc(g.MayRunOnNodes, func(node string) bool { return node != g.Owner && !s.Node(node).Offline })
}

// isStopping reports whether this node, which is leaving, has yet to stop a group, and is able to do so.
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
