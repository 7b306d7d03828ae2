package alerts

import (
	"haven/cluster/api"
	"haven/config"
	"haven/director"
)

// FromDirector converts an event of a director on this node. A server that is
// down is a condition, and so are the director's other problems.
func FromDirector(d director.Event, node string) Event {
	e := Event{
		Kind:     config.AlertDirector,
		What:     string(d.Kind),
		Level:    d.Level,
		Group:    d.Group,
		Resource: d.Resource,
		Node:     node,
		Text:     d.Text,
		Output:   d.Output,
		Fields:   map[string]string{"director": d.Director},
	}
	hasVirtual := d.Virtual != (config.Virtual{})
	if hasVirtual {
		e.Fields["virtual"] = d.Virtual.String()
	}
	if d.Server.Addr().IsValid() {
		e.Fields["server"] = d.Server.String()
	}
	setCondition := func(what string, resolved bool) {
		e.Condition = DirectorPrefix(d.Group) + d.Resource + "\n" + d.Director + "\n" + what
		if hasVirtual {
			e.Condition += "\n" + d.Virtual.String()
		}
		if resolved {
			e.resolve(higher(e.Level, config.AlertWarn)) // the Alerter raises it if it knows the problem
		}
	}
	switch d.Kind {
	case director.EventServerUp, director.EventServerDown:
		e.Kind = config.AlertServer
		e.What = "down"
		if d.Kind == director.EventServerUp {
			e.What = "up"
		}
		setCondition("server "+d.Server.String(), d.Kind == director.EventServerUp)
	case director.EventQuorumDown, director.EventQuorumUp:
		setCondition("quorum", d.Kind == director.EventQuorumUp)
	case director.EventFallbackIn, director.EventFallbackOut:
		setCondition("fallback", d.Kind == director.EventFallbackOut)
	case director.EventTrouble, director.EventRecovered:
		setCondition("trouble", d.Kind == director.EventRecovered)
	}
	return e
}

// DirectorPrefix returns the prefix, for Forget, of the conditions of a
// group's directors.
func DirectorPrefix(group string) string { return "director\n" + group + "\n" }

// isDirectorNotice reports whether a notice has come from a director, which sends a
// more detailed event itself.
func isDirectorNotice(kind api.NoticeKind) bool {
	switch director.EventKind(kind) {
	case director.EventServerUp, director.EventServerDown, director.EventQuorumUp,
		director.EventQuorumDown, director.EventFallbackIn, director.EventFallbackOut,
		director.EventDrifted, director.EventTrouble, director.EventRecovered, director.EventRefused, director.EventReread:
		return true
	}
	return false
}
