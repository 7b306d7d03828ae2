package alerts

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/config"
)

// recoveryDebounce is how long a check must pass again before its recovery is
// reported.
const recoveryDebounce = time.Minute

// checkEvents returns events for this node's own checks: a failure, a higher
// severity, or a recovery.
func (s *Notices) checkEvents(st *api.Status) []Event {
	var events []Event
	recovered := maps.Clone(s.failing)
	for _, c := range st.Checks {
		if c.Node != s.node || c.State == api.CheckOK {
			continue
		}
		delete(recovered, c.Name)
		if c.State != api.CheckFailed {
			continue
		}
		level, stuck := severity(st, c)
		if s.failing[c.Name].AtLeast(level) {
			continue
		}
		s.failing[c.Name] = level
		e := s.checkEvent(c.Name, "failed", "is failing")
		e.Level = level
		e.Cause = c.Reason
		e.Output = c.Output
		if stuck != "" {
			e.Impact = stuck + " needs this check, and no other node can take it over"
		}
		e.Fix = "repair what the check tests; haven check shows its result on each node"
		events = append(events, e)
	}
	for _, check := range slices.Sorted(maps.Keys(recovered)) {
		delete(s.failing, check)
		e := s.checkEvent(check, "recovered", "is passing again")
		e.resolve(recovered[check])
		events = append(events, e)
	}
	return events
}

func (s *Notices) checkEvent(check, what, state string) Event {
	return Event{
		Kind:      config.AlertCheck,
		What:      what,
		Node:      s.node,
		Text:      fmt.Sprintf("check %s %s on %s", check, state, s.node),
		Fields:    map[string]string{"check": check},
		Condition: "check\n" + check,
		Debounce:  recoveryDebounce,
	}
}

// severity returns the level for a failing check, and a group that needs the
// check but cannot move away.
func severity(st *api.Status, c api.CheckStatus) (level config.AlertLevel, stuck string) {
	if slices.ContainsFunc(st.Nodes, func(n api.NodeStatus) bool { return n.Name == c.Node && n.State != api.NodeOnline }) {
		return config.AlertInfo, "" // an operator is working on the node
	}
	for _, g := range st.Groups {
		needed := slices.ContainsFunc(g.Needs, func(n config.Need) bool { return n.Check == c.Name && n.Weight == 0 })
		cannotLeave := g.ShouldRun() && g.Owner == c.Node && !g.Movable()
		if needed && st.Quorum && cannotLeave {
			return config.AlertError, g.Name
		}
	}
	return config.AlertWarn, ""
}
