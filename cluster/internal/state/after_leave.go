package state

import "time"

// DependentsStopTime returns how long the dependents of a group may take to stop: the sum of the timeouts along the
// slowest chain, plus extra for each group in it. It memoizes its results in cache, which must not be nil.
func (s *State) DependentsStopTime(g *Group, extra time.Duration, cache map[*Group]time.Duration) time.Duration {
	if longest, ok := cache[g]; ok {
		return longest
	}
	cache[g] = 0 // ends the recursion in a cycle
	var longest time.Duration
	for _, d := range s.Dependents(g) {
		own := d.Spec.StopBudget() + stopHooksTimeout(&d.Spec.Hooks) + extra
		longest = max(longest, s.DependentsStopTime(d, extra, cache)+own)
	}
	cache[g] = longest
	return longest
}

// OwnsPrerequisite reports whether a node owns a group that has dependents.
func (s *State) OwnsPrerequisite(node string) bool {
	for name := range s.index().dependents {
		if g := s.Groups[name]; g != nil && g.Owner == node {
			return true
		}
	}
	return false
}
