package legacy

import (
	"fmt"

	"haven/cluster/api"
)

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
