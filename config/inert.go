package config

import "slices"

// Inert reports whether the cluster only observes, as in a trial beside another cluster manager. Nothing in its
// configuration serves clients or acts on a node, so the cluster conflicts with no other manager, and no shutdown can
// do harm. The public part of a configuration, which is all that a witness has, is always inert.
func (c *Cluster) Inert() bool {
	startsUnits := slices.ContainsFunc(c.Checks, func(check ServiceCheck) bool { return check.Everywhere != "" })
	if startsUnits || len(c.Directors) > 0 || len(c.Fencing) > 0 || c.Watchdog.Enabled() {
		return false
	}
	acts := func(r Resource) bool { return !r.Describe().Inert }
	for _, g := range c.Groups {
		if g.Hooks.Any() || slices.ContainsFunc(g.Resources, acts) {
			return false
		}
	}
	return true
}
