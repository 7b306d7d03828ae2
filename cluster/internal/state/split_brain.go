package state

import (
	"slices"
	"time"

	"haven/config"
)

// HasData reports whether a group has shared or replicated storage, or a database.
func (g *Group) HasData() bool {
	return slices.ContainsFunc(g.Spec.Resources, func(r config.Resource) bool { return r.Exclusive || r.Replicated })
}

// FormatMillis formats a duration in milliseconds, rounded to a tenth of a second.
func FormatMillis(ms int64) string {
	return (time.Duration(ms) * time.Millisecond).Round(100 * time.Millisecond).String()
}
