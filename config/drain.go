package config

import (
	"slices"
	"time"
)

// DefaultDrainTimeout and MaxDrainTimeout limit how long connections stay on a former owner. A shutdown waits for that.
const (
	DefaultDrainTimeout = time.Minute
	MaxDrainTimeout     = 10 * time.Minute
)

// DrainTimeoutOf returns how long the connections to a group's virtual IPs may stay on the former owner after a planned
// move. Zero means that they are reset at once.
func (c *Cluster) DrainTimeoutOf(g *Group) time.Duration {
	switch {
	case g.HasOneWriter():
		return 0
	case g.DrainTimeout != nil:
		return *g.DrainTimeout
	case c.servesAlikeEverywhere(g):
		return DefaultDrainTimeout
	}
	return 0
}

// HasOneWriter reports whether the group has storage or a database, which only its owner may write.
func (g *Group) HasOneWriter() bool {
	return g.HoldsData() || slices.ContainsFunc(g.Resources, func(r Resource) bool { return r.DatabaseServer() != "" })
}

// servesAlikeEverywhere reports whether a former owner is known to serve its clients as well as the new one. That is
// unknown if the group has only addresses. It is not so for the masters of a dual master, which have a strict check or a
// well-known name, nor for a proxy whose backend moves with the group.
func (c *Cluster) servesAlikeEverywhere(g *Group) bool {
	isDatabase := func(name string) bool {
		service, _ := c.ServiceCheck(name)
		return (&Resource{Agent: service.Everywhere}).DatabaseServer() != ""
	}
	isStrict := func(need Need) bool { return need.Strict }
	mayServe := func(r Resource) bool { return !r.Address && r.Timer() == "" }
	return len(g.Everywhere) > 0 && !slices.ContainsFunc(g.Everywhere, isDatabase) &&
		!slices.ContainsFunc(g.Needs, isStrict) && !slices.ContainsFunc(g.Resources, mayServe)
}
