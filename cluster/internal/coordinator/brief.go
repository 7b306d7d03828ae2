package coordinator

import (
	"haven/cluster/protocol"
)

// BriefWitnesses tells the witnesses of a new state at once.
func (c *Coordinator) BriefWitnesses() {
	for _, n := range c.consensus.Nodes() {
		if p := c.Peers[n.Name]; n.Witness && p != nil && p.briefed != c.Log.Applied && !c.IsSilent(n.Name) {
			c.brief(n.Name, p)
		}
	}
}

// brief sends a witness the public part of the state, unless it has that. A witness cannot make a snapshot,
// so it gets one when its log is long, or sealed with a former key. That must replace all its entries.
func (c *Coordinator) brief(node string, p *peer) {
	l, r := c.Log, c.consensus
	if !c.lead.Active || p.kept.StateIndex == 0 {
		return // it gets its first state from raft
	}
	idle := l.Applied == l.Last() && p.applied == l.Applied
	needsResealing := idle && p.kept.Key != protocol.KeyMark(r.Options.Sealer)
	needsCompaction := l.Applied >= p.kept.Snapshot+r.SnapshotEvery() && l.Match(l.State.Node(node).RaftID) >= l.Applied
	whole := needsResealing || needsCompaction
	p.briefed = l.Applied
	if whole || p.kept.StateIndex != l.Applied {
		r.Send(node, protocol.Message{PublicState: r.PublicState(whole, p.kept.StateIndex)})
	}
}
