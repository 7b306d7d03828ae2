package state

import (
	"fmt"
	"time"

	"haven/cluster/api"
	"haven/config"
)

// If group B is configured to run after group A, then B is the dependent, and A is the prerequisite. Three rules order
// the two:
//
//   - A dependent is granted, and starts a resource, only while its prerequisites are reported running.
//   - A planned stop of a prerequisite waits until its dependents are known to have stopped.
//   - When a prerequisite is known to be down, the log interrupts its dependents. They are released, and granted again
//     by the first rule. The recovery of the prerequisite does not wait for that.
//
// A prerequisite whose state is unknown, as after an election, causes neither a start nor a stop. The coordinator
// enforces these rules.

// InterruptRecord marks the dependents of Group to be stopped. The history shows only the releases that follow.
type InterruptRecord struct {
	Group  string `json:"g,omitempty"`
	Reason string `json:"y,omitempty"` // what has happened to Group
}

func (r *InterruptRecord) apply(s *State, _ entryInfo) (api.Notice, bool) {
	g := s.Groups[r.Group]
	if g == nil {
		return api.Notice{}, false
	}
	s.interruptDependents(g, r.Reason)
	return api.Notice{}, true
}

// Prerequisites returns the groups that g names in after.
func (s *State) Prerequisites(g *Group) (all []*Group) {
	for _, name := range g.Spec.After {
		if prerequisite := s.Groups[name]; prerequisite != nil { // a removed group may name one that is already deleted
			all = append(all, prerequisite)
		}
	}
	return all
}

// Dependents returns the groups that name g in after. Callers must not modify the slice.
func (s *State) Dependents(g *Group) []*Group { return s.index().dependents[g.Spec.Name] }

// StoppedWith returns a direct or indirect prerequisite of g that an operator has stopped, wholly or in part, or "".
func (s *State) StoppedWith(g *Group) string {
	for _, prerequisite := range config.Reachable(s.Prerequisites, g) {
		if prerequisite.Target == TargetStopped || len(prerequisite.StoppedResources()) > 0 {
			return prerequisite.Spec.Name
		}
	}
	return ""
}

// Interruptible reports whether a dependent has yet to be interrupted. A dependent in maintenance is not interrupted, not
// even after the maintenance if the prerequisite runs again by then.
func (s *State) Interruptible(g *Group) bool {
	return g.Owner != "" && g.Interrupted == "" && !s.IsLeftToOperator(g)
}

// interrupt marks a dependent to be stopped, even if the prerequisite recovers before the stop. cause says what has
// happened to the prerequisite.
func (s *State) interrupt(g, prerequisite *Group, cause string) {
	if s.Interruptible(g) {
		g.Interrupted = fmt.Sprintf("it depends on %s, and %s", prerequisite.Spec.Name, cause)
	}
}

func (s *State) interruptDependents(prerequisite *Group, cause string) {
	for _, g := range s.Dependents(prerequisite) {
		s.interrupt(g, prerequisite, cause)
	}
}

// interruptAfterHeal handles a group that a node keeps when a partition heals. A dependent has been using the instance
// of the prerequisite on the same side of the partition. So the dependent restarts if the two groups are kept on
// different nodes.
func (s *State) interruptAfterHeal(kept *Group) {
	const cause = "that group stays on the other side of the partition"
	for _, g := range s.Dependents(kept) {
		if g.Owner != kept.Owner {
			s.interrupt(g, kept, cause)
		}
	}
	for _, prerequisite := range s.Prerequisites(kept) {
		if prerequisite.Owner != kept.Owner {
			s.interrupt(kept, prerequisite, cause)
		}
	}
}

// DependentsStopTime returns how long the dependents of a group may take to stop: the sum of the timeouts along the
// slowest chain, plus extra for each group in the chain. Results are memoized in cache, which must not be nil.
func (s *State) DependentsStopTime(g *Group, extra time.Duration, cache map[*Group]time.Duration) time.Duration {
	if longest, ok := cache[g]; ok {
		return longest
	}
	cache[g] = 0 // ends the recursion in a cycle
	var longest time.Duration
	for _, d := range s.Dependents(g) {
		own := d.Spec.StopBudget() + HooksTimeout(&d.Spec.Hooks) + extra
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

// HooksTimeout returns how long a planned stop or a start may wait for hooks. That is the time for two hooks, because
// the previous hook may still be running.
func HooksTimeout(hooks *config.GroupHooks) time.Duration {
	if !hooks.Any() {
		return 0
	}
	return 2 * hooks.EffectiveTimeout()
}
