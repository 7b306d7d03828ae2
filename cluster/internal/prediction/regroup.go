package prediction

import (
	"cmp"
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/internal/phrase"
)

// withRegrouping completes the predicted changes of a configuration that moves resources between groups. Those changes
// were computed from the state after the activation. So they lack the stops that precede the activation, and the
// resources that only pass to another group.
func withRegrouping(changes []api.Transition, scope state.Scope, before, after *state.State) []api.Transition {
	var completed []api.Transition
	for _, old := range before.OrderedGroups() {
		if stops := stopsBeforehand(scope, old); len(stops) > 0 && after.Groups[old.Spec.Name] == nil {
			completed = append(completed, api.Transition{
				Group: old.Spec.Name, What: api.TransitionStop, From: old.Owner,
				Stops: stops, Keeps: scope.Groups[old.Spec.Name].Keeps,
				Text: describeDissolved(scope, old, after),
			})
		}
	}
	for _, g := range after.OrderedGroups() {
		var x api.Transition
		if i := slices.IndexFunc(changes, func(x api.Transition) bool { return x.Group == g.Spec.Name }); i >= 0 {
			x = changes[i]
		}
		if scope.Regroups(g.Spec.Name) {
			x = describeRegrouped(x, scope, before.Groups[g.Spec.Name], g)
		}
		if x.What != "" {
			completed = append(completed, x)
		}
	}
	for i := range completed {
		x := &completed[i]
		if !scope.Regroups(x.Group) {
			continue
		}
		origins := []*state.Group{before.Groups[x.Group]}
		for _, name := range scope.Groups[x.Group].Origins {
			origins = append(origins, before.Groups[name])
		}
		itemizeResourceStops(x, after.Groups[x.Group], origins...)
	}
	return completed
}

// describeDissolved returns the prediction for an old group that stops resources, and whose name no new group has.
func describeDissolved(scope state.Scope, old *state.Group, after *state.State) string {
	var successors []string
	for _, g := range after.OrderedGroups() {
		if slices.Contains(scope.Groups[g.Spec.Name].Origins, old.Spec.Name) {
			successors = append(successors, g.Spec.Name)
		}
	}
	if len(successors) == 0 {
		return fmt.Sprintf("%s will be stopped on %s and removed", old.Spec.Name, old.Owner)
	}
	return fmt.Sprintf("%s will become part of %s; resources that cannot keep running on %s are stopped first",
		old.Spec.Name, phrase.And(successors), old.Owner)
}

// stopsBeforehand returns the resources that an old group stops before the activation, in stop order. old may be nil.
func stopsBeforehand(scope state.Scope, old *state.Group) []string {
	if old == nil {
		return nil
	}
	stops, _ := scope.Stops(old)
	names := api.NamesOf(stops)
	slices.Reverse(names)
	return names
}

// describeRegrouped completes x, the prediction for the new group g. old is the previous group of the same name, or nil.
func describeRegrouped(x api.Transition, scope state.Scope, old, g *state.Group) api.Transition {
	name := g.Spec.Name
	x = api.Transition{Group: name, What: x.What, From: g.Owner, To: x.To, Text: x.Text, Deferred: x.Deferred, KeptDown: x.KeptDown}
	if g.Owner != "" && (x.What == "" || x.What == api.TransitionChange) {
		x.What = api.TransitionChange
		x.To = g.Owner
		x.Text = fmt.Sprintf("%s will get its new resource list on %s", name, g.Owner)
		if old == nil {
			x.Text = fmt.Sprintf("%s will take over the running resources of %s on %s",
				name, phrase.And(scope.Groups[name].Origins), g.Owner)
		}
	}
	state.Itemize(&x, g, g)

	stops := stopsBeforehand(scope, old)
	if len(stops) == 0 {
		return x
	}
	x.Stops = append(stops, x.Stops...)
	x.From = cmp.Or(g.Owner, old.Owner)
	switch {
	case x.From != old.Owner: // the group takes over resources that run on another node
		x.Text += fmt.Sprintf("; %s will first stop %s", old.Owner, phrase.And(stops))
	case g.Owner != "":
	case x.What == api.TransitionStart && x.To == x.From:
		x.What = api.TransitionRestart
		x.Text = fmt.Sprintf("%s will restart on %s: its resources change", name, x.From)
	case x.What == api.TransitionStart:
		x.What = api.TransitionMove
		x.Text = fmt.Sprintf("%s will move from %s to %s: its resources change", name, x.From, x.To)
	default:
		x.What = api.TransitionStop
		x.Text = fmt.Sprintf("%s will stop on %s, and %s", name, x.From, x.Text)
	}
	return x
}
