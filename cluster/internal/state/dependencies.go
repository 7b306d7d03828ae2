package state

import (
	"fmt"
	"time"

	"haven/cluster/api"
	"haven/config"
)

// A group that runs after another one is its dependent; the other one is its prerequisite. Three rules order them:
//
//   - A dependent is granted, and starts a resource, only while its prerequisites are reported running.
//   - A planned stop of a prerequisite waits until its dependents are known to have stopped.
//   - When a prerequisite is known to be down, the log interrupts its dependents. They are released, and granted again
//     by the first rule. The recovery of the prerequisite does not wait for that.
//
// A prerequisite whose state is unknown, as after an election, causes neither a start nor a stop. The coordinator
// enforces these rules.

// InterruptRecord marks the dependents of Group to be stopped. Only their releases appear in the history.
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

// StoppedWith returns a direct or indirect prerequisite of g that an operator has stopped, or "".
func (s *State) StoppedWith(g *Group) string {
	for _, prerequisite := range config.Reachable(s.Prerequisites, g) {
		if prerequisite.Target == TargetStopped {
			return prerequisite.Spec.Name
		}
	}
	return ""
}

// Interruptible reports whether a dependent has yet to be interrupted. A frozen one is not interrupted, not even
// after its maintenance if the prerequisite runs again by then.
func (s *State) Interruptible(g *Group) bool {
	return g.Owner != "" && g.Interrupted == "" && !s.Frozen(g)
}

// interrupt marks a dependent to be stopped, even if its prerequisite recovers before that. cause is a sentence
// about the prerequisite.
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

// interruptAfterHeal handles a group that a node keeps when a partition heals. Each side has run its dependents
// after its own instance of the prerequisite. So a dependent restarts if the two are kept on different sides.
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
// slowest chain, plus extra for each group in it. It memoizes its results in cache, which must not be nil.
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

// HooksTimeout returns how long a planned stop, or a start, may wait for hooks: for its own, and the one before it.
func HooksTimeout(hooks *config.GroupHooks) time.Duration {
	if !hooks.Any() {
		return 0
	}
	return 2 * hooks.EffectiveTimeout()
}
