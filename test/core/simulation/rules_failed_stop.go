package simulation

import (
	"slices"

	"haven/cluster/api"
)

// onGivenUp handles the warning that a resource is left to the operator. It then no longer counts as a part of its
// group. That takes a cleanup, and a resource that holds no data and is no longer configured.
func (r *rules) onGivenUp(n *node, note api.Notice) {
	g := r.group(note.Group)
	p := n.byKey[note.Group+"/"+note.Resource]
	def, _ := n.activeConfig().Group(g.name)
	holdsData := p.def.Exclusive || p.def.Replication != ""
	if g.cleanedAt == 0 || holdsData || gives(&def, n, p.def) {
		return
	}
	p.givenUp = true
	r.checkSingleOwner(g.name)
}

// recordRecovery forgets a failed stop when a later operation has ended the doubt: nothing of the group is left on the
// node, or the node starts it again.
func (r *rules) recordRecovery(o *operation) {
	g := r.group(o.op.Group)
	if !g.failedStops[o.n] || o.op.Action == api.Monitor || !o.daemonAlive() {
		return
	}
	inDoubt := func(p *resource) bool { return p.group == g.name && p != o.r && p.unstoppable }
	known := o.outcome == api.Stopped || o.outcome == api.Running
	if known && !slices.ContainsFunc(o.n.resources, inDoubt) && (!o.n.hasPartOf(g.name) || o.op.Action == api.Start) {
		delete(g.failedStops, o.n)
	}
}

// onHungOperation records an operation that has failed for a hung disk.
func (r *rules) onHungOperation(o *operation) {
	if o.op.Action == api.Monitor {
		return
	}
	g := r.group(o.op.Group)
	g.failedAt[o.n.name] = r.w.now
	if o.op.Action == api.Stop {
		g.failedStops[o.n] = true
	}
}
