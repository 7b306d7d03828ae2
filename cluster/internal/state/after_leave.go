package state

import "time"

// DependentsStopTime returns how long the dependents of a group may take to stop: by the timeouts of the slowest chain, with
// extra for each group of it. known has the results so far.
func (s *State) DependentsStopTime(g *Group, extra time.Duration, known map[*Group]time.Duration) time.Duration {
	longest, ok := known[g]
	if !ok {
		known[g] = 0
		for _, d := range s.Dependents(g) {
			longest = max(longest, s.DependentsStopTime(d, extra, known)+d.Spec.StopBudget()+handOverTime(&d.Spec.Hooks)+extra)
		}
		known[g] = longest
	}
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
