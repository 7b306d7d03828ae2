// Package lifecycle has the tables in which the core lists the transitions of a life cycle, such as that of a resource on a
// node.
package lifecycle

import (
	"fmt"
	"slices"
)

// Transition says that an event leads from any of several phases to another, or that those phases ignore the event.
type Transition[Phase, Event comparable] struct {
	From   []Phase
	On     Event
	To     Phase
	Ignore bool // the event is expected in these phases, and changes nothing; To is not set
}

// Table lists all events that each phase of a life cycle expects. The life cycle begins in the zero Phase. A Table is
// never modified.
type Table[Phase, Event comparable] []Transition[Phase, Event]

// Next returns the phase that follows an event. An event that the table does not list for the phase leaves the phase
// unchanged too, but shows a mistake in the table or in its caller. It is passed to onDefect, unless that is nil.
func (t Table[Phase, Event]) Next(phase Phase, event Event, onDefect func(error)) Phase {
	for _, transition := range t {
		if transition.On != event || !slices.Contains(transition.From, phase) {
			continue
		}
		if transition.Ignore {
			return phase
		}
		return transition.To
	}
	if onDefect != nil {
		onDefect(fmt.Errorf("%[1]T(%#[1]v) neither handles nor ignores %[2]T(%#[2]v)", phase, event))
	}
	return phase
}
