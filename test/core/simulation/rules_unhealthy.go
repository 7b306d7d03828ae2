package simulation

import (
	"slices"
	"time"

	"haven/cluster/api"
)

// I43: a service whose check fails on all nodes is started only as often as can help, and then keeps running. I16 adds
// that it is not left stopped, since a failing check is no excuse there.

// futileStarts counts the starts of a resource that have left its check failing, while nothing else has happened.
type futileStarts struct {
	since time.Duration
	count int
}

// checkFutileStart checks a start that has just ended. What can help is one restart, one start on each other node, and one
// return to the first node.
func (r *rules) checkFutileStart(o *operation) {
	if o.op.Action != api.Start || o.outcome != api.Unhealthy {
		return
	}
	w := r.w
	g := r.group(o.op.Group)
	isDisturbed := func(n *node) bool { return slices.Contains(g.def.Nodes, n.name) && n.hasFault(&g.def) }
	lastEvent := max(r.disturbedAt, r.requestedAt, r.checkChangedAt, g.redefinedAt)
	excuse := exemptIf(!r.faultFreeFor(0) || slices.ContainsFunc(w.nodes, isDisturbed), exemptFault)
	if len(g.def.After) > 0 || len(g.def.Needs) > 0 {
		excuse = "another group or check may stop it"
	}
	if !w.applies("I43", excuse) {
		delete(g.futile, o.op.Resource.Name)
		return
	}

	starts := g.futile[o.op.Resource.Name]
	if starts.since <= lastEvent {
		starts = futileStarts{since: w.now}
	}
	starts.count++
	if g.futile == nil {
		g.futile = map[string]futileStarts{}
	}
	g.futile[o.op.Resource.Name] = starts
	if limit := (len(g.def.Nodes) + 1) * len(g.def.Resources); starts.count > limit {
		w.violate("I43", "%s/%s has been started %d times, although only its check fails", g.name, o.op.Resource.Name, starts.count)
	}
}
