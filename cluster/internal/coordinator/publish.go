package coordinator

import (
	"time"

	"haven/cluster/protocol"
	"haven/internal/diag"
)

// UpdateWitnesses tells the witnesses of a new state at once.
func (c *Coordinator) UpdateWitnesses() {
	for _, n := range c.consensus.Nodes() {
		if p := c.peers[n.Name]; n.Witness && p != nil && p.publicStateSent != c.log.Applied && !c.isSilent(n.Name) {
			c.sendPublicState(n.Name, p)
		}
	}
}

// sendPublicState sends the public part of the state to a witness that is not up to date. A witness cannot make
// snapshots, so the coordinator sends a snapshot when the witness's log is long or is sealed with a former key. In the
// second case the snapshot must replace every entry, and so waits until the log is idle.
func (c *Coordinator) sendPublicState(node string, p *peer) {
	l, r := c.log, c.consensus
	if !c.lead.Active || p.witness.StateIndex == 0 {
		return // a witness gets its first state from raft
	}
	idle := l.Applied == l.Last() && p.applied == l.Applied
	needsResealing := idle && p.witness.Key != protocol.KeyMark(r.Options.Sealer)
	needsCompaction := l.Applied >= p.witness.Snapshot+r.SnapshotEvery() &&
		l.Match(l.State.Node(node).RaftID) >= l.Applied
	whole := needsResealing || needsCompaction
	p.publicStateSent = l.Applied
	if whole || p.witness.StateIndex != l.Applied {
		r.Send(node, protocol.Message{PublicState: r.PublicState(whole, p.witness.StateIndex)})
	}
}

// ViewSource builds the view: the status that the coordinator sends to all nodes.
type ViewSource interface {
	// ViewVersion returns the version of the newest view that this node has built.
	ViewVersion() uint64
	// ViewSince returns the newest view of a term, with the groups that have changed after version base. A base of 0
	// asks for all groups. The result is nil if the term has no view yet, or if the next view is imminent.
	ViewSince(term, base uint64) *protocol.View
	// ViewDelay returns how long a new view waits after a change.
	ViewDelay() time.Duration
	// ExpediteView skips ViewDelay once, because an operator is waiting.
	ExpediteView()
}

// BroadcastView sends the newest view to every node that has answered in this term.
func (c *Coordinator) BroadcastView() {
	for _, n := range c.consensus.OtherNodes() {
		if p := c.peers[n]; p.hasAnswered() {
			c.sendView(n, p)
		}
	}
}

// sendView sends a node the newest view, with the groups that have changed since the node's last confirmed view.
func (c *Coordinator) sendView(node string, p *peer) {
	out := c.views.ViewSince(c.lead.Term, p.view)
	if out == nil {
		return
	}
	if c.consensus.IsWitness(node) {
		out = diag.Hide(out)
		out.Status.Devices = nil // a witness knows nothing of fencing
	}
	p.viewSent = c.Now
	c.consensus.Send(node, protocol.Message{View: out})
}

// handleViewAck takes the number of a node's view from its answer, and repeats a view that seems lost.
func (c *Coordinator) handleViewAck(node string, p *peer, a *protocol.Answer) {
	p.view = a.View
	if a.View < c.views.ViewVersion() && c.Now.Shortest(p.viewSent) >= c.views.ViewDelay() {
		c.sendView(node, p)
	}
}
