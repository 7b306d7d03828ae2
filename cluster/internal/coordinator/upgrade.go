package coordinator

import (
	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/internal/phrase"
)

// The upgrade from version 0.3.0; see upgrade.go in package state.

// checkUpgradeIsComplete keeps the cluster in maintenance while a node that still runs version 0.3.0 owns a group. That
// node is healthy but cannot be heard, so it would be fenced, or its groups would be started a second time.
func (c *Coordinator) checkUpgradeIsComplete(req *api.Request) *api.RequestResult {
	forCluster := req.Node == "" && req.Group == ""
	if !forCluster || !c.log.State.Maintenance {
		return nil
	}
	var owners []string
	for _, n := range c.consensus.Config().Nodes {
		if c.consensus.RunsLegacyVersion(n.Name) && c.ownsGroup(n.Name) {
			owners = append(owners, n.Name)
		}
	}
	if len(owners) == 0 {
		return nil
	}
	return state.Refuse(api.CodeUnsatisfied, "the maintenance mode must continue while Haven 0.3.0 runs groups on %s: "+
		"install the new version there, or run `haven node renew` there if it is installed already", phrase.And(owners))
}

func (c *Coordinator) ownsGroup(node string) bool {
	for _, g := range c.log.State.Groups {
		if g.Owner == node {
			return true
		}
	}
	return false
}
