package cluster

import (
	"haven/cluster/api"
	"haven/cluster/internal/gossip"
	"haven/cluster/protocol"
)

// handleGossip stores memberlist's newest view, which changes the status and the predictions. The coordinator decides
// again only if a move may depend on the change.
func (c *Core) handleGossip(ev protocol.Gossip) {
	old := c.step.Gossip
	c.step.Gossip = gossip.View(ev)
	c.step.Changed = true
	if c.coordinator != nil && !old.SameTopology(c.step.Gossip) {
		c.coordinator.GossipChanged(old)
	}
	c.publish(c.gossipHistory.Update(c.step.Gossip, c.step.Now))
}

func (c *Core) publish(notices []api.Notice) {
	for _, n := range notices {
		c.step.Publish(n, "%s", n.Text)
	}
}

// hasLeft reports whether the log says that a node has shut down cleanly.
func (c *Core) hasLeft(node string) bool {
	if !c.consensus.Log.HasState() {
		return false
	}
	n := c.consensus.Log.State.Node(node)
	return !n.Joined && n.FencedBoot == ""
}
