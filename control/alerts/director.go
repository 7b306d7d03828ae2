package alerts

import (
	"haven/agents/ipvs/director"
	"haven/config"
)

// FromDirector converts a one-off event of a director on this node. ok is false for the beginning or the end of a
// condition, such as a server that is down: the tracker sends the alerts for conditions.
func FromDirector(d director.Event, node string) (e Event, ok bool) {
	if d.Kind != director.EventDrifted && d.Kind != director.EventReread {
		return e, false
	}
	return Event{
		Kind:     config.AlertDirector,
		What:     string(d.Kind),
		Level:    d.Level,
		Group:    d.Group,
		Resource: d.Resource,
		Node:     node,
		Text:     d.Text,
		Output:   d.Output,
		Fields:   map[string]string{"director": d.Director},
	}, true
}
