package coordinator

import (
	"fmt"

	"haven/cluster/api"
	"haven/cluster/internal/state"
)

// A hook may take something that no probe sees, such as an address of a cloud. If both sides of a partition
// have run the group, the side that gives it up may have taken that last, and its hook stop may release it. So
// the owner runs start again, after the other node's hooks.

// contestedGroups returns the groups with a hook start that a rejoining node has run while the log had given them to another.
func (c *Coordinator) contestedGroups(node string, p *peer) (names []string) {
	for _, g := range c.Log.State.OrderedGroups() {
		r, known := p.Report[g.Spec.Name]
		if known && g.Spec.Hooks.Start != nil && g.Owner != node && (r.OwnedAlone || r.State != api.GroupStopped && !r.Foreign) {
			names = append(names, g.Spec.Name)
		}
	}
	return names
}

// decideRegained has the owner of a contested group run start, once no other node is busy with the group.
func (c *Coordinator) decideRegained(name string, g *state.Group) {
	if !g.Contested || c.ownersReport(g).State != api.GroupRunning {
		return
	}
	for _, n := range c.MightRun(name, g) {
		if p := c.Peers[n]; p != nil && n != g.Owner && !c.IsSilent(n) {
			if r := p.Report[name]; r.AwaitHooks || r.State == api.GroupStarting || r.State == api.GroupRunning || r.State == api.GroupStopping {
				return
			}
		}
	}
	c.proposeOnce(&state.RegainedRecord{Group: name, Node: g.Owner,
		Reason: fmt.Sprintf("%s has run on both sides of the partition, and stays on %s", name, g.Owner)})
}
