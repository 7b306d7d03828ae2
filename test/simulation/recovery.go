package simulation

import (
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
)

// watchRecovery records that the node follows a lineage that has recovered from a lost majority. Machines that
// were confirmed to be off for that recovery, but have booted since, count as falsely reported off.
func (n *node) watchRecovery() {
	w := n.w
	if !w.ops.confirmed {
		return // avoids computing the status
	}
	n.recovered = max(n.recovered, n.daemon.status().Recovered)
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
	return slices.ContainsFunc(ops.orders, func(g *issuedOrder) bool {
		forRecovery := len(g.result.Missing) > 0 || g.result.Recovered
		return g.order.Node == n.name && g.at >= n.endedAt && forRecovery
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
		return o.responsive() && o.recovered == w.ops.recovered && o.upFor(w.file.Deadtime)
	}
	return w.net.faulty() || !slices.ContainsFunc(w.nodes, isSurvivor)
}

// majorityLoss crashes a majority at once, and has an operator confirm that. The lost machines return later,
// in half of the cases partitioned from the survivors.
func (d *generator) majorityLoss(seed uint64) {
	d.random = newRandom(seed, 43)
	if d.voters < 3 || d.chance(0.6) || d.ended() {
		return
	}
	d.set++
	at := d.script.Length + time.Second
	d.add(at, "endfaults")
	at += 30*time.Second + 4*d.deadtime
	nodes := slices.Clone(d.nodes)
	d.random.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	left := 1 + d.random.IntN(d.voters/2)
	survivors := nodes[:left]
	lost := nodes[left:]
	if d.chance(0.4) { // the others decide without it
		d.add(at, "%s %s", pick(d, "cut", "crash"), survivors[0])
		at += d.faultDuration()
		d.add(at, "order %s %s %s", lost[0], pick(d, "stop", "restart", "move"), pick(d, d.names...))
		at += time.Second
	}
	d.add(at, "crash %s", strings.Join(lost, " "))
	d.add(at, "heal")
	d.add(at, "boot %s", survivors[0])
	at += 3*d.deadtime + d.faultDuration()
	for _, n := range lost {
		d.add(at, "operator confirm %s %s", n, pick(d, survivors...))
		at += pick(d, time.Millisecond, time.Second)
	}
	if n := pick(d, survivors...); d.chance(0.3) { // cut off half way
		d.add(at, "kill %s", n)
		d.add(at+d.keepalive, "restart %s", n)
	}
	at += 3*d.deadtime + d.faultDuration()
	if d.chance(0.5) {
		for _, n := range survivors {
			d.add(at, "cut %s %s", n, strings.Join(lost, " "))
		}
	}
	for _, n := range lost {
		d.add(at, "boot %s", n)
		at += pick(d, 0, time.Second, d.faultDuration())
	}
	d.script.Length = at + 3*d.deadtime + d.faultDuration()
}

// confirmEmptyMajority has an operator recover from the remaining stores, if they are no majority. One lost disk
// is enough for that if another voter has never been able to store the log, which looks like a second loss.
func (w *World) confirmEmptyMajority() {
	voters := w.voters()
	empty := slices.DeleteFunc(slices.Clone(voters), func(n *node) bool { return n.lineage() != "" })
	if 2*len(empty) < len(voters) || !slices.ContainsFunc(empty, func(n *node) bool { return n.disk.lostAt > 0 }) {
		return
	}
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
			w.order(at, api.Order{Verb: api.OrderConfirm, Node: n.name})
		}
		_ = w.awaitSettled(w.settleTimeout())
	}
}
