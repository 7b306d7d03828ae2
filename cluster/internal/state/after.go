package state

import (
	"fmt"

	"haven/cluster/api"
	"haven/config"
)

// A group that runs after another one is its dependent; the other one is its prerequisite. Three rules order them:
//
//   - A dependent is granted, and starts a resource, only while its prerequisites are reported running (awaitedBy).
//   - A prerequisite is stopped on purpose only when its dependents are known to have stopped (stopsDependents).
//   - When a prerequisite is known to be down, the log interrupts its dependents. They are released, and granted again
//     by the first rule. The recovery of the prerequisite does not wait for that.
//
// Between "reported running" and "known to be down" lies doubt, as after an election. It starts nothing and stops nothing.

// Prerequisites returns the groups that g names in after.
func (s *State) Prerequisites(g *Group) (all []*Group) {
	for _, name := range g.Spec.After {
		if first := s.Groups[name]; first != nil { // a removed group may name one that is forgotten
			all = append(all, first)
		}
	}
	return all
}

// Dependents returns the groups that name g in after. Callers must not modify the slice.
func (s *State) Dependents(g *Group) []*Group { return s.index().dependents[g.Spec.Name] }

// StoppedWith returns a group that is stopped by order, and that g runs after; or "".
func (s *State) StoppedWith(g *Group) string {
	for _, first := range config.Reachable(s.Prerequisites, g) {
		if !first.Wanted && !first.Removed {
			return first.Spec.Name
		}
	}
	return ""
}

// Interruptible reports whether a dependent has yet to be interrupted. One in maintenance is left alone, also afterwards,
// if its prerequisite runs again by then.
func (s *State) Interruptible(g *Group) bool {
	return g.Owner != "" && g.Interrupted == "" && !s.Frozen(g)
}

// interrupt has a dependent stopped, even if its prerequisite runs again before that. cause is a sentence about the prerequisite.
func (s *State) interrupt(g, first *Group, cause string) {
	if s.Interruptible(g) {
		g.Interrupted = fmt.Sprintf("it runs after %s, and %s", first.Spec.Name, cause)
	}
}

func (s *State) interruptDependents(first *Group, cause string) {
	for _, g := range s.Dependents(first) {
		s.interrupt(g, first, cause)
	}
}

// interruptAfterHeal is for a group that a node keeps when two lineages meet. Each side has run its dependents after
// its own copy of the prerequisite. So a dependent starts again if it is kept on one side, and the prerequisite on the other.
func (s *State) interruptAfterHeal(kept *Group) {
	const cause = "that is kept on the other side of the partition"
	for _, g := range s.Dependents(kept) {
		if g.Owner != kept.Owner {
			s.interrupt(g, kept, cause)
		}
	}
	for _, first := range s.Prerequisites(kept) {
		if first.Owner != kept.Owner {
			s.interrupt(kept, first, cause)
		}
	}
}

// InterruptRecord has the dependents of Group stopped. It adds nothing to the history: their releases do.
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
