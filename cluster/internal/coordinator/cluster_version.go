package coordinator

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/internal/phrase"
)

const aboutClusterVersion = "cluster version"

// decideClusterVersion raises the cluster version when all members support a newer one. It asks for the present daemon of
// each member, because one that is offline may be going back to the earlier version. A pending configuration may add a
// member.
func (c *Coordinator) decideClusterVersion() {
	s := c.log.State
	members := c.consensus.NodeNames()
	common := c.consensus.CommonVersion(members)
	if common <= s.ClusterVersion || s.Pending != nil {
		return
	}
	isMissing := func(node string) bool { return c.presenceOf(node) != Present }
	if !slices.ContainsFunc(members, isMissing) {
		c.proposeOnce(&state.UpgradeRecord{Version: common})
	}
}

// upgradeFrom040 proposes the first record after version 0.4.0, which gives all nodes this coordinator's state. It waits
// for no member, because the old version cannot take part any more.
func (c *Coordinator) upgradeFrom040() {
	if c.log.Applied == c.log.Last() && !c.isProposed(aboutClusterVersion) {
		c.proposeOnce(&state.UpgradeRecord{Version: api.NewestVersion, State: c.log.State.Marshal(), Prev: c.log.Applied})
	}
}

// checkReady keeps the cluster in maintenance while a node runs version 0.4.0. That node is healthy but cannot answer, so
// it would be fenced.
func (c *Coordinator) checkReady(req *api.Request) *api.RequestResult {
	nodes := slices.DeleteFunc(c.consensus.MembersWith040(), c.consensus.IsWitness)
	if len(nodes) == 0 || req.Node != "" || req.Group != "" || !c.log.State.Maintenance {
		return nil
	}
	return state.Refuse(api.CodeUnsatisfied, "the maintenance must continue while Haven 0.4.0 is running on %s: install the new "+
		"version there, or run `haven node renew` there if it is installed already", phrase.And(nodes))
}
