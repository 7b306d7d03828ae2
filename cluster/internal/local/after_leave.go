package local

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/config"
)

// A node that shuts down stops its groups without waiting for the log. A prerequisite is the exception: it runs until
// the coordinator releases it, which that does when the dependents have stopped on whatever node.

// keepsForDependents reports whether this node, which is leaving, still runs a group for the sake of its dependents.
// It starts nothing for that, and gives up when they have had time to stop. Without a lease it waits only for those here.
func (ln *Node) keepsForDependents(lg *localGroup) bool {
	if !ln.Leave.Asked || !ln.isIn() || ln.consensus.Removed() || !lg.all(api.ResourceRunning) {
		return false
	}
	s := ln.consensus.Log.State
	g := s.Groups[lg.name]
	if g == nil || g.Owner != ln.Self || len(s.Dependents(g)) == 0 || ln.Lapsed && !slices.ContainsFunc(config.Reachable(s.Dependents, g), ln.isStopping) {
		return false
	}
	// Each step takes a decision, and perhaps an election.
	return !ln.MaybeElapsed(ln.Leave.Began, s.DependentsStopTime(g, 2*ln.consensus.Deadtime()+2*time.Second, map[*state.Group]time.Duration{}))
}

// isStopping reports whether this node, which is leaving, has yet to stop a group, and can.
func (ln *Node) isStopping(g *state.Group) bool {
	lg := ln.Groups[g.Spec.Name]
	if lg == nil || lg.Op == 0 && !lg.hooks.stopping() && (lg.allStopped() || lg.any(api.ResourceStopFailed)) {
		return false
	}
	frozen, _ := ln.frozen(lg)
	return !frozen
}

// KeepsAnyForDependents reports whether keepsForDependents holds for some group.
func (ln *Node) KeepsAnyForDependents() bool {
	for lg := range ln.Index.Active.All() {
		if frozen, _ := ln.frozen(lg); !frozen && ln.keepsForDependents(lg) {
			return true
		}
	}
	return false
}
