package goal

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/internal/phrase"
)

// checkClusterStopped is the goal of RequestStopAll.
func (g *Goal) checkClusterStopped(s api.Status) Progress {
	if !s.Stopped {
		return pending("the cluster is not stopped")
	}
	result := done("the cluster is stopped")
	if unknown := nodesInUnknownState(s); len(unknown) > 0 {
		result = done("the groups are stopped on the online nodes, but the state of %s is unknown: groups may still be running there",
			phrase.And(unknown))
	}
	for _, x := range s.Groups {
		x.MayRunOn = nil // the result names those nodes already
		progress := g.about(api.RequestStop, x).checkGroup(s)
		if progress.Code != api.CodeOK {
			return progress
		}
		if !progress.Final {
			result = progress
		}
	}
	return result
}

// nodesInUnknownState returns the offline nodes that are known neither to be powered off nor to have shut down cleanly.
func nodesInUnknownState(s api.Status) (names []string) {
	for _, n := range s.Nodes {
		runsNothing := n.Witness || n.Fenced || n.Forgotten || n.State == api.NodeFenced || n.State == api.NodeLeft
		if !n.IsPresent() && !runsNothing {
			names = append(names, n.Name)
		}
	}
	return names
}

// CanPowerOff reports whether the whole cluster is stopped, and no node can still be running a group.
func CanPowerOff(s api.Status) bool {
	active := func(x api.GroupStatus) bool { return x.State != api.GroupStopped }
	return s.Stopped && !slices.ContainsFunc(s.Groups, active) && len(nodesInUnknownState(s)) == 0
}

// checkClusterStarted is the goal of RequestStartAll. A group that cannot start does not end the wait for the others.
func (g *Goal) checkClusterStarted(s api.Status) Progress {
	if s.Stopped {
		return pending("the cluster is still stopped")
	}
	running := 0
	fresh := false
	var failures []Progress
	for _, x := range s.Groups {
		unmonitored := x.HasReason(placement.ReasonFrozen) && x.Owner != "" && x.State == api.GroupUnknown
		if !x.ShouldRun() || unmonitored {
			continue
		}
		progress := g.about(api.RequestStart, x).checkGroup(s)
		switch {
		case !progress.Final:
			return progress
		case progress.Code != api.CodeOK:
			failures = append(failures, progress)
		case StateOf(x) == api.GroupRunning:
			running++
			fresh = fresh || progress.Fresh
		}
	}
	if len(failures) > 0 {
		return failures[0]
	}
	result := done("the cluster is started: %s running", phrase.Count(running, "group"))
	result.Fresh = fresh
	return result
}

// about returns the part of a goal of the whole cluster that concerns one group.
func (g *Goal) about(verb api.Verb, x api.GroupStatus) *Goal {
	return New(api.Request{Verb: verb, Group: x.Name}, g.accepted)
}
