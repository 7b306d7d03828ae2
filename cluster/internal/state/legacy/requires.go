package legacy

import (
	"fmt"

	"haven/cluster/api"
	"haven/config"
)

// EffectiveRequires returns what a takeover waits for: the stricter of the granted and the configured value.
func (g *Group) EffectiveRequires() config.Requires {
	if g.Index == 0 {
		return g.Spec.Requires
	}
	return Stricter(g.Requires, g.Spec.Requires)
}

// RequiresPending reports whether the group has an owner, and a stricter requires that is not guaranteed yet.
func (g *Group) RequiresPending() bool { return g.Owner != "" && g.EffectiveRequires() != g.Requires }

// Stricter returns the value of requires that makes other nodes wait longer before a takeover.
func Stricter(a, b config.Requires) config.Requires {
	if a == config.RequiresFencing || b == config.RequiresNothing {
		return a
	}
	return b
}

// RequiresRecord raises the granted requires of Group to the configured value.
type RequiresRecord struct {
	Group  string `json:"g,omitempty"`
	Prev   uint64 `json:"p,omitempty"`  // the Index of the group
	Config uint64 `json:"ci,omitempty"` // the entry of the configuration that the owner has confirmed
}

func (r *RequiresRecord) apply(s *State, _ entryInfo) (api.Notice, bool) {
	g := s.Groups[r.Group]
	if g == nil || g.Index != r.Prev || s.ConfigIndex != r.Config || !g.RequiresPending() {
		return api.Notice{}, false
	}
	g.Requires = g.EffectiveRequires()
	n := api.Notice{Level: api.LevelInfo, Kind: api.NoticeRequires, Group: r.Group, Node: g.Owner}
	n.Text = fmt.Sprintf("%s now requires %s, and keeps running on %s", r.Group, g.Requires, g.Owner)
	return n, true
}
