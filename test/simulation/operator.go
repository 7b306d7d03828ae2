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
	count       int
	orders      []*issuedOrder
	byID        map[string]*issuedOrder
	configs     map[string]config.Cluster // configurations by digest
	causedSplit bool                      // an operator has caused both of two nodes to run alone, see confirmedOff

	confirmed bool  // a node has been confirmed to be off
	recovered int64 // the newest Status.Recovered of any node

	directorsChangedAt time.Duration // when the directors in the file were changed last
}

// issuedOrder is a pending or answered order.
type issuedOrder struct {
	order    api.Order
	reload   bool
	storage  string // the group and the resource that had the order's storage when it was given
	node     string
	at       time.Duration
	answered bool
	result   api.OrderResult
	took     time.Duration
	failed   map[*node]*failedStop // the failed stops that a cleanup clears
	failing  map[string]bool       // the checks that fail on the target of a forced move

	lineage string // of the node's store when it got a confirmation, or acknowledged another order
	last    uint64 // the last entry of that store when it got a confirmation

	forgotten bool  // see rules.allowLossAfter
	recovered int64 // Status.Recovered of the node when it answered
}

// succeeded reports whether the order has been answered with success.
func (o *issuedOrder) succeeded() bool { return o.answered && o.result.Code == api.CodeOK }

// mayForceMoveTo reports whether the order is a forced move to the node that has not been refused. One that has timed
// out may still have been stored.
func (o *issuedOrder) mayForceMoveTo(n *node) bool {
	refused := o.answered && o.result.Code != api.CodeOK && o.result.Code != api.CodeNoQuorum
	isTarget := o.order.Node == n.name || o.order.Node == "" // without a node, the cluster chooses
	return o.order.IsForcedMove() && isTarget && !refused
}

// durable reports whether the order is durable: stored by a majority, or by a lone
// node that has made sure that the other is off.
func (o *issuedOrder) durable(w *World) bool {
	if !o.succeeded() || o.order.DryRun {
		return false
	}
	if o.forgotten || o.recovered < w.ops.recovered {
		return false
	}
	return !o.result.Alone || w.aloneImpliesFenced(o.at)
}

// aloneImpliesFenced reports whether a node that continues without its peer has always
// made sure that the peer is off, since some time.
func (w *World) aloneImpliesFenced(since time.Duration) bool {
	fencesFirst := w.file.TwoNode == config.TwoNodeFence && w.file.BootAlone == config.BootWait
	changedAt := w.rules.policyChangedAt
	policyChanged := changedAt > 0 && changedAt > since-lookback || w.rules.policyIsChanging()
	return fencesFirst && !w.ops.causedSplit && !policyChanged
}

func (ops *operators) init() {
	ops.byID = map[string]*issuedOrder{}
	ops.configs = map[string]config.Cluster{}
}

// order gives an order at a node.
func (w *World) order(n *node, o api.Order) *issuedOrder {
	w.ops.count++
	o.ID = fmt.Sprintf("order-%d", w.ops.count)
	o.By = "operator"
	w.rules.onOrder(n, &o)
	issued := &issuedOrder{order: o, node: n.name, at: w.now}
	w.ops.orders = append(w.ops.orders, issued)
	w.ops.byID[o.ID] = issued
	w.rules.orderedAt = w.now
	if o.Verb == api.OrderCleanup {
		issued.failed = w.rules.clearFailedStops(o.Group, n)
	}
	switch o.Verb {
	case api.OrderFence:
		if t := w.byName[o.Node]; t != nil {
			w.rules.fencing.ordered[t] = true
		}
	case api.OrderMove:
		if target := w.byName[o.Node]; target != nil && o.Force {
			issued.failing = maps.Clone(target.failing)
		}
	case api.OrderNewest:
		issued.storage = o.Storage
		for _, g := range n.activeConfig().Groups {
			for _, r := range g.Resources {
				if r.Replicated && r.StorageName() == o.Storage && slices.Contains(g.Nodes, n.name) {
					issued.storage = g.Name + " " + r.Name
				}
			}
		}
	case api.OrderConfirm:
		w.ops.confirmed = true
		issued.lineage = n.lineage()
		_, issued.last = lastEntry(&n.disk.stored)
	case api.OrderReady, api.OrderManage:
		w.rules.endFreeze(&o)
	case api.OrderMaintenance, api.OrderUnmanage:
		w.rules.maintenanceAt = w.now
	}
	n.deliver(protocol.Ordered{Order: o})
	return issued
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
		Origin: n.name,
		Base:   n.fileBase,
	}
	if force {
		o.Base = n.daemon.configured
		o.Force = true
	}
	w.rules.onOrder(n, &o)
	issued := &issuedOrder{order: o, reload: true, node: n.name, at: w.now}
	w.ops.configs[digest] = n.file
	w.ops.orders = append(w.ops.orders, issued)
	w.ops.byID[id] = issued
	w.rules.orderedAt = w.now
	n.deliver(protocol.Reload{Order: o})
	return issued
}

func (ops *operators) reply(w *World, n *node, id string, result api.OrderResult) {
	issued := ops.byID[id]
	if issued == nil || issued.node != n.name {
		w.violate("contract", "%s answers order %q, which it never received", n.name, id)
		return
	}
	if issued.answered {
		w.violate("contract", "%s answers order %s twice", n.name, id)
		return
	}
	issued.answered = true
	issued.result = result
	issued.took = w.now - issued.at
	issued.recovered = n.daemon.core.Status().Recovered
	w.rules.onReply(n, issued)
	if w.opts.Trace != nil {
		text := fmt.Sprintf("%s answers %s: %d %s", n.name, issued.commandLine(), result.Code, result.Text)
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
	if issued.durable(w) && result.Index > 0 {
		issued.lineage = n.lineage()
		w.rules.acked[issued.lineage] = max(w.rules.acked[issued.lineage], result.Index)
		if issued.order.Verb == api.OrderMaintenance || issued.order.Verb == api.OrderUnmanage {
			w.rules.recordFreeze(n, issued)
		}
	}
}

// onReply withdraws the expectations that an order's result has invalidated.
func (r *rules) onReply(n *node, issued *issuedOrder) {
	ok := issued.result.Code == api.CodeOK
	switch {
	case issued.order.Verb == api.OrderCleanup && !ok && !r.w.isOrderStored(issued.order.ID):
		r.restoreFailedStops(issued.order.Group, issued.failed)
	case issued.order.Verb == api.OrderConfirm && ok && issued.result.Alone:
		r.w.ops.forgetOrdersOfPeer(issued)
		if n.disk.restored {
			r.allowLossAfter(issued.lineage, issued.last) // the operator has told it not to wait for the only node that knows more
		}
	}
}

// forgetOrdersOfPeer allows the loss of the orders that a node has acknowledged alone, if an operator has told its peer
// to continue without them. The command warns of that.
func (ops *operators) forgetOrdersOfPeer(confirmation *issuedOrder) {
	for _, o := range ops.orders {
		received := o.lineage == confirmation.lineage && o.result.Index <= confirmation.last
		if o.node == confirmation.order.Node && o.result.Alone && !received {
			o.forgotten = true
		}
	}
}

// forgetCanceled allows the loss of a configuration that the cluster has stored as pending, and then canceled.
func (ops *operators) forgetCanceled(notice api.Notice) {
	for _, o := range ops.orders {
		if o.order.Digest == notice.Digest && (!o.answered && !notice.Replayed || o.result.Index < notice.Index && o.answered) {
			o.forgotten = true
		}
	}
}

// confirmedOff reports whether an operator confirmed that n is off, so that its
// only peer continued alone, and n now boots while the two cannot communicate.
// The reply to that order warns against this.
func (ops *operators) confirmedOff(n *node) bool {
	return slices.ContainsFunc(ops.orders, func(issued *issuedOrder) bool {
		if issued.order.Verb != api.OrderConfirm || issued.order.Node != n.name || issued.at < n.endedAt {
			return false
		}
		withoutPeer := issued.result.Alone || issued.result.Index == 0 // index 0: the cluster is formed without n
		if !issued.succeeded() || !withoutPeer {
			return false
		}
		by := n.w.byName[issued.node]
		unresponsive := by.powered && !by.responsive()
		return !n.w.connected(n, by) || n.w.net.mtu > 0 || unresponsive
	})
}

// commandLine formats the order as a script command.
func (o *issuedOrder) commandLine() string {
	words := []string{string(o.order.Verb)}
	for _, word := range []string{o.order.Group, o.order.Resource, o.storage, o.order.Node, o.order.Server, o.order.Director} {
		if word != "" {
			words = append(words, word)
		}
	}
	for _, c := range o.order.Commands {
		words = append(words, strings.Fields(fmt.Sprintln(c.Verb, c.Group, c.Resource, c.Node))...)
	}
	if o.reload {
		words = []string{"reload"}
	}
	return strings.Join(words, " ")
}

// facts returns the lasting facts that an order establishes.
func (o *issuedOrder) facts(w *World) map[string]string {
	order := &o.order
	switch order.Verb {
	case api.OrderStart, api.OrderRestart, api.OrderMove:
		return map[string]string{"wanted " + order.Group: "true"}
	case api.OrderStop:
		return map[string]string{"wanted " + order.Group: "false"}
	case api.OrderStandby:
		if order.UntilReboot {
			return nil
		}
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

// findLostOrder describes an acknowledged order that the status contradicts (I6), or returns "". Each fact must
// match the newest acknowledged order, a concurrent or later one, or one whose outcome is unknown.
//
// boot_alone = "takeover" or "fence" is the operator's explicit choice that can lose orders.
func (w *World) findLostOrder(s *api.Status) string {
	if !w.applies("I6", exemptIf(w.file.BootAlone != config.BootWait, "boot_alone accepts it")) {
		return ""
	}
	type fact struct {
		last  *issuedOrder
		value string
	}
	facts := map[string]fact{}
	for _, issued := range w.ops.orders {
		if !issued.durable(w) || issued.result.Index == 0 {
			continue
		}
		for key, value := range issued.facts(w) {
			if f, ok := facts[key]; !ok || f.last.result.Index < issued.result.Index {
				facts[key] = fact{issued, value}
			}
		}
	}
	shown := statusFacts(s, w)
	for _, key := range slices.Sorted(maps.Keys(facts)) {
		f := facts[key]
		now, ok := shown[key]
		if !ok || now == f.value {
			continue
		}
		if o := f.last.order; o.Group != "" && f.last.at < w.rules.group(o.Group).removedAt {
			continue // orders are dropped with their group, even if the name is reused
		}
		if o := f.last.order; o.Group != "" && f.last.at < w.rules.group(o.Group).regroupedAt {
			continue // it may have taken over the orders of another group
		}
		excused := slices.ContainsFunc(w.ops.orders, func(issued *issuedOrder) bool {
			mayBeNewer := !issued.durable(w) || issued.result.Index == 0 || issued.at+issued.took >= f.last.at
			return mayBeNewer && issued.facts(w)[key] == now
		})
		if !excused {
			return fmt.Sprintf("%q, acknowledged by %s in entry %d, is lost: %s is %s",
				f.last.commandLine(), f.last.node, f.last.result.Index, key, now)
		}
	}
	return ""
}

// statusFacts reads the same facts from a status.
func statusFacts(s *api.Status, w *World) map[string]string {
	facts := map[string]string{"config": s.Digest, "maintenance ": fmt.Sprint(s.Maintenance)}
	for _, g := range s.Groups {
		facts["wanted "+g.Name] = fmt.Sprint(g.Wanted || g.Suspended)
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
	w.addServerFacts(s, facts)
	return facts
}

// storageName returns the name of the storage of GROUP/RESOURCE in the operator's file. Any other word is such a name.
func (w *World) storageName(word string) string {
	for _, g := range w.file.Groups {
		for _, r := range g.Resources {
			if g.Name+"/"+r.Name == word {
				return r.StorageName()
			}
		}
	}
	return word
}
