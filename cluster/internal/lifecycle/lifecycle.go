// Package lifecycle has the tables in which the core lists the transitions of a life cycle, such as that of a resource on a
// node.
package lifecycle

import "slices"

// Transition says that an event leads from any of several phases to another.
type Transition[Phase, Event comparable] struct {
	From []Phase
	On   Event
	To   Phase
}

// Table lists all transitions of a life cycle, which begins in the zero Phase. A Table is never modified.
type Table[Phase, Event comparable] []Transition[Phase, Event]

// Next returns the phase that follows an event. An event that the table does not list for a phase leaves it unchanged.
func (t Table[Phase, Event]) Next(phase Phase, event Event) Phase {
	for _, transition := range t {
		if transition.On == event && slices.Contains(transition.From, phase) {
			return transition.To
		}
	}
	return phase
}
