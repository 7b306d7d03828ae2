package state

import "fmt"

// recordDefect remembers an event that a phase of the group has not expected. The record that has caused the event is
// applied all the same, because a record keeps its meaning.
func (g *Group) recordDefect(err error) { g.defect = err }

// ReportDefects passes the events that the groups' phases have not expected to onDefect, and forgets them. It does nothing
// if onDefect is nil.
func (s *State) ReportDefects(onDefect func(error)) {
	if onDefect == nil {
		return
	}
	for name, g := range s.Groups {
		if g.defect != nil {
			onDefect(fmt.Errorf("group %s: %w", name, g.defect))
			g.defect = nil
		}
	}
}
