package coordinator

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/config"
)

// TwinsSeen returns the nodes that have a twin, as far as any node in contact knows.
func (c *Coordinator) TwinsSeen() []string {
	all := slices.Clone(c.consensus.DuplicateNodes())
	for node, p := range c.Peers {
		if node != c.Self && len(p.DuplicateNodes) > 0 && !c.IsSilent(node) {
			all = append(all, p.DuplicateNodes...)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// isReplaced reports whether a node answers from another machine than the one that the log has taken
// in. What it says about its groups, or a goodbye, then proves nothing about that one.
func (c *Coordinator) isReplaced(node string) bool {
	ns, p := c.Log.State.Nodes[node], c.Peers[node]
	return ns != nil && p != nil && ns.Joined && ns.Boot != p.boot && (ns.Hardware.Differs(p.Hardware) || slices.Contains(c.consensus.DuplicateNodes(), node))
}

// replacedBlocks returns a block for each group that the previous boot of a node may still run, if
// the new boot is on another machine. The node itself answers, so it is not fenced for this doubt.
func (c *Coordinator) replacedBlocks(node string, ns *state.Node) (blocks []state.GroupBlock) {
	if !c.isReplaced(node) {
		return nil
	}
	for _, g := range c.Log.State.OrderedGroups() {
		if (g.Owner == node || g.Owner == "" && g.MayRunOn(node)) && c.Required(g) != config.RequiresNothing {
			blocks = append(blocks, state.GroupBlock{g.Spec.Name, api.BlockingFailure{Node: node, Boot: ns.Boot, Replaced: true}})
		}
	}
	return blocks
}
