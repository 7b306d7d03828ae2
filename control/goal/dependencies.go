package goal

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/internal/phrase"
)

// reachable returns the groups that are transitively reachable from the given ones. leads defines the edges.
func reachable(s api.Status, from []api.GroupStatus, leads func(from, to *api.GroupStatus) bool) []api.GroupStatus {
	all := slices.Clone(from)
	seen := map[string]bool{}
	for _, g := range from {
		seen[g.Name] = true
	}
	for i := 0; i < len(all); i++ {
		for j := range s.Groups {
			if to := &s.Groups[j]; leads(&all[i], to) && !seen[to.Name] {
				all = append(all, *to)
				seen[to.Name] = true
			}
		}
	}
	return all[len(from):]
}

func runsAfter(from, to *api.GroupStatus) bool { return slices.Contains(from.After, to.Name) }

// deadPrerequisite returns a group that x runs after, and that does not start without an operator; or nil.
func deadPrerequisite(s api.Status, x api.GroupStatus) *api.GroupStatus {
	if len(x.After) == 0 {
		return nil
	}
	for _, first := range reachable(s, []api.GroupStatus{x}, runsAfter) {
		if staysDown(first) {
			return &first
		}
	}
	return nil
}

// inactivePrerequisite returns a group that x runs after, and that is known not to be running; or nil.
func inactivePrerequisite(s api.Status, x api.GroupStatus) *api.GroupStatus {
	for _, first := range reachable(s, []api.GroupStatus{x}, runsAfter) {
		if first.State != api.GroupRunning && first.State != api.GroupUnknown {
			return &first
		}
	}
	return nil
}

// staysDown reports whether a group does not run, and needs an operator for a reason of its own.
func staysDown(x api.GroupStatus) bool {
	if !x.Wanted || x.IsExcludedEverywhere() {
		return true
	}
	if needsCleanup(x) {
		return true
	}
	unmanaged := x.HasReason(placement.ReasonFrozen) || x.HasReason(placement.ReasonHalted)
	return unmanaged && x.State != api.GroupRunning && x.State != api.GroupUnknown
}

func failedByDependent(x api.GroupStatus) Progress {
	return failed(api.CodeUnsatisfied, "%s cannot be stopped%s yet; the command remains in effect\ncause: %s",
		x.Name, phrase.On(x.Owner), x.StopBlocker().Text)
}
