package simulation

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
)

// I42: a group is taken from a node that may still run it only if all that runs there fences itself, is built on such
// storage, or is an address. I1 then holds for the addresses alone, and I27 checks the writes.

// displacement is the loss of a group by a node that was not known to have stopped it.
type displacement struct {
	node *node
	boot int
	at   time.Duration
}

// isConfined reports whether a resource can do no harm once the group has started elsewhere, addresses aside.
func (n *node) isConfined(r config.Resource) bool {
	if c := n.copyOf(r); c != nil {
		return c.hasHandler()
	}
	return r.Address || r.WithAddress || slices.Contains([]string{"reservation", "Filesystem", "nfs"}, r.Agent)
}

// selfFencing is what package resources adds to the result of a monitor.
func (o *operation) selfFencing() protocol.SelfFencing {
	if !o.op.CheckSelfFencing || o.outcome != api.Running && o.outcome != api.Soft {
		return protocol.SelfFencing{}
	}
	if o.r.faults().soft {
		return protocol.SelfFencing{} // as when DRBD's programs time out
	}
	line := slices.Concat(o.op.Earlier, []config.Resource{o.op.Resource}, o.op.Later)
	if i := slices.IndexFunc(line, isOnUnfencedDevice); i >= 0 {
		return protocol.SelfFencing{WhyNot: line[i].Name + ": no earlier resource fences its disk", Unfenced: line[i].Name}
	}
	for _, r := range line {
		if !o.n.isConfined(r) {
			return protocol.SelfFencing{WhyNot: r.Name + ": it does not fence itself"}
		}
	}
	return protocol.SelfFencing{Holds: true}
}

// checkDisplacement checks I42 for a grant. displaced is empty if it displaces no node.
func (r *rules) checkDisplacement(coordinator *node, g *groupState, displaced string) {
	w := r.w
	i := slices.IndexFunc(w.nodes, func(n *node) bool { return n.name == displaced })
	if i < 0 {
		return
	}
	n := w.nodes[i]
	g.displaced = displacement{node: n, boot: n.boots, at: w.now}
	for _, p := range n.resources {
		if n.powered && p.group == g.name && p.present() && !n.isConfined(p.def) {
			w.violate("I42", "%s takes %s from %s, where %s runs and does not fence itself", coordinator.name, g.name, n.name, p.key)
		}
	}
	if c := n.copyOf(g.def.Resources...); c != nil && n.powered && c.primary && !c.connected && !c.frozen() && c.upToDate() {
		w.violate("I42", "%s takes %s from %s, which writes without its peer", coordinator.name, g.name, n.name)
	}
	if silence := coordinator.silenceOf(n); silence < coordinator.timing.Deadtime && !coordinator.foundSilentAtWrite(n) {
		w.violate("I42", "%s takes %s from %s, which has answered a heartbeat of %s ago", coordinator.name, g.name, n.name, silence)
	}
}

// isDisplaced reports whether the node has yet to stop what it ran when it was displaced.
func (g *groupState) isDisplaced(n *node) bool {
	if g.displaced.node != n {
		return false
	}
	if g.displaced.boot != n.boots || !n.hasPartOf(g.name) {
		g.displaced = displacement{}
		return false
	}
	return true
}

// isHarmless reports whether a resource of a displaced node may run beside the new owner. An address may as long as no
// other node has one.
func (g *groupState) isHarmless(r *resource) bool {
	if !r.def.Address {
		return true
	}
	hasAddress := func(n *node) bool { return n != r.n && n.powered && n.hasAddressOf(g) }
	return !slices.ContainsFunc(r.n.w.machines(), hasAddress)
}
