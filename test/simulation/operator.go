package simulation

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
)

// operators records the orders given and their results.
type operators struct {
	count  int
	orders []*issuedOrder
	byID   map[string]*issuedOrder
	newest map[string]config.Cluster // configurations by digest
	apart  bool                      // an operator has caused both of two nodes to run alone, see confirmedOff

	confirmed bool  // a node has been confirmed to be off
	recovered int64 // the newest Status.Recovered of any node

	directorsChangedAt time.Duration // when the directors in the file were changed last
}

// issuedOrder is a pending or answered order.
type issuedOrder struct {
	order    api.Order
	reload   bool
	node     string
	at       time.Duration
	answered bool
	result   api.OrderResult
	took     time.Duration
	failed   map[*node]*failedStop // the failed stops that a cleanup clears

	lineage string // of the node's store when it got the order,
	last    uint64 // and its last entry

	forgotten bool  // see rules.forget
	recovered int64 // Status.Recovered of the node when it answered
}

// succeeded reports whether the order has been answered with success.
func (o *issuedOrder) succeeded() bool { return o.answered && o.result.Code == api.CodeOK }

// done reports whether the order is durable: stored by a majority, or by a lone
// node that has made sure that the other is off.
func (o *issuedOrder) done(w *World) bool {
	if !o.succeeded() || o.order.DryRun {
		return false
	}
	if o.forgotten || o.recovered < w.ops.recovered {
		return false
	}
	return !o.result.Alone || w.surelyAlone()
}

// surelyAlone reports whether a node that continues without its peer has always
// made sure that the peer is off.
func (w *World) surelyAlone() bool {
	fencesFirst := w.file.TwoNode == config.TwoNodeFence && w.file.BootAlone == config.BootWait
	return fencesFirst && !w.ops.apart && !w.rules.fencing.altered
}

func (ops *operators) init() {
	ops.byID = map[string]*issuedOrder{}
	ops.newest = map[string]config.Cluster{}
}

// order gives an order at a node.
func (w *World) order(n *node, o api.Order) *issuedOrder {
	w.ops.count++
	o.ID = fmt.Sprintf("order-%d", w.ops.count)
	o.By = "operator"
	g := &issuedOrder{order: o, node: n.name, at: w.now}
	w.ops.orders = append(w.ops.orders, g)
	w.ops.byID[o.ID] = g
	w.rules.orderedAt = w.now
	if o.Verb == api.OrderCleanup {
		g.failed = w.rules.cleaned(o.Group, n)
	}
	switch o.Verb {
	case api.OrderFence:
		if t := w.byName[o.Node]; t != nil {
			w.rules.fencing.ordered[t] = true
		}
	case api.OrderConfirm:
		w.ops.confirmed = true
		g.lineage = n.lineage()
		_, g.last = endOf(&n.disk.stored)
	case api.OrderReady, api.OrderManage:
		w.rules.thawedBy(&o)
	case api.OrderMaintenance, api.OrderUnmanage:
		w.rules.everFrozen = true
	}
	n.deliver(protocol.Ordered{Order: o})
	return g
}

// reload gives the node's daemon its file again, as `haven configure reload` does.
func (w *World) reload(n *node, force bool) *issuedOrder {
	w.ops.count++
	id := fmt.Sprintf("reload-%d", w.ops.count)
	file := n.file
	digest := n.file.Digest()
	o := api.Order{
		ID:     id,
		By:     "operator",
		Verb:   api.OrderConfig,
		Config: &file,
		Digest: digest,
		Source: sourceOf(digest),
		Base:   n.fileBase,
	}
	if force {
		o.Base = n.daemon.configured
		o.Force = true
	}
	g := &issuedOrder{order: o, reload: true, node: n.name, at: w.now}
	w.ops.newest[digest] = n.file
	w.ops.orders = append(w.ops.orders, g)
	w.ops.byID[id] = g
	w.rules.orderedAt = w.now
	n.deliver(protocol.Reload{Order: o})
	return g
}

func (ops *operators) reply(w *World, n *node, id string, result api.OrderResult) {
	g := ops.byID[id]
	if g == nil || g.node != n.name {
		w.violate("contract", "%s answers order %q, which it never received", n.name, id)
		return
	}
	if g.answered {
		w.violate("contract", "%s answers order %s twice", n.name, id)
		return
	}
	g.answered = true
	g.result = result
	g.took = w.now - g.at
	g.recovered = n.daemon.core.Status().Recovered
	w.rules.answered(n, g)
	if w.opts.Trace != nil {
		text := fmt.Sprintf("%s answers %s: %d %s", n.name, g.words(), result.Code, result.Text)
		if result.Alone {
			text += " (alone)"
		}
		w.tracef("%s", strings.TrimSpace(text))
		for _, ch := range result.Changes {
			w.tracef("  %s", ch.Text)
			for _, step := range ch.Steps() {
				w.tracef("    %s", step)
			}
		}
	}
	committed := result.Code == api.CodeOK && result.Index > 0
	if g.order.Verb == api.OrderConfig && !g.order.DryRun && committed {
		w.rules.offered[g.order.Digest] = result.Index
	}
	if g.done(w) && result.Index > 0 {
		lineage := n.lineage()
		w.rules.acked[lineage] = max(w.rules.acked[lineage], result.Index)
		if g.order.Verb == api.OrderMaintenance || g.order.Verb == api.OrderUnmanage {
			w.rules.froze(n, g)
		}
	}
}

// answered withdraws the expectations that an order's result has invalidated.
func (r *rules) answered(n *node, g *issuedOrder) {
	ok := g.result.Code == api.CodeOK
	switch {
	case g.order.Verb == api.OrderCleanup && !ok && !r.w.stored(g.order.ID):
		r.uncleaned(g.order.Group, g.failed)
	case g.order.Verb == api.OrderConfirm && ok && g.result.Alone && n.disk.restored:
		r.forget(g.lineage, g.last) // the operator has told it not to wait for the only node that knows more
	}
}

// confirmedOff reports whether an operator confirmed that n is off, so that its
// only peer continued alone, and n now boots while the two cannot communicate.
// The reply to that order warns against this.
func (ops *operators) confirmedOff(n *node) bool {
	return slices.ContainsFunc(ops.orders, func(g *issuedOrder) bool {
		if g.order.Verb != api.OrderConfirm || g.order.Node != n.name || g.at < n.ended {
			return false
		}
		withoutPeer := g.result.Alone || g.result.Index == 0 // index 0: the cluster is formed without n
		if !g.succeeded() || !withoutPeer {
			return false
		}
		by := n.w.byName[g.node]
		unresponsive := by.powered && !by.awake()
		return !n.w.connected(n, by) || n.w.net.mtu > 0 || unresponsive
	})
}

// words formats the order as a script command.
func (o *issuedOrder) words() string {
	words := []string{string(o.order.Verb)}
	for _, word := range []string{o.order.Group, o.order.Resource, o.order.Node, o.order.Server, o.order.Director} {
		if word != "" {
			words = append(words, word)
		}
	}
	if o.reload {
		words = []string{"reload"}
	}
	return strings.Join(words, " ")
}

// effects returns the lasting facts that an order establishes.
func (o *issuedOrder) effects(w *World) map[string]string {
	order := &o.order
	switch order.Verb {
	case api.OrderStart, api.OrderRestart, api.OrderMove:
		return map[string]string{"wanted " + order.Group: "true"}
	case api.OrderStop:
		return map[string]string{"wanted " + order.Group: "false"}
	case api.OrderStandby:
		return map[string]string{"standby " + order.Node: "true"}
	case api.OrderOnline:
		return map[string]string{"standby " + order.Node: "false"}
	case api.OrderBan:
		node := order.Node
		if node == "" {
			node = o.result.Node
		}
		if node == "" {
			// The node is unknown, so any may be banned.
			facts := map[string]string{}
			for _, n := range w.nodes {
				facts["banned "+order.Group+" "+n.name] = "true"
			}
			return facts
		}
		return map[string]string{"banned " + order.Group + " " + node: "true"}
	case api.OrderClear:
		facts := map[string]string{}
		for _, n := range w.nodes {
			if order.Node == "" || order.Node == n.name {
				facts["banned "+order.Group+" "+n.name] = "false"
			}
		}
		return facts
	case api.OrderMaintenance, api.OrderReady:
		return map[string]string{"maintenance " + order.Group + order.Node: fmt.Sprint(order.Verb == api.OrderMaintenance)}
	case api.OrderUnmanage, api.OrderManage:
		return map[string]string{"unmanaged " + order.Group: fmt.Sprint(order.Verb == api.OrderUnmanage)}
	case api.OrderDrain, api.OrderDisable, api.OrderEnable:
		return w.serverFacts(order, o.at+o.took)
	case api.OrderConfig:
		if order.DryRun {
			return nil
		}
		return map[string]string{"config": order.Digest}
	}
	return nil
}

// lost describes an acknowledged order that the status contradicts (I6), or returns "". Each fact must match the
// newest acknowledged order, a concurrent or later one, or one whose outcome is unknown.
//
// boot_alone = "takeover" or "fence" is the operator's explicit choice that can lose orders.
func (w *World) lost(s *api.Status) string {
	if w.file.BootAlone != config.BootWait {
		return ""
	}
	type fact struct {
		last  *issuedOrder
		value string
	}
	facts := map[string]fact{}
	for _, g := range w.ops.orders {
		if !g.done(w) || g.result.Index == 0 {
			continue
		}
		for key, value := range g.effects(w) {
			if f, ok := facts[key]; !ok || f.last.result.Index < g.result.Index {
				facts[key] = fact{g, value}
			}
		}
	}
	shown := shownBy(s, w)
	for _, key := range slices.Sorted(maps.Keys(facts)) {
		f := facts[key]
		now, ok := shown[key]
		if !ok || now == f.value {
			continue
		}
		if o := f.last.order; o.Group != "" && f.last.at < w.rules.group(o.Group).dropped {
			continue // orders are dropped with their group, even if the name is reused
		}
		excused := slices.ContainsFunc(w.ops.orders, func(g *issuedOrder) bool {
			mayBeNewer := !g.done(w) || g.result.Index == 0 || g.at+g.took >= f.last.at
			return mayBeNewer && g.effects(w)[key] == now
		})
		if !excused {
			return fmt.Sprintf("%q, acknowledged by %s in entry %d, is lost: %s is %s", f.last.words(), f.last.node, f.last.result.Index, key, now)
		}
	}
	return ""
}

// shownBy reads the same facts from a status.
func shownBy(s *api.Status, w *World) map[string]string {
	facts := map[string]string{"config": s.Digest, "maintenance ": fmt.Sprint(s.Maintenance)}
	for _, g := range s.Groups {
		facts["wanted "+g.Name] = fmt.Sprint(g.Wanted)
		facts["maintenance "+g.Name] = fmt.Sprint(g.Maintenance)
		facts["unmanaged "+g.Name] = fmt.Sprint(g.Unmanaged)
		for _, n := range w.nodes {
			banned := slices.ContainsFunc(g.Bans, func(b api.Ban) bool { return b.Node == n.name })
			facts["banned "+g.Name+" "+n.name] = fmt.Sprint(banned)
		}
	}
	for _, n := range s.Nodes {
		if n.State == api.NodeOnline || n.State == api.NodeStandby {
			facts["standby "+n.Name] = fmt.Sprint(n.Standby)
			facts["maintenance "+n.Name] = fmt.Sprint(n.Maintenance)
		}
	}
	w.shownServerFacts(s, facts)
	return facts
}
