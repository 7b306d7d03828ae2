package coordinator

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
)

// decideStrayStorage records the storage that other nodes than the owner have found active, and whether the owner has had
// it at the same time. A stop ends such a double mount, but not the damage that it may have done, so the log keeps it.
func (c *Coordinator) decideStrayStorage(g *state.Group) {
	name := g.Spec.Name
	for _, node := range g.Spec.Nodes {
		for _, stray := range c.peers.report(node, name).StrayStorage {
			if node == g.Owner || g.KnowsStrayStorage(stray.Resource, node, stray.Found) {
				continue
			}
			has, known := c.ownerHasStorage(g, stray.Resource)
			if !known {
				continue // the node keeps reporting its find
			}
			r := &state.StrayStorageRecord{Group: name, Resource: stray.Resource, Node: node, Found: stray.Found}
			if has {
				r.Owner = g.Owner
			}
			c.proposeOnce(r)
		}
	}
}

// ownerHasStorage reports whether a resource is active on the owner of its group, or was found active there after a boot,
// as when all nodes have it in their fstab.
//
// An owner in maintenance monitors nothing, and an administrator may have moved the storage away from it. So its report of
// running storage counts only after the probes at the end of that mode.
func (c *Coordinator) ownerHasStorage(g *state.Group, resource string) (has, known bool) {
	report := c.ownersReport(g)
	if slices.ContainsFunc(report.StrayStorage, func(x protocol.StrayStorage) bool { return x.Resource == resource }) {
		return true, true
	}
	i := slices.IndexFunc(report.Resources, func(r api.ResourceStatus) bool { return r.Name == resource })
	if i < 0 || report.Resources[i].State == api.ResourceUnknown {
		return false, false
	}
	if r := report.Resources[i]; r.State != api.ResourceRunning || r.FoundStopped {
		return false, true
	}
	owner := c.log.State.Node(g.Owner)
	isUnmonitored := c.log.State.Maintenance || g.Maintenance || owner.Maintenance || owner.ThawIndex > 0
	return true, !isUnmonitored
}
