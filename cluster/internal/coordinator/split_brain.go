package coordinator

import (
	"maps"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/splitbrain"
	"haven/cluster/internal/state"
)

// joinOf returns the rules for what a joining node keeps.
func (c *Coordinator) joinOf(node string, p *peer) splitbrain.Join {
	return splitbrain.Join{
		Member: c.consensus, Node: node, Overruled: p.Overruled, FormerStorage: p.FormerStorage,
		Report:   c.peers.report,
		Deciding: func(group string) bool { return c.isProposed(aboutGroup(group)) },
	}
}

// blocksOf returns the resources that a joining node cannot stop. These failures were recorded only in the log that the
// node has abandoned.
func blocksOf(node string, p *peer) []state.GroupBlock {
	var out []state.GroupBlock
	for _, name := range slices.Sorted(maps.Keys(p.report)) {
		for _, res := range p.report[name].Resources {
			if res.State == api.ResourceStopFailed || res.State == api.ResourceBlocked {
				block := api.BlockingFailure{Node: node, Resource: res.Name, Reason: res.Reason, Output: res.Output}
				if res.State == api.ResourceStopFailed {
					block.Boot = p.boot
					block.OnlyInDoubt = p.report[name].OnlyInDoubt
				}
				out = append(out, state.GroupBlock{Group: name, Block: block})
			}
		}
	}
	return out
}
