package state

import (
	"slices"

	"haven/cluster/api"
	"haven/config"
)

// Most configurations are active as soon as they are committed, and each node follows when it learns of them. That is
// not safe for a configuration that moves resources between groups, or changes what the silence of a node proves
// (settings.go). Such a configuration has a Scope, and takes three steps:
//
//  1. It becomes pending, and every node in its scope confirms that.
//  2. The resources that cannot keep running are stopped, under the active configuration.
//  3. An ActivateConfigRecord makes it active.
//
// Until the last step, the active configuration applies. If a node in the scope stops responding, the pending
// configuration is canceled, and the groups fail over as usual.

// Scope is what a configuration has to prepare before it can become active. It is empty for most.
type Scope struct {
	// Nodes must respond, unless they have shut down or were fenced.
	Nodes []string `json:"nodes,omitempty"`
	// Groups has the groups that exchange resources, by their names in the active and in the next configuration.
	Groups map[string]Regrouped `json:"groups,omitempty"`
	// Requires has the next value of requires for the groups of the active configuration in which that changes.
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

// PendingScope returns the scope of the pending configuration, which is empty if there is none.
func (s *State) PendingScope() Scope {
	if s.Pending == nil {
		return Scope{}
	}
	return s.Pending.Scope
}

// PreparingIndex returns the entry of the pending configuration if that has a scope, or 0.
func (s *State) PreparingIndex() uint64 {
	if s.PendingScope().IsEmpty() {
		return 0
	}
	return s.Pending.Index
}

// CancelConfigRecord discards the pending configuration, because it cannot be prepared now. If it stayed
// pending, it could take effect much later, in a situation that the operator has never seen.
type CancelConfigRecord struct {
	Prev   uint64 `json:"p,omitempty"` // the entry of that configuration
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
