package state

import (
	"slices"

	"haven/cluster/api"
	"haven/config"
)

// Most configurations become active when committed, and each node follows on applying the entry. That is not safe for a
// configuration that moves resources between groups, or changes what the silence of a node proves (settings.go). Such a
// configuration has a Scope, and takes three steps:
//
//  1. The configuration becomes pending, and every node in the scope confirms having applied that entry.
//  2. The resources that cannot keep running are stopped, under the active configuration.
//  3. An ActivateConfigRecord makes the configuration active.
//
// Until the last step, the active configuration applies. If a node in the scope stops responding, the pending
// configuration is canceled, and the groups fail over as usual.

// Scope says what has to be prepared before a configuration can become active. Most configurations have an empty scope.
type Scope struct {
	// Nodes lists the nodes that must confirm the configuration. A node that has shut down or was fenced need not
	// confirm.
	Nodes []string `json:"nodes,omitempty"`
	// Groups has the groups that exchange resources, by their names in the active and in the next configuration.
	Groups map[string]Regrouped `json:"groups,omitempty"`
	// Requires has the next value of the setting requires, for each group of the active configuration whose value
	// changes.
	Requires map[string]config.Requires `json:"requires,omitempty"`
}

// IsEmpty reports whether the configuration needs no preparation.
func (sc Scope) IsEmpty() bool { return len(sc.Nodes) == 0 }

// ScopeOf returns the scope that a configuration would have if it were offered now.
func (s *State) ScopeOf(next *config.Cluster) Scope { return s.scopeOf(s.compare(next)) }

func (s *State) scopeOf(c *comparison) Scope {
	scope := Scope{Groups: s.planRegrouping(c)}
	for name := range scope.Groups {
		if g := s.Groups[name]; g != nil {
			scope.Nodes = slices.Concat(scope.Nodes, g.Spec.Nodes, g.MayRunOnNodes)
		}
	}
	s.addSettings(&scope, &c.next)
	slices.Sort(scope.Nodes)
	scope.Nodes = slices.Compact(scope.Nodes)
	return scope
}

// PendingScope returns the scope of the pending configuration, or an empty scope if no configuration is pending.
func (s *State) PendingScope() Scope {
	if s.Pending == nil {
		return Scope{}
	}
	return s.Pending.Scope
}

// PreparingIndex returns the entry of the pending configuration that the nodes have to prepare, or 0 if the pending
// scope is empty.
func (s *State) PreparingIndex() uint64 {
	if s.PendingScope().IsEmpty() {
		return 0
	}
	return s.Pending.Index
}

// CancelConfigRecord discards a pending configuration that cannot be prepared now. The configuration could otherwise
// take effect much later, in a situation that the operator has never seen.
type CancelConfigRecord struct {
	Prev   uint64 `json:"p,omitempty"` // the entry of the pending configuration
	Reason string `json:"y,omitempty"`
}

func (r *CancelConfigRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	if s.Pending == nil || s.Pending.Index != r.Prev {
		return api.Notice{}, false
	}
	n := api.Notice{Level: api.LevelWarn, Kind: api.NoticeCanceled, Digest: s.Pending.Digest}
	n.Text = "configuration " + s.Pending.Digest + " is canceled: " + r.Reason
	s.cancelPending(at.index, &s.Config)
	return n, true
}
