package goal

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/internal/phrase"
)

// checkResource is the goal of the requests that stop, start or restart one resource of a group.
func (g *Goal) checkResource(x api.GroupStatus) Progress {
	name := g.request.Resource
	i := slices.IndexFunc(x.Resources, func(r api.ResourceStatus) bool { return r.Name == name })
	switch {
	case i < 0 && x.StopPending:
		return pendingGroup(x) // the owner still has the previous resource list
	case i < 0:
		return failed(api.CodeNoSuch, "%s no longer has a resource %s", x.Name, name)
	case g.request.Verb == api.RequestStopResource:
		return g.checkResourcesStopped(x, x.Resources[i:])
	}
	if first := x.StoppedBy(name); first != "" {
		return failed(api.CodeUnsatisfied, "%s/%s stays stopped, because an operator has stopped %s\nfix: %s",
			x.Name, name, first, undoResourceStop(x, first))
	}

	isRestart := func(stop api.ResourceStop) bool { return stop.Restart }
	isOutstanding := func(r api.ResourceStatus) bool {
		return x.StoppedBy(r.Name) == "" && (r.Disabled || r.State != api.ResourceRunning)
	}
	if !staysRunning(x) || slices.ContainsFunc(x.ResourceStops, isRestart) || slices.ContainsFunc(x.Resources, isOutstanding) {
		return g.notRunningProgress(x)
	}
	progress := g.runningProgress(x)
	progress.Fresh = x.HasServices // a start in place leaves no new grant
	if progress.Final && x.Owner != "" && !g.changed(x) {
		progress.Text = fmt.Sprintf("%s/%s is running on %s%s%s", x.Name, name, x.Owner, unhealthyRemark(x), stoppedRemark(x))
	}
	return progress
}

// checkResourcesStopped is the goal of the stop of one resource. stops is that resource, and the later ones.
func (g *Goal) checkResourcesStopped(x api.GroupStatus, stops []api.ResourceStatus) Progress {
	name := g.request.Resource
	if !x.HasStopOf(name) && x.Wanted {
		return failed(api.CodeUnsatisfied, "the stop of %s/%s has been undone by another command", x.Name, name)
	}
	var names []string
	for _, r := range stops {
		// A resource that has merely failed is stopped too, but an owner that does not know of the request restarts it.
		isWithheld := r.State == api.ResourceStopped && (r.Disabled || x.Owner == "")
		isActiveElsewhere := slices.ContainsFunc(x.Elsewhere, func(other api.ResourceStatus) bool { return other.Name == r.Name })
		if !isWithheld || isActiveElsewhere {
			return pending("%s/%s has not stopped yet: %s", x.Name, r.Name, describeGroup(x))
		}
		names = append(names, r.Name)
	}
	if x.Owner == "" && x.ShouldRun() && !x.IsExcludedEverywhere() {
		return pendingGroup(x) // the previous owner may not have confirmed its stop
	}
	if len(x.MayRunOn) > 0 {
		return stopped(x)
	}
	rest := ""
	if x.State == api.GroupRunning {
		rest = "; the rest of the group is running on " + x.Owner
	}
	return done("%s of %s %s stopped%s; undo: %s", phrase.And(names), x.Name, isOrAre(names), rest, g.request.Undo())
}

// stoppedRemark returns a clause about the resources of a group that an operator has stopped, or "".
func stoppedRemark(x api.GroupStatus) string {
	var names []string
	for _, r := range x.Resources {
		if x.StoppedBy(r.Name) != "" {
			names = append(names, r.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("; %s %s stopped by an operator (undo: %s)", phrase.And(names), isOrAre(names), undoResourceStop(x, names[0]))
}

func undoResourceStop(x api.GroupStatus, resource string) string {
	return api.Request{Verb: api.RequestStopResource, Group: x.Name, Resource: resource}.Undo()
}

func isOrAre(names []string) string {
	if len(names) == 1 {
		return "is"
	}
	return "are"
}
