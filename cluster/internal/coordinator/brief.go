package coordinator

import (
	"haven/cluster/protocol"
)

// UpdateWitnesses tells the witnesses of a new state at once.
func (c *Coordinator) UpdateWitnesses() {
	for _, n := range c.consensus.Nodes() {
		if p := c.peers[n.Name]; n.Witness && p != nil && p.publicStateSent != c.log.Applied && !c.isSilent(n.Name) {
			c.sendPublicState(n.Name, p)
		}
	}
}

// sendPublicState sends a witness the public part of the state, unless it has that. A witness cannot make a snapshot,
// so it gets one when its log is long, or sealed with a former key. That must replace all its entries.
func (c *Coordinator) sendPublicState(node string, p *peer) {
	l, r := c.log, c.consensus
	if !c.lead.Active || p.witness.StateIndex == 0 {
		return // it gets its first state from raft
	}
	idle := l.Applied == l.Last() && p.applied == l.Applied
	needsResealing := idle && p.witness.Key != protocol.KeyMark(r.Options.Sealer)
	needsCompaction := l.Applied >= p.witness.Snapshot+r.SnapshotEvery() && l.Match(l.State.Node(node).RaftID) >= l.Applied
	whole := needsResealing || needsCompaction
	p.publicStateSent = l.Applied
	if whole || p.witness.StateIndex != l.Applied {
		r.Send(node, protocol.Message{PublicState: r.PublicState(whole, p.witness.StateIndex)})
	}
}
