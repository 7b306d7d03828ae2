package prediction

import (
	"fmt"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/coordinator"
	"haven/cluster/internal/state"
	"haven/config"
	"haven/internal/phrase"
)

// This file describes changed settings that neither stop nor start a group, and that a dry run would otherwise omit.

// previewTiming says when the timing of the next configuration would take effect, if it differs from the active timing.
func previewTiming(c coordinator.Rules, next *config.Cluster) []api.Transition {
	active, goal := c.State.Config.Timing(), next.Timing()
	if active == goal {
		return nil
	}
	text := fmt.Sprintf("%s replace %s without affecting any group; they take effect when every node has confirmed them", goal, active)
	if left := c.Member.LongestGrace() - active.Shorter(goal).Grace(c.Member.Slack()); left >= time.Second {
		text += fmt.Sprintf(", in about %s (the current leases must expire first)", config.FormatDuration(left.Round(time.Second)))
	}
	return []api.Transition{{What: api.TransitionTiming, Text: text}}
}

// previewProtection says when the changes of requires and of the watchdog in the next configuration take effect.
func previewProtection(s *state.State, next *config.Cluster) (changes []api.Transition) {
	add := func(group, text string) {
		changes = append(changes, api.Transition{What: api.TransitionProtection, Group: group, Text: text})
	}
	for _, def := range next.Groups {
		if g := s.Groups[def.Name]; g != nil && g.Owner != "" && def.Requires != g.Spec.Requires {
			add(def.Name, fmt.Sprintf("%s will require %s once its nodes have confirmed it; no restart is needed", def.Name, def.Requires))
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
