package cluster

import (
	"slices"
	"time"

	"haven/config"
)

// A node that shuts down stops its groups without waiting for the log. A prerequisite is the exception: it runs until
// the coordinator releases it, which that does when the dependents have stopped on whatever node.

// keepsForDependents reports whether this node, which is leaving, still runs a group for the sake of its dependents.
// It starts nothing for that, and gives up when they have had time to stop. Without a lease it waits only for those here.
func (ln *localNode) keepsForDependents(lg *localGroup) bool {
	if !ln.leave.asked || !ln.isIn() || ln.replica.removal.toldBy != "" || !lg.all(ResourceRunning) {
		return false
	}
	s := ln.replica.log.state
	g := s.Groups[lg.name]
	if g == nil || g.Owner != ln.node || len(s.dependents(g)) == 0 || ln.lapsed && !slices.ContainsFunc(config.Reachable(s.dependents, g), ln.isStopping) {
		return false
	}
	// Each step takes a decision, and perhaps an election.
	return !ln.maybeElapsed(ln.leave.began, s.dependentsStopTime(g, 2*ln.replica.deadtime()+2*time.Second, map[*groupState]time.Duration{}))
}

// isStopping reports whether this node, which is leaving, has yet to stop a group, and can.
func (ln *localNode) isStopping(g *groupState) bool {
	lg := ln.groups[g.Group.Name]
	if lg == nil || lg.op == 0 && !lg.hooks.stopping() && (lg.allStopped() || lg.any(ResourceStopFailed)) {
		return false
	}
	frozen, _ := ln.frozen(lg)
	return !frozen
}

// keepsAnyForDependents reports whether keepsForDependents holds for some group.
func (ln *localNode) keepsAnyForDependents() bool {
	for lg := range ln.index.active.all() {
		if frozen, _ := ln.frozen(lg); !frozen && ln.keepsForDependents(lg) {
			return true
		}
	}
	return false
}

// dependentsStopTime returns how long the dependents of a group may take to stop: by the timeouts of the slowest chain, with
// extra for each group of it. known has the results so far.
func (s *state) dependentsStopTime(g *groupState, extra time.Duration, known map[*groupState]time.Duration) time.Duration {
	longest, ok := known[g]
	if !ok {
		known[g] = 0
		for _, d := range s.dependents(g) {
			longest = max(longest, s.dependentsStopTime(d, extra, known)+d.Group.StopBudget()+handOverTime(&d.Group.Hooks)+extra)
		}
		known[g] = longest
	}
	return longest
}

// ownsPrerequisite reports whether a node owns a group that has dependents.
func (s *state) ownsPrerequisite(node string) bool {
	for name := range s.listed().dependents {
		if g := s.Groups[name]; g != nil && g.Owner == node {
			return true
		}
	}
	return false
}
