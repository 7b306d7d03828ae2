package state

import "haven/config"

// KeepPolicy caches the results of Frozen and SurvivesLeaseExpiry, for the time in which this node
// has no lineage.
type KeepPolicy struct{ Frozen, InMaintenance, SurvivesLeaseExpiry bool }

// SurvivesLeaseExpiry reports whether a group keeps running on a node whose lease has ended.
func (g *Group) SurvivesLeaseExpiry(cfg *config.Cluster, node string) bool {
	switch {
	case cfg.NoQuorum == config.QuorumStop || WatchdogFenced(cfg, node):
		return false
	case g.Requires == config.RequiresFencing, cfg.UsesTwoNodeFencing():
		// Under two_node = "fence" all groups stay: the peer cannot decide before it has
		// fenced this node.
		return true
	}
	return g.Requires == config.RequiresNothing && cfg.NoQuorum == config.QuorumIgnore
}
