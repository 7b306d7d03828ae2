package coordinator

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
)

// shortage returns the shortage that keeps a node from starting the group, or "". An owner on which it
// may be running has nothing to start.
func (pl *placer) shortage(g *state.Group, node string) string {
	p := pl.coordinator.peers[node]
	if p == nil || pl.mayBeRunning(g, node) {
		return ""
	}
	return p.Shortage.Text
}

// mayBeRunning reports whether the node is the owner, and runs the group or has not said yet whether it does.
func (pl *placer) mayBeRunning(g *state.Group, node string) bool {
	p := pl.coordinator.peers[node]
	return p != nil && node == g.Owner && slices.Contains([]api.GroupState{api.GroupRunning, api.GroupUnknown, ""}, p.report[g.Spec.Name].State)
}

// noteShortage logs a change of a node's shortage. The coordinator does it, because that node may be
// unable to send an alert.
func (c *Coordinator) noteShortage(node string, p *peer) {
	switch was := p.notedShortage; {
	case was == p.Shortage:
	case p.Shortage.Text == "":
		c.NotePeer(api.LevelWarn, api.NoticeShortage, node, "the shortage on %s is over", node)
	default:
		c.NotePeer(api.LevelError, api.NoticeShortage, node, "%s %s; on that node: %s", node, p.Shortage.Text, p.Shortage.Fix)
	}
	p.notedShortage = p.Shortage
}
