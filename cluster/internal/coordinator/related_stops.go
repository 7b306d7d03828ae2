package coordinator

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/config"
	"haven/internal/phrase"
)

// checkRelatedStops refuses a configuration that would stop resources of a running group, if apart or after connects that
// group to another in the active or in the new configuration. The order of such stops and the nodes of the following starts
// would depend on both configurations at once. An operator's stop and start each follow only one of them.
func (c *Coordinator) checkRelatedStops(req *api.Request, scope state.Scope, preview func() []api.Transition) *api.RequestResult {
	s := c.log.State
	relatedNow, relatedNext := s.Config.RelatedGroups(), req.Config.RelatedGroups()
	if len(relatedNow)+len(relatedNext) == 0 {
		return nil
	}
	interrupted := map[string]bool{} // by the names in the new configuration, and those of removed groups
	for _, x := range preview() {
		interrupted[x.Group] = interrupted[x.Group] || len(x.Stops) > 0
	}

	heirsOf := scope.Heirs(req.Config)
	var refused []string
	for _, g := range s.OrderedGroups() {
		name := g.Spec.Name
		if g.Owner == "" || g.Removed() || c.isOut(g.Owner) {
			continue
		}
		heirs := heirsOf[name]
		stops := interrupted[name] || slices.ContainsFunc(heirs, func(heir string) bool { return interrupted[heir] })
		related := relatedNow[name] || slices.ContainsFunc(heirs, func(heir string) bool { return relatedNext[heir] })
		if stops && related {
			refused = append(refused, name)
		}
	}
	if len(refused) == 0 {
		return nil
	}
	return state.Refuse(api.CodeUnsatisfied, "nothing was changed, because the change would stop resources of %s, "+
		`and a group that "apart" or "after" connects to another must be stopped for such a change: %s`,
		phrase.And(refused), describeStopAndStart(refused, scope, heirsOf))
}

// describeStopAndStart returns the commands that make a change while the given groups are stopped. A group that is merged
// with one of them has to stop too, because the merged group is either stopped or started as a whole.
func describeStopAndStart(groups []string, scope state.Scope, heirsOf map[string][]string) string {
	mergedWith := func(name string) (others []string) {
		for _, heir := range heirsOf[name] {
			others = append(others, scope.Groups[heir].Origins...)
		}
		return others
	}
	stop := slices.Concat(groups, config.Reachable(mergedWith, groups...))
	var start []string
	for _, name := range stop {
		start = append(start, heirsOf[name]...)
	}
	slices.Sort(start)

	text := "run `haven resource stop " + phrase.Shell(stop...) + "`, and make the change again"
	if len(start) > 0 {
		text += "; then run `haven resource start " + phrase.Shell(slices.Compact(start)...) + "`"
	}
	return text
}
