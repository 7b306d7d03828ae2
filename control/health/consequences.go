package health

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/problem"
)

// How problems follow from each other. A Tracker folds a consequence into the incident of its cause.

var (
	// absence lists the codes that say that a node is missing from the cluster. A node may pass through several.
	absence = []problem.Code{
		nodeOffline, nodeFencing, fencingFailed, nodeFenced, nodeRestarting, nodeShutDown, nodeJoining, nodeRejected,
	}
	// paralysis lists the codes that say that nothing can be decided. Anything may follow from them.
	paralysis = []problem.Code{noQuorum, notFormed, stateStalled, stateUnwritable, daemonStuck}

	// lessRedundancy lists the problems of a group that lacks a node, or has just moved.
	lessRedundancy = []problem.Code{noFailover, noCarrier, noReplica, serverUnhealthy, resourceDegraded}
	unreachable    = []problem.Code{linkDown, pathDown, pathUnknown, packetLoss, nodeSuspected, nodeLagging}
	waiting        = []problem.Code{runningAlone, configPending, changePending, groupChanging, groupUnadopted}
)

// mayCause reports whether a problem with the code effect may merely follow from one with the code cause.
func mayCause(cause, effect problem.Code) bool {
	is := func(codes ...problem.Code) bool { return slices.Contains(codes, effect) }
	switch {
	case slices.Contains(paralysis, cause):
		return effect != fencingFailed // in a pair, that is why there is no quorum
	case effect == nodeRestarting:
		return cause == nodeOffline || cause == nodeRestarting // the alert of a clean shutdown is only a warning
	case slices.Contains(absence, cause):
		return is(absence...) || is(lessRedundancy...) || is(unreachable...) || is(waiting...) || is(groupDown, notRecovering)
	}
	return faultMayCause(cause, effect)
}

// faultMayCause is mayCause for the fault of a single group, resource, disk or link.
func faultMayCause(cause, effect problem.Code) bool {
	is := func(codes ...problem.Code) bool { return slices.Contains(codes, effect) }
	switch cause {
	case groupDown, groupBlocked:
		return is(lessRedundancy...) || is(groupChanging, groupHeldUp, resourceFailed, api.ProblemStartFailed, cannotRun)
	case resourceFailed:
		return is(noFailover, api.ProblemStartFailed)
	case checkFailing:
		return is(noFailover, checkFailing, resourceFailed)
	case noPing, nodeUnarmed, cannotRun, nodeLagging, pathDown, pathUnknown, noReplica, commitsWaiting, serverUnhealthy,
		localDatabase, localQueue:
		return is(noFailover)
	case storageHung:
		return is(lessRedundancy...) || is(absence...) || is(storageHung, groupDown, resourceFailed)
	case diskFault:
		return is(noFailover, api.ProblemDiskLow, nodeLagging)
	case api.ProblemShortage:
		return is(noFailover, groupDown, resourceDegraded)
	case linkDown, packetLoss, mtuMismatch:
		return is(cause, pathDown, pathUnknown, packetLoss, nodeSuspected, nodeLagging) // one cable carries the links to all peers
	case serverDown:
		return is(directorFallback)
	}
	return false
}

// affectedGroups returns the groups that a problem takes down, or leaves with less redundancy.
func affectedGroups(s *api.Status, p problem.Problem) (names []string) {
	if p.Group != "" {
		return []string{p.Group}
	}
	concernsNode := slices.Contains(absence, p.Code) || p.Code.Kind().EndangersFailover ||
		slices.Contains([]problem.Code{noPing, nodeUnarmed, diskFault, api.ProblemShortage, standbyByScript}, p.Code)
	for _, g := range s.Groups {
		usesNode := g.Owner == p.Node || slices.ContainsFunc(g.Why, func(w api.Reason) bool { return w.Node == p.Node })
		needsCheck := g.NeedsCheck(p.Part)
		switch {
		case !g.ShouldRun():
		case slices.Contains(paralysis, p.Code), p.Code == diskSlow, p.Code == deviceFailing:
			names = append(names, g.Name)
		case p.Code == checkFailing && needsCheck, p.Code != checkFailing && concernsNode && usesNode:
			names = append(names, g.Name)
		}
	}
	return names
}

// isConcealed reports whether a problem may persist although the status does not show it.
func isConcealed(s *api.Status, k problem.Key) bool {
	isAbsent := func(name string) bool {
		n, known := s.FindNode(name)
		return known && !n.IsPresent()
	}
	switch {
	case !s.Quorum:
		return true
	case k.Code == fencingFailed: // ends when the node is known to be off, and must not hide later problems
		return false
	case isAbsent(k.Node), isAbsent(k.Peer):
		return true
	}
	isDown := func(g api.GroupStatus) bool { return g.ShouldRun() && g.State != api.GroupRunning }
	if k.Group == "" {
		return k.Code == failoverSuspended && slices.ContainsFunc(s.Groups, isDown)
	}
	g, _ := s.FindGroup(k.Group)
	return isDown(g)
}

// crashLoopHold is how long a group with failures must run before its outage is over. That outlasts the usual monitor
// intervals, after which a service that dies at each start is found dead again.
const crashLoopHold = 30 * time.Second

// holdOf returns the Kind.Hold of a problem that the status no longer shows.
func holdOf(s *api.Status, k problem.Key) time.Duration {
	if k.Code != groupDown {
		return k.Code.Kind().Hold
	}
	if g, _ := s.FindGroup(k.Group); len(g.Failures) > 0 {
		return crashLoopHold
	}
	return k.Code.Kind().Hold
}
