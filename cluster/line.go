package cluster

import (
	"net/netip"

	"haven/config"
)

// NewAddresses returns, by group, the addresses that a running group is about to get and that no grant has yet. Whoever
// answers for one is outside the cluster. An inspection reports that as a problem, so the group keeps its old line.
func (c *Core) NewAddresses() (all map[string][]config.Resource) {
	if !c.consensus.Log.HasState() {
		return nil
	}
	s := c.consensus.Log.State
	var granted map[netip.Addr]bool
	for name, g := range s.Groups {
		if !g.Redefined() {
			continue
		}
		if all == nil {
			all = map[string][]config.Resource{}
			granted = s.GrantedAddresses()
		}
		for _, r := range g.Spec.Resources {
			if a, ok := r.ServiceAddress(); ok && !granted[a] {
				all[name] = append(all[name], r)
			}
		}
	}
	return all
}
