package config

import (
	"slices"
	"strings"
)

// Timer returns the name of the systemd timer that the resource is, or "".
func (r *Resource) Timer() string {
	if !strings.HasSuffix(r.Agent, ".timer") {
		return ""
	}
	return strings.TrimPrefix(r.Agent, "systemd:")
}

// HasTimers reports whether any resource of the group is a systemd timer.
func (g *Group) HasTimers() bool {
	return slices.ContainsFunc(g.Resources, func(r Resource) bool { return r.Timer() != "" })
}
