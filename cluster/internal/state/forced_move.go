package state

import (
	"cmp"
	"slices"

	"haven/cluster/api"
)

// ForcedMove records what an operator has accepted by forcing the current move. Consent to a loss of data is not
// recorded here, because that consent holds only for the grant in the same entry as the request.
type ForcedMove struct {
	Index uint64 `json:"index"` // of the request
	// IgnoredChecks names the checks that did not pass on the target at the time of the request, and have not passed since.
	IgnoredChecks []string `json:"ignored_checks,omitempty"`
}

// IsForcedTo reports whether a forced move to the node is in effect. A forced move waits neither until gossip stops
// suspecting the node, nor for the preparation of a switchover.
func (g *Group) IsForcedTo(node string) bool {
	return g.ForcedMove != nil && g.Moved == node && node != ""
}

// IgnoresCheck reports whether an operator has accepted that a check fails on the node.
func (g *Group) IgnoresCheck(node, check string) bool {
	return g.IsForcedTo(node) && slices.Contains(g.ForcedMove.IgnoredChecks, check)
}

// HasArrived reports whether the target of the move has been granted the group.
func (g *Group) HasArrived() bool { return g.Moved == cmp.Or(g.Owner, g.Last) }

// IsGrantedByForce reports whether the owner has its grant from a forced move that gives up data. Only such a move is in
// one entry with its grant.
func (g *Group) IsGrantedByForce() bool {
	return g.IsForcedTo(g.Owner) && g.ForcedMove.Index == g.Index
}

// ForcedMoveRecord reduces what the forced move of Group overrides, or cancels that move. Without IgnoredChecks and a
// Cancellation, an ordinary move remains.
type ForcedMoveRecord struct {
	Group         string   `json:"g,omitempty"`
	Prev          uint64   `json:"p,omitempty"` // the Index of the ForcedMove
	IgnoredChecks []string `json:"c,omitempty"` // the checks that remain ignored
	Cancellation  string   `json:"y,omitempty"` // if set, why the move is cleared
}

func (r *ForcedMoveRecord) apply(s *State, _ entryInfo) (api.Notice, bool) {
	g := s.Groups[r.Group]
	if g == nil || !g.IsForcedTo(g.Moved) || g.ForcedMove.Index != r.Prev {
		return api.Notice{}, false
	}
	g.ForcedMove = nil
	if len(r.IgnoredChecks) > 0 {
		g.ForcedMove = &ForcedMove{Index: r.Prev, IgnoredChecks: r.IgnoredChecks}
	}
	if r.Cancellation == "" {
		return api.Notice{}, true
	}
	g.Moved = ""
	g.TimedMove = nil
	return api.Notice{Level: api.LevelWarn, Kind: api.NoticeRequest, Group: r.Group, By: "haven", Text: r.Cancellation}, true
}
