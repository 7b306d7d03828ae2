package simulation

import (
	"slices"

	"haven/cluster/api"
)

// watchRecovery records that the node follows a lineage that has recovered from a lost majority. Machines that
// were confirmed to be off for that recovery, but have booted since, count as falsely reported off.
func (n *node) watchRecovery() {
	w := n.w
	if !w.ops.confirmed {
		return // avoids computing the status
	}
	n.recovered = max(n.recovered, n.daemon.publishedStatus().Recovered)
	if n.recovered <= w.ops.recovered {
		return
	}
	w.ops.recovered = n.recovered
	w.ops.causedSplit = true
	for _, other := range w.nodes {
		if other.powered && other != n && w.ops.confirmedSinceOff(other) {
			other.falselyOffAt = w.now
		}
	}
}

// confirmedSinceOff reports whether a node has been confirmed to be off since its daemon last ended.
func (ops *operators) confirmedSinceOff(n *node) bool {
	return slices.ContainsFunc(ops.requests, func(g *issuedRequest) bool {
		forRecovery := len(g.result.Missing) > 0 || g.result.Recovered
		return g.request.Node == n.name && g.at >= n.endedAt && forRecovery
	})
}

// missesRecovery reports whether a lost machine boots where it may not hear the survivors. The reply to
// the confirmation warns against this.
func (n *node) missesRecovery() bool {
	w := n.w
	if n.recovered >= w.ops.recovered {
		return false
	}
	isSurvivor := func(o *node) bool {
		return o.responsive() && o.recovered == w.ops.recovered && o.upFor(o.lastConfig().Deadtime)
	}
	return w.net.faulty() || !slices.ContainsFunc(w.nodes, isSurvivor)
}

// gaveUpBackup reports whether the node has given up an obsolete backup. That stays on its disk until the node
// has rejoined, but the others see an empty store.
func (n *node) gaveUpBackup() bool {
	return n.disk.obsolete && n.responsive() && n.daemon.status().LogID == ""
}

// storedFirstStateTooLate reports whether the node has stored only the cluster's first state, and has lost its vote
// because its store was still empty when the other nodes began.
func (n *node) storedFirstStateTooLate() bool {
	if _, last := lastEntry(&n.disk.stored); last > 1 {
		return false
	}
	hasNoVote := func(s api.NodeStatus) bool { return s.Name == n.nodeName() && !s.Voter }
	return slices.ContainsFunc(n.w.voters(), func(peer *node) bool {
		return peer.responsive() && peer.lineage() == n.lineage() && slices.ContainsFunc(peer.daemon.status().Nodes, hasNoVote)
	})
}

// confirmEmptyMajority has an operator recover from the remaining stores, if they are no majority. One lost disk
// is enough for that if another voter has never been able to store the log, which looks like a second loss.
func (w *World) confirmEmptyMajority() {
	voters := w.voters()
	empty := slices.DeleteFunc(slices.Clone(voters), func(n *node) bool { return n.lineage() != "" && !n.gaveUpBackup() })
	storeLost := func(n *node) bool { return n.disk.lostAt > 0 || n.disk.obsolete }
	late := slices.DeleteFunc(slices.Clone(voters), func(n *node) bool { return slices.Contains(empty, n) || !n.storedFirstStateTooLate() })
	if 2*(len(empty)+len(late)) < len(voters) || !slices.ContainsFunc(empty, storeLost) {
		return
	}
	w.emptyLoneWitnesses()
	for _, at := range w.nodes {
		if w.violation != nil || !at.responsive() || at.witness || w.quorateStatus() != nil {
			continue
		}
		s := at.daemon.status()
		votes := slices.ContainsFunc(s.Nodes, func(ns api.NodeStatus) bool { return ns.Name == s.Node && ns.Voter })
		if s.LogID == "" || len(voters) == 2 && votes {
			continue // one of two continues without an operator, unless it has yet to get its vote back
		}
		for _, n := range empty {
			w.request(at, api.Request{Verb: api.RequestConfirm, Node: n.name})
		}
		_ = w.awaitSettled(w.settleTimeout())
	}
}

// emptyLoneWitnesses follows the advice of the status if only witnesses have a store: the operator empties those too.
func (w *World) emptyLoneWitnesses() {
	if slices.ContainsFunc(w.nodes, func(n *node) bool { return !n.witness && n.lineage() != "" }) {
		return
	}
	for _, n := range w.voters() {
		if n.lineage() != "" && n.responsive() {
			_ = n.kill()
			_ = n.replace()
			_ = n.startDaemon()
		}
	}
	_ = w.awaitSettled(w.settleTimeout())
}
