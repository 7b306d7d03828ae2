package simulation

import (
	"slices"
	"time"

	"haven/config"
)

// I1 and I17: a group has one owner.

// counts reports whether, for I1, the group counts as running on the node.
//
//nolint:gocyclo // a list of rules in their order
func (g *groupTruth) counts(n *node) bool {
	strict := n.w.rules.strict(g)
	if strict && n.stopped && !g.fenced {
		if g.def.AddressesOnly() || n.watchdog.pauses || !n.watchdog.open {
			return false // a suspended machine serves no client; only fencing guarantees more
		}
	}
	if n.falselyOffAt > 0 {
		return false // it was falsely reported as off
	}
	for _, r := range n.resources {
		if r.group != g.name || !r.present() || r.foreign {
			continue
		}
		if strict && r.def.WithAddress && !n.addressed(g) {
			continue // no packet comes to it
		}
		if strict {
			return true
		}
		if n.stopped || g.stuck[n] != nil {
			continue // it cannot be stopped there
		}
		if r.def.Address && r.state == truthRunning {
			return true
		}
		// A resource that only a daemon can stop counts only while the daemon runs.
		if n.awake() && r.stuck == nil {
			return true
		}
	}
	return false
}

// addressed reports whether the node has an address of the group.
func (n *node) addressed(g *groupTruth) bool {
	return slices.ContainsFunc(n.resources, func(r *resource) bool { return r.group == g.name && r.def.Address && r.present() })
}

// hasPartOf reports whether any resource of the group is present on the node.
func (n *node) hasPartOf(group string) bool {
	return slices.ContainsFunc(n.resources, func(p *resource) bool { return p.group == group && p.present() })
}

// recount checks I1 after any change to the group's resources.
func (r *rules) recount(group string) {
	g := r.group(group)
	r.measure(g)
	var on []*node
	for _, n := range r.w.machines() {
		if n.powered && g.counts(n) {
			on = append(on, n)
		}
	}
	if len(on) < 2 {
		if g.overlap {
			g.overlap = false
			g.overlapped = r.w.now
		}
		return
	}
	if g.overlap {
		return
	}
	r.beginOverlap(g, on)
}

// beginOverlap reports a group on several nodes, or sets a deadline if that is
// allowed for a while.
func (r *rules) beginOverlap(g *groupTruth, on []*node) {
	g.overlap = true
	g.since = r.w.now
	r.w.alonePossible() // records that a node decides alone, which may be over by the deadline
	g.turn++
	g.where = ""
	resumed := g.clean > 0 && g.clean == r.w.now
	for _, n := range on {
		if g.where != "" {
			g.where += " and "
		}
		g.where += n.name
		resumed = resumed || n.resumedAt == r.w.now
	}
	turn := g.turn
	if r.strict(g) {
		dozed := time.Duration(0)
		for _, n := range on {
			if n.resumedAt == r.w.now && n.watchdog.open {
				dozed = n.watchdog.timeout
			}
		}
		endsByItself := g.def.AddressesOnly() || dozed != 0
		tolerated := resumed && !g.fenced && endsByItself
		if !tolerated {
			r.w.violate("I1", "%s requires %s and is on %s", g.name, g.def.Requires, g.where)
			return
		}
		r.w.after(g.def.StopBudget()+time.Second+dozed, func() { r.overlapped(g, turn) })
		return
	}
	grace := r.graceWithDrift()
	bothUp := on[0].upFor(grace) && on[1].upFor(grace)
	if !resumed && r.quiet(2*grace+g.def.StopBudget()+10*time.Second) && bothUp {
		r.w.violate("I1", "%s is on %s, though no node had been silent", g.name, g.where)
		return
	}
	r.w.after(r.overlapLimit(g), func() { r.overlapped(g, turn) })
}

// measure updates the group's downtime, and how long clients have written to each node.
func (r *rules) measure(g *groupTruth) {
	var serving []*node
	for _, n := range r.w.nodes {
		if n.serves(g) {
			serving = append(serving, n)
		}
	}
	for _, n := range g.serving {
		if n.reachable(g) {
			g.written[n] += r.w.now - g.measured
		} else {
			g.hidden = true
		}
	}
	g.serving = serving
	g.measured = r.w.now
	whole := len(serving) > 0
	switch {
	case whole && !g.complete && g.missed > 0:
		g.missing += r.w.now - g.missed
		g.missed = 0
	case !whole && g.complete:
		g.missed = r.w.now
	}
	g.complete = whole
}

// measureAll must be called before the result of reachable changes.
func (r *rules) measureAll() {
	for _, g := range r.groups {
		r.measure(g)
	}
}

// reachable reports whether clients reach the group on this node. They are where the ping
// hosts are, unless no node reaches those.
func (n *node) reachable(g *groupTruth) bool {
	addresses, down := 0, 0
	for _, def := range g.def.Resources {
		if def.Address {
			addresses++
			if n.faultsOf(g.name + "/" + def.Name).soft {
				down++
			}
		}
	}
	cutOff := n.noPing && len(n.file.Ping) > 0 && slices.ContainsFunc(g.serving, func(o *node) bool { return !o.noPing })
	return (down == 0 || down < addresses) && !cutOff
}

// writeEvery is how often clients get a write acknowledged.
const writeEvery = 50 * time.Millisecond

// serves reports whether the node runs the whole group.
func (n *node) serves(g *groupTruth) bool {
	if !n.powered || n.stopped {
		return false
	}
	for _, def := range g.def.Resources {
		if p := n.byKey[g.name+"/"+def.Name]; p == nil || p.state != truthRunning {
			return false
		}
	}
	return true
}

// checkKeptCopy checks I17 when one of two nodes that serve a group stops it.
func (r *rules) checkKeptCopy(o *operation) {
	n := o.n
	g := r.group(o.op.Group)
	storage := slices.ContainsFunc(g.def.Resources, func(d config.Resource) bool { return d.Exclusive })
	if !storage || g.version != 1 || !n.serves(g) {
		return
	}
	if n.daemon.leaving || len(g.failedAt) > 0 {
		return
	}
	if n.lapsedWithin(r.w.now - g.since) {
		return // it has continued without a lease (no_quorum = "ignore"), and the majority's decision stands
	}
	replicated := slices.ContainsFunc(g.def.Resources, func(d config.Resource) bool { return d.Replicated })
	if movesByItself(g.def) && !replicated {
		return // only a replicated disk reveals two copies: the group fails back
	}
	if r.orderedAt > 0 && (!replicated || r.orderedAt > g.since-time.Minute) {
		return // an operator may have chosen
	}
	r.measure(g)
	// The nodes learn late that they are split, have met, or are out of reach.
	unsure := 2*r.w.timing.Deadtime + time.Second
	if g.hidden {
		unsure += dampening
	}
	for _, other := range r.w.nodes {
		if other == n || !other.serves(g) || !other.awake() {
			continue
		}
		if lost, kept := g.written[n], g.written[other]; lost > kept+unsure {
			r.w.violate("I17", "%s stops %s and loses %d acknowledged writes, to keep %d of %s", n.name, g.name, lost/writeEvery, kept/writeEvery, other.name)
		}
	}
}

func (n *node) upFor(d time.Duration) bool { return n.daemon != nil && n.w.now-n.started > d }

// graceWithDrift is the grace with the margin for drifting clocks.
func (r *rules) graceWithDrift() time.Duration {
	g := r.w.grace()
	return g + g/50 + 50*time.Millisecond
}

func (r *rules) overlapLimit(g *groupTruth) time.Duration {
	limit := r.graceWithDrift() - r.w.timing.Deadtime + g.def.StopBudget() + 300*time.Millisecond
	if g.clean > 0 && g.clean == g.since {
		for _, def := range g.def.Resources {
			limit += def.MonitorTimeout // it is probed first
		}
	}
	if r.w.timing.short {
		limit += lastArm
	}
	return limit
}

// alonePossible reports whether one of two voters may continue without its peer, by the
// operator's file or by an older configuration still in force. It is also true
// for the time of a heal after the last node of a larger cluster has done so.
// As a side effect it records when it last saw such a node.
func (w *World) alonePossible() bool {
	if w.anywhere(func(c *config.Cluster) bool { return len(c.Voters()) == 2 && c.TwoNode == config.Takeover }) {
		return true
	}
	alone := func(n *node) bool { return n.daemon != nil && n.daemon.status().Alone }
	if w.file.TwoNode == config.Takeover && slices.ContainsFunc(w.nodes, alone) {
		w.rules.aloneAt = w.now
	}
	return w.recent(w.rules.aloneAt, w.healTime()+w.rules.graceWithDrift())
}

// votes returns the voters as the node knows them. Lost nodes drop out over
// time.
func (n *node) votes() (voters []string) {
	for _, s := range n.daemon.status().Nodes {
		if s.Voter {
			voters = append(voters, s.Name)
		}
	}
	return voters
}

// anywhere reports whether holds is true of the operator's file, or of any
// daemon's configuration.
func (w *World) anywhere(holds func(*config.Cluster) bool) bool {
	return holds(&w.file) || w.rules.fencing.altered && slices.ContainsFunc(w.nodes, func(n *node) bool {
		return n.daemon != nil && holds(n.inForce())
	})
}

// inForce returns the configuration that the node's daemon uses.
func (n *node) inForce() *config.Cluster {
	if c, ok := n.w.ops.newest[n.daemon.core.Digest()]; ok {
		return &c
	}
	return &n.file
}

// strict reports whether the group must never be on two nodes, not even for a moment.
func (r *rules) strict(g *groupTruth) bool {
	if g.strict {
		// The value of the newest grant counts. But if two voters may each continue
		// alone, no lease expires and "quorum" is rejected, so that value is stale.
		stale := g.def.Requires == config.RequiresNothing && r.w.alonePossible()
		if !stale {
			return true
		}
	}
	f := &r.w.file
	fencingPair := f.TwoNode == config.TwoNodeFence && len(f.Nodes) == 2 && len(f.Voters()) == 2
	return fencingPair && f.BootAlone != config.BootTakeover && !r.fencing.altered
}

// overlapped runs at the deadline of an overlap. It reports a violation of I1, or extends the deadline.
func (r *rules) overlapped(g *groupTruth, turn uint64) {
	if !g.overlap || g.turn != turn {
		return
	}
	w := r.w
	recheck := func() { r.overlapped(g, turn) }
	if r.everFrozen && slices.ContainsFunc(w.nodes, (*node).frozenByItself) {
		// A group in maintenance is never stopped.
		g.keptBoth = w.now
		w.after(time.Second, recheck)
		return
	}
	limit := r.overlapLimit(g)
	ignoresQuorum := func(c *config.Cluster) bool { return c.NoQuorum == config.QuorumIgnore }
	if r.strict(g) {
		limit = g.def.StopBudget() + time.Second
	} else if w.alonePossible() || w.anywhere(ignoresQuorum) {
		// Both may decide for themselves until they meet again.
		limit += w.healTime()
		if !r.quiet(limit) || slices.ContainsFunc(w.nodes, func(n *node) bool { return n.powered && !n.upFor(limit) }) {
			w.after(500*time.Millisecond, recheck)
			return
		}
	} else if r.fencing.altered && !r.quiet(limit+w.healTime()) {
		w.after(500*time.Millisecond, recheck) // a new configuration may have ended that only now
		return
	}
	if left := g.keptBoth + limit - w.now; g.keptBoth > g.since && left > 0 {
		w.after(left, recheck)
		return
	}
	w.violate("I1", "%s has been on %s for %s; the limit is %s", g.name, g.where, w.now-g.since, limit)
}

// healTime is how long two halves of a split may take to become one again.
func (w *World) healTime() time.Duration {
	return 4*w.timing.Deadtime + 20*w.timing.Keepalive + 2*time.Second
}
