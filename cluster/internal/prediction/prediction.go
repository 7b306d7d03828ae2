// Package prediction says what the coordinator would do: after the loss of a node (what-if, and each group's failover
// target in the status), after commands (dry runs), and with a new configuration.
//
// The package runs the real rules on a [coordinator.Sandbox], which cannot write to the log. So a prediction may also
// weigh evidence that is too weak for a decision; see withRisks. Nothing in this package is safe for concurrent use.
package prediction

import (
	"fmt"

	"haven/cluster/api"
	"haven/cluster/internal/coordinator"
	"haven/cluster/internal/state"
)

// Predictor implements [coordinator.Predictor].
type Predictor struct{}

// prediction is a sandbox with a changed state or configuration.
type prediction struct{ coordinator.Sandbox }

// WhatIf predicts what happens to each group if a node loses power now. It changes nothing.
func (Predictor) WhatIf(c coordinator.Rules, node string) *api.RequestResult {
	if c.PresenceOf(node) != coordinator.Present {
		return state.Refuse(api.CodeUnsatisfied,
			"%s is not online: haven status --why shows where the groups are running without it", node)
	}
	res := &api.RequestResult{Text: "nothing was changed: this is what would happen", Node: node}
	l := predictLoss(c, node)
	for _, g := range c.State.OrderedGroups() {
		res.Changes = append(res.Changes, l.predict(g))
	}
	return res
}

// transition makes a predicted transition. The caller adds the group.
func transition(what api.TransitionKind, to, format string, a ...any) api.Transition {
	return api.Transition{What: what, To: to, Text: fmt.Sprintf(format, a...)}
}
