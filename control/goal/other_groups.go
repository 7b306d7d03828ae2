package goal

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/control/health"
	"haven/internal/diag"
	"haven/problem"
)

// A request affects more than its subject: dependents restart, groups make room for each other, fail over and fail
// back. A goal is reached only when those other groups have come to rest too.

// staysRunning reports whether a group runs, and is neither released nor about to be.
func staysRunning(x api.GroupStatus) bool {
	return x.State == api.GroupRunning && x.Owner != "" && !x.StopPending
}

// needsCleanup reports whether a group stays blocked until an operator acts. After a release, a failed stop shows in the
// status before the coordinator has chosen between a block, fencing and a reset.
func needsCleanup(x api.GroupStatus) bool {
	if x.State != api.GroupBlocked || x.AwaitsFencing() {
		return false
	}
	mayEndByReset := x.Owner == "" || x.HasReason(placement.ReasonResetting)
	return x.HasReason(placement.ReasonBlocked) || !mayEndByReset
}

func pendingGroup(x api.GroupStatus) Progress {
	if x.AwaitHooks {
		return pending("the hooks of %s are still running", x.Name)
	}
	return pending("%s", describeGroup(x))
}

// movesGroups reports whether the request can start or stop a group.
func (g *Goal) movesGroups() bool {
	switch g.request.Verb {
	case api.RequestMaintenance, api.RequestUnmanage, api.RequestDrain, api.RequestDisable, api.RequestEnable, api.RequestTestWatchdog,
		api.RequestRenew:
		return false
	case api.RequestConfirm: // a cluster that is being formed may still wait for further nodes
		return g.accepted.Index > 0 || g.accepted.Alone || g.accepted.Recovered
	}
	return true
}

// affected returns the groups that the request may start or stop: all groups, unless the request names one.
func (g *Goal) affected(s api.Status) []api.GroupStatus {
	i := slices.IndexFunc(s.Groups, func(x api.GroupStatus) bool { return x.Name == g.request.Group })
	switch {
	case g.request.Group == "":
		return s.Groups
	case i < 0:
		return nil
	}
	named := s.Groups[i : i+1]
	affects := func(from, to *api.GroupStatus) bool {
		return runsAfter(to, from) || slices.Contains(from.Apart, to.Name)
	}
	return slices.Concat(named, reachable(s, named, affects))
}

// awaitOthers returns reached, the result for the request's subject, once no affected group is in transit.
func (g *Goal) awaitOthers(s api.Status, reached Progress) Progress {
	if !s.Quorum {
		return pending("%s has no quorum", s.Node)
	}
	for _, x := range g.affected(s) {
		if g.inTransit(s, x) {
			return withMaintenanceFix(s, x, pendingGroup(x))
		}
		if x.State != api.GroupRunning || !g.changed(x) {
			continue
		}
		reached.Fresh = reached.Fresh || x.HasServices
		if x.Name == g.request.Group || g.request.Verb == api.RequestConfig {
			continue
		}
		if v := afterPromotion(s, x, reached); !v.Final {
			return v
		}
	}
	return reached
}

// inTransit reports whether a group will start or stop without an operator's help.
func (g *Goal) inTransit(s api.Status, x api.GroupStatus) bool {
	switch {
	case x.AwaitHooks:
		return true
	case x.State == api.GroupBlocked:
		return !needsCleanup(x)
	case staysRunning(x), x.HasReason(placement.ReasonFrozen), x.StopBlocker() != nil:
		return false
	case x.State == api.GroupRunning, x.State == api.GroupStarting, x.State == api.GroupStopping:
		return true
	case !x.ShouldRun(), staysDown(x), deadPrerequisite(s, x) != nil, isActiveInMaintenance(s, x):
		return false
	case x.State == api.GroupFailed:
		return x.Owner != ""
	}
	return g.changed(x) || !waitsForOthers(s, x) // ignore a wait that began before the request
}

// isActiveInMaintenance reports whether a part of a group is active on a node in maintenance that is not its owner. The
// group cannot start until an operator stops that part, or ends the maintenance.
func isActiveInMaintenance(s api.Status, x api.GroupStatus) bool {
	return slices.ContainsFunc(x.Elsewhere, func(r api.ResourceStatus) bool {
		n, _ := s.FindNode(r.Node)
		return n.Maintenance
	})
}

// waitsForOthers reports whether a group, or one of its prerequisites, waits for an offline node or for another cluster
// manager.
func waitsForOthers(s api.Status, x api.GroupStatus) bool {
	waits := func(w api.Reason) bool {
		switch w.Code {
		case placement.ReasonWaitingStop, placement.ReasonWaitingFencing, placement.ReasonAwaited:
			return !s.IsPresent(w.Node)
		}
		return w.Code == placement.ReasonFound || w.Code == placement.ReasonBootedAlone
	}
	chain := append(reachable(s, []api.GroupStatus{x}, runsAfter), x)
	return slices.ContainsFunc(chain, func(y api.GroupStatus) bool { return slices.ContainsFunc(y.Why, waits) })
}

// busy reports whether a fence device, or an agent, hook or database of a group that the goal may wait for, is at work.
func (g *Goal) busy(s api.Status) bool {
	for _, n := range s.Nodes {
		if n.Fencing != nil && n.Fencing.State == api.FencingRunning {
			return true
		}
		if n.Name == g.request.Node && n.WatchdogTest != nil && n.WatchdogTest.Outcome.IsOpen() {
			return true // a server may take minutes to boot
		}
	}
	groups := g.affected(s)
	if g.request.Group != "" {
		groups = append(groups, reachable(s, groups, runsAfter)...)
	}
	return slices.ContainsFunc(groups, func(x api.GroupStatus) bool {
		names, _ := operationsOf(x)
		_, recovering := x.Recovery()
		return len(names) > 0 || recovering || x.AwaitHooks || health.DatabaseBusy(x)
	})
}

// afterHooks delays a goal that is reached until the group's hooks have ended, and names the hooks that have failed.
func afterHooks(g api.GroupStatus, reached Progress) Progress {
	if g.AwaitHooks {
		return pending("%s, but its hooks have not finished", reached.Text)
	}
	for _, f := range g.HookFailures {
		reached.Text += fmt.Sprintf("; its hook %s has failed on %s: %s", f.Hook, f.Node, diag.Join(f.Reason, f.Output))
	}
	return reached
}

// afterPromotion holds back v, the progress of a group that has just started, until its database takes
// writes and the replicas that follow by themselves are in sync. The next move would be refused before that.
func afterPromotion(s api.Status, g api.GroupStatus, v Progress) Progress {
	if g.Database == nil {
		return v
	}
	fault, transient := health.ServerFault(s, g)
	if transient {
		return pending("%s is running on %s; %s", g.Name, g.Owner, fault)
	}
	level, text := health.RateExposure(g)
	switch {
	case level == problem.OK:
	case fault == "":
		return pending("group %s: %s", g.Name, text)
	case level == problem.Crit:
		return failed(api.CodeUnsatisfied, "group %s: %s: %s", g.Name, text, fault)
	default:
		v.Text += "; " + text + ": " + fault
	}
	return v
}
