package state

import (
	"fmt"

	"haven/cluster/api"
	"haven/config"
	"haven/internal/phrase"
)

// A stricter requires reaches a running group in two steps, without a restart. The other nodes wait longer as soon as
// the configuration is in force (EffectiveRequires). That alone is no guarantee: the owner may not know of it, and keep
// the group beyond its lease. So a RequiresRecord follows when it has confirmed the configuration.
//
// A weaker one waits for the next grant, because an owner that is cut off may rely on the old value.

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

// PreviewProtection returns when the changes of requires and of the watchdog in next take effect. They stop and
// start nothing, so a dry run would not show them otherwise.
func (s *State) PreviewProtection(next *config.Cluster) (changes []api.Transition) {
	add := func(group, text string) {
		changes = append(changes, api.Transition{What: api.TransitionProtection, Group: group, Text: text})
	}
	for _, def := range next.Groups {
		g := s.Groups[def.Name]
		switch {
		case g == nil || g.Owner == "" || def.Requires == g.Spec.Requires || def.Requires == g.Requires:
		case Stricter(g.Requires, def.Requires) == def.Requires:
			add(def.Name, fmt.Sprintf("%s will require %s once %s has confirmed it; no restart is needed",
				def.Name, def.Requires, g.Owner))
		default:
			add(def.Name, fmt.Sprintf("%s still requires %s until it is next moved or restarted", def.Name, g.Requires))
		}
	}

	var armed []string
	for _, n := range next.Nodes {
		if s.Node(n.Name).Watchdog > 0 {
			armed = append(armed, n.Name)
		}
	}
	before, after := s.Config.Watchdog, next.Watchdog
	differs := before.Device != after.Device || before.Timeout != after.Timeout || before.Enabled() != after.Enabled()
	if differs && len(armed) > 0 {
		add("", "the watchdog stays armed with its current settings on "+phrase.And(armed)+", until havend is stopped and started there")
	}
	return changes
}
