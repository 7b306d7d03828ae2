package coordinator

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/config"
)

// duplicateNodes returns the node names that two machines use, as far as any node in contact knows.
func (c *Coordinator) duplicateNodes() []string {
	all := slices.Clone(c.consensus.DuplicateNodes())
	for node, p := range c.peers {
		if node != c.Self && len(p.DuplicateNodes) > 0 && !c.isSilent(node) {
			all = append(all, p.DuplicateNodes...)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// isReplaced reports whether a node answers from another machine than the one that the log has admitted.
// What it says about its groups, or about leaving, then proves nothing about that one.
func (c *Coordinator) isReplaced(node string) bool {
	ns := c.log.State.Nodes[node]
	p := c.peers[node]
	if ns == nil || p == nil || !ns.Joined || ns.Boot == p.boot {
		return false
	}
	return ns.Hardware.Differs(p.Hardware) || slices.Contains(c.consensus.DuplicateNodes(), node)
}

// replacedBlocks returns a block for each group that the previous boot of a node may still run, if
// the new boot is on another machine. The node itself answers, so it is not fenced for this doubt.
func (c *Coordinator) replacedBlocks(node string, ns *state.Node) (blocks []state.GroupBlock) {
	if !c.isReplaced(node) {
		return nil
	}
	for _, g := range c.log.State.OrderedGroups() {
		if mayHold(g, node) && c.requiredProof(g) != config.RequiresNothing {
			block := api.BlockingFailure{Node: node, Boot: ns.Boot, Replaced: true}
			blocks = append(blocks, state.GroupBlock{Group: g.Spec.Name, Block: block})
		}
	}
	return blocks
}
