package goal

import (
	"slices"
	"strings"

	"haven/cluster/api"
	"haven/cluster/placement"
)

// StateOf returns the state of a group as its clients would see it. In the status, a group remains running after a
// failure on which Haven must not act, because the group is unmanaged or the failure is ignored.
func StateOf(x api.GroupStatus) api.GroupState {
	if _, found := deadResource(x); found {
		return api.GroupFailed
	}
	return x.State
}

// StateOfResource is StateOf for one resource.
func StateOfResource(r api.ResourceStatus) api.ResourceState {
	if r.FoundStopped {
		return api.ResourceStopped
	}
	return r.State
}

// deadResource returns the first resource of a running group that its monitor has not found running.
func deadResource(x api.GroupStatus) (api.ResourceStatus, bool) {
	i := slices.IndexFunc(x.Resources, func(r api.ResourceStatus) bool { return StateOfResource(r) != r.State })
	if i < 0 || x.State != api.GroupRunning {
		return api.ResourceStatus{}, false
	}
	return x.Resources[i], true
}

// Excuse names groups that the request is not meant to bring up. Call it before Evaluate.
func (g *Goal) Excuse(groups []string) { g.excused = groups }

// requireRunning turns a goal that is reached into a failure if a group is down that the request was meant to bring up.
// Each request ends here, so that no goal of a single verb has to remember this rule.
func (g *Goal) requireRunning(s api.Status, reached Progress) Progress {
	for _, x := range g.affected(s) {
		if !g.isMeantToRun(s, x) {
			continue
		}
		if StateOf(x) == api.GroupRunning {
			// A restart in place leaves no new grant, and the owner's report may be from before the maintenance ended.
			mayHaveRestarted := len(x.Failures) > 0 || g.request.Verb.EndsMaintenance()
			reached.Fresh = reached.Fresh || x.HasServices && mayHaveRestarted
			continue
		}
		reached.Code = api.CodeUnsatisfied
		reached.Fresh = true // the owner's next monitor, or the command's next request, may still bring the group up
		if state := describeGroup(x); !strings.Contains(reached.Text, state) {
			reached.Text += "\n" + state
		}
	}
	return reached
}

// isMeantToRun reports whether an operator who gives the request expects an affected group to run afterwards.
func (g *Goal) isMeantToRun(s api.Status, x api.GroupStatus) bool {
	verb := g.request.Verb
	isNamed := x.Name == g.request.Group
	switch {
	case !x.ShouldRun(), slices.Contains(g.excused, x.Name):
		return false
	case verb == api.RequestStart, verb == api.RequestRestart, verb == api.RequestMove,
		verb == api.RequestStartResource, verb == api.RequestRestartResource:
		return isNamed || g.changed(x) && len(x.After) > 0 || g.hasFailedSince(x)
	case verb == api.RequestStartAll:
		return x.State != api.GroupUnknown // nobody monitors a group in maintenance
	case x.HasReason(placement.ReasonFrozen), x.HasReason(placement.ReasonFound):
		return false // an administrator or another cluster manager is in charge of the group
	case verb == api.RequestCleanup, verb == api.RequestConfig, verb.EndsMaintenance() && g.request.Group != "":
		return isNamed || g.hasFailedSince(x)
	case verb == api.RequestReady, verb == api.RequestOnline:
		return g.request.Node == "" || countsOn(x, g.request.Node)
	case verb == api.RequestConfirm:
		return countsOn(x, g.request.Node) && hasPresentNode(s, x)
	}
	// The other requests may leave a group without a node, and the operator has confirmed that. A failed start was not
	// foreseen.
	return g.hasFailedSince(x)
}

// hasFailedSince reports whether a group has been released or granted since the request, and has failed since.
func (g *Goal) hasFailedSince(x api.GroupStatus) bool {
	return g.changed(x) && slices.ContainsFunc(x.Failures, func(f api.Failure) bool { return f.Index > g.accepted.Index })
}

// countsOn reports whether a node owns a group, or the group runs nowhere and is allowed on that node.
func countsOn(x api.GroupStatus, node string) bool {
	isListed := slices.ContainsFunc(x.Why, func(w api.Reason) bool { return w.Node == node })
	isBanned := slices.ContainsFunc(x.Bans, func(b api.Ban) bool { return b.Node == node })
	return x.Owner == node || x.State != api.GroupRunning && isListed && !isBanned
}

// hasPresentNode reports whether one of a group's nodes is present.
func hasPresentNode(s api.Status, x api.GroupStatus) bool {
	return slices.ContainsFunc(x.Why, func(w api.Reason) bool { return s.IsPresent(w.Node) })
}
