package coordinator

import "haven/cluster/internal/state"

// nodeRunningHooks returns the node whose hooks a group waits for after a planned stop, or "". People stop services
// in them. A takeover never waits: then the group still has its owner, or that node is silent.
func (c *Coordinator) nodeRunningHooks(g *state.Group) string {
	p := c.peers[g.Last]
	awaitsHooks := g.Owner == "" && p != nil && p.report[g.Spec.Name].AwaitHooks
	if !awaitsHooks || g.Last != c.Self && c.isSilent(g.Last) {
		return ""
	}
	c.PendingTimers++
	return g.Last
}
