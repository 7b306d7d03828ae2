package coordinator

import (
	"fmt"

	"haven/cluster/api"
	"haven/cluster/internal/state"
)

// nodeRunningHooks returns the node whose stop hook a group waits for after a planned stop, or "". The wait is needed
// because administrators stop services in that hook. A failover never waits, because either the group still has an
// owner or the last owner is silent.
func (c *Coordinator) nodeRunningHooks(g *state.Group) string {
	awaitsHooks := g.Owner == "" && c.peers.report(g.Last, g.Spec.Name).AwaitHooks
	if !awaitsHooks || g.Last != c.Self && c.isSilent(g.Last) {
		return ""
	}
	return g.Last
}

// groupsThatRanTwice returns the groups with a start hook that a rejoining node has run without being their owner in
// this log.
//
// A hook may acquire something that no probe sees, such as a cloud address. If both sides of a partition have run the
// group, the losing side may have been the last to acquire the address, and that side's stop hook may release the
// address. So the owner runs the start hook again, after the other node's stop hook.
func (c *Coordinator) groupsThatRanTwice(node string, p *peer) (names []string) {
	for _, g := range c.log.State.OrderedGroups() {
		r, known := p.report[g.Spec.Name]
		hasRun := r.OwnedAlone || r.State != api.GroupStopped && !r.Foreign
		if known && g.Spec.Hooks.Start != nil && g.Owner != node && hasRun {
			names = append(names, g.Spec.Name)
		}
	}
	return names
}

// decideStartHookRerun has the owner of a group that ran twice run the start hook, once no other node is busy with the group.
func (c *Coordinator) decideStartHookRerun(name string, g *state.Group) {
	if !g.RanTwice || c.ownersReport(g).State != api.GroupRunning {
		return
	}
	for _, n := range c.possibleHosts(name, g) {
		r := c.peers.report(n, name)
		if n != g.Owner && !c.isSilent(n) && (r.AwaitHooks || isActive(r.State)) {
			return
		}
	}
	c.proposeOnce(&state.RegainedRecord{
		Group: name, Node: g.Owner,
		Reason: fmt.Sprintf("%s stays on %s after the partition, and its start hook runs again", name, g.Owner),
	})
}
