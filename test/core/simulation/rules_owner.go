package simulation

import (
	"slices"
	"time"

	"haven/config"
)

// I1: a group has one owner.

// countsAsRunningOn reports whether, for I1, the group counts as running on the node.
//
//nolint:gocyclo // a list of rules in their order
func (g *groupState) countsAsRunningOn(n *node) bool {
	strict := n.w.rules.forbidsOverlap(g)
	if strict && n.suspended && !g.requiresFencing {
		onlyAddressesCount := g.def.AddressesOnly() || g.isDisplaced(n) // see I42
		if onlyAddressesCount || n.watchdog.pauses && !n.hasSharedDiskOf(g) || !n.watchdog.open {
			return false // a suspended machine serves no client; only fencing guarantees more
		}
	}
	if n.falselyOffAt > 0 && !n.mustWaitAfterBoot(g) {
		return false // it was falsely reported as off
	}
	for _, r := range n.resources {
		if !r.present() || r.foreign || r.givenUp || r.groupInForce() != g.name {
			continue
		}
		if g.isDisplaced(n) && g.isHarmless(r) {
			continue
		}
		if strict && r.def.WithAddress && !n.hasAddressOf(g) {
			continue // no packet comes to it
		}
		if strict {
			return true
		}
		if n.suspended || n.w.rules.group(r.group).failedStops[n] {
			continue // it cannot be stopped there
		}
		if r.def.Address && r.state == stateRunning {
			return true
		}
		// A resource that only a daemon can stop counts only while the daemon runs.
		if n.responsive() && r.stuck == nil {
			return true
		}
	}
	return false
}

// mustWaitAfterBoot reports whether the node has booted as the sole voter of a pair, and nothing has allowed it since to
// start a group that requires quorum or fencing. That it was confirmed to be off is then no excuse for doing so.
func (n *node) mustWaitAfterBoot(g *groupState) bool {
	w := n.w
	if g.def.Requires == config.RequiresNothing || w.rules.isRedefining(g) || w.rules.policyChangedAt > 0 {
		return false
	}
	if !n.bootedAsSoleVoter || len(w.nodes) != 2 || n.bootAlone() != config.BootWait {
		return false
	}
	allows := func(req *issuedRequest) bool { return req.at >= n.falselyOffAt && req.request.Verb.PowersOff() }
	return n.daemon != nil && len(n.daemon.core.Voters()) == 1 && !slices.ContainsFunc(w.ops.requests, allows)
}

// hasAddressOf reports whether the node has an address of the group.
func (n *node) hasAddressOf(g *groupState) bool {
	return slices.ContainsFunc(n.resources, func(r *resource) bool {
		return r.def.Address && r.present() && r.groupInForce() == g.name
	})
}

// hasPartOf reports whether any resource of the group is present on the node, and has not been given up.
func (n *node) hasPartOf(group string) bool {
	return slices.ContainsFunc(n.resources, func(p *resource) bool { return p.group == group && p.present() && !p.givenUp })
}

// checkOwnersOf checks I1 after a change to a resource.
func (r *rules) checkOwnersOf(p *resource) {
	r.checkSingleOwner(p.group)
	if group := p.groupInForce(); group != p.group {
		r.checkSingleOwner(group)
	}
}

// checkSingleOwner checks I1 after any change to the group's resources.
func (r *rules) checkSingleOwner(group string) {
	g := r.group(group)
	r.measure(g)
	var on []*node
	for _, n := range r.w.machines() {
		if n.powered && g.countsAsRunningOn(n) {
			on = append(on, n)
		}
	}
	if len(on) < 2 {
		g.overlap = false
		return
	}
	if g.overlap {
		return
	}
	r.beginOverlap(g, on)
}

// beginOverlap reports a group on several nodes, or sets a deadline if that is
// allowed for a while.
func (r *rules) beginOverlap(g *groupState, on []*node) {
	g.overlap = true
	g.overlapSince = r.w.now
	g.overlapID++
	g.overlapNodes = ""
	resumed := g.cleanedAt > 0 && g.cleanedAt == r.w.now
	for _, n := range on {
		if g.overlapNodes != "" {
			g.overlapNodes += " and "
		}
		g.overlapNodes += n.name
		resumed = resumed || n.resumedAt == r.w.now
	}
	turn := g.overlapID
	if r.forbidsOverlap(g) {
		resetDelay := time.Duration(0)
		for _, n := range on {
			if n.resumedAt == r.w.now && n.watchdog.open {
				resetDelay = n.watchdog.timeout
			} else if dog := &n.watchdog; dog.open && r.w.recent(dog.resumedAt, dog.timeout) {
				// The other node starts just after the pause, and not during it. The deadline is the same.
				resumed = true
				resetDelay = dog.resumedAt + dog.timeout - r.w.now
			}
		}
		endsByItself := g.def.AddressesOnly() || resetDelay != 0
		tolerated := resumed && !g.requiresFencing && endsByItself
		if !tolerated {
			r.w.violate("I1", "%s requires %s and is on %s", g.name, g.def.Requires, g.overlapNodes)
			return
		}
		r.w.after(g.def.StopBudget()+time.Second+resetDelay, func() { r.checkOverlapDeadline(g, turn) })
		return
	}
	grace := r.graceWithDrift()
	// A daemon that was restarted may still be stopping what it has found.
	cleanedUp := grace + g.def.StopBudget()
	bothUp := on[0].upFor(cleanedUp) && on[1].upFor(cleanedUp)
	if !resumed && r.faultFreeFor(2*grace+g.def.StopBudget()+10*time.Second) && bothUp {
		r.w.violate("I1", "%s is on %s, though no node had been silent", g.name, g.overlapNodes)
		return
	}
	r.w.after(r.overlapLimit(g), func() { r.checkOverlapDeadline(g, turn) })
}

// measure updates the group's downtime.
func (r *rules) measure(g *groupState) {
	whole := slices.ContainsFunc(r.w.nodes, func(n *node) bool { return n.serves(g) })
	switch {
	case whole && !g.complete && g.outageSince > 0:
		g.downtime += r.w.now - g.outageSince
		g.outageSince = 0
	case !whole && g.complete:
		g.outageSince = r.w.now
	}
	g.complete = whole
}

// serves reports whether the node runs the whole group.
func (n *node) serves(g *groupState) bool {
	if !n.powered || n.suspended {
		return false
	}
	for _, def := range g.def.Resources {
		if p := n.byKey[g.name+"/"+def.Name]; p == nil || p.state != stateRunning {
			return false
		}
	}
	return true
}

func (n *node) upFor(d time.Duration) bool { return n.daemon != nil && n.w.now-n.startedAt > d }

// graceWithDrift is the grace with the margin for drifting clocks.
func (r *rules) graceWithDrift() time.Duration {
	g := r.w.grace()
	return g + g/50 + 50*time.Millisecond
}

func (r *rules) overlapLimit(g *groupState) time.Duration {
	limit := r.graceWithDrift() - r.w.timing.Deadtime + g.def.StopBudget() + 300*time.Millisecond
	if g.cleanedAt > 0 && g.cleanedAt == g.overlapSince {
		for _, def := range g.def.Resources {
			limit += def.MonitorTimeout // it is probed first
		}
	}
	if r.w.timing.shortLease {
		limit += lastRearm
	}
	return limit
}

// mayContinueWithoutPeer reports whether one of two voters may continue without its peer, by the
// operator's file or by an older configuration still in force.
func (w *World) mayContinueWithoutPeer() bool {
	return w.anyConfig(func(c *config.Cluster) bool { return len(c.Voters()) == 2 && c.TwoNode == config.Takeover })
}

// knownVoters returns the voters as the node knows them.
func (n *node) knownVoters() (voters []string) {
	for _, s := range n.daemon.status().Nodes {
		if s.Voter {
			voters = append(voters, s.Name)
		}
	}
	return voters
}

// anyConfig reports whether holds is true of the operator's file, or of any
// daemon's configuration.
func (w *World) anyConfig(holds func(*config.Cluster) bool) bool {
	return holds(&w.file) || w.rules.policyChangedAt > 0 && slices.ContainsFunc(w.nodes, func(n *node) bool {
		return n.daemon != nil && holds(n.activeConfig())
	})
}

// activeConfig returns the configuration that the node's daemon uses.
func (n *node) activeConfig() *config.Cluster {
	if c, ok := n.w.ops.configs[n.daemon.core.Digest()]; ok {
		return &c
	}
	return &n.file
}

// forbidsOverlap reports whether the group must never be on two nodes, not even for a moment.
func (r *rules) forbidsOverlap(g *groupState) bool {
	if g.strict {
		// The value of the newest grant counts. But if two voters may each continue
		// alone, no lease expires and "quorum" is rejected, so that value is stale.
		stale := g.def.Requires == config.RequiresNothing && r.w.mayContinueWithoutPeer()
		if !stale {
			return true
		}
	}
	f := r.w.configInForce()
	fencingPair := f.TwoNode == config.TwoNodeFence && len(f.Voters()) == 2
	return fencingPair && !r.w.anyVoterBootsWith(config.BootTakeover) && !r.policyIsChanging()
}

// resetIsUndecided reports whether a paused machine has resumed and cannot stop the group, while a full disk keeps the
// cluster from ordering its reset, or did so until just now.
func (r *rules) resetIsUndecided(g *groupState) bool {
	w := r.w
	for stuck := range g.failedStops {
		delay := stuck.watchdog.timeout + g.def.StopBudget()
		blocksLog := func(n *node) bool { return n.disk.full || w.recent(n.disk.freedAt, delay) }
		if stuck.wokeAt >= g.overlapSince && slices.ContainsFunc(w.nodes, blocksLog) {
			return true
		}
	}
	return false
}

// checkOverlapDeadline runs at the deadline of an overlap. It reports a violation of I1, or extends the deadline.
func (r *rules) checkOverlapDeadline(g *groupState, turn uint64) {
	if !g.overlap || g.overlapID != turn {
		return
	}
	w := r.w
	recheck := func() { r.checkOverlapDeadline(g, turn) }
	if r.maintenanceSince(w.now) {
		// A group in maintenance is never stopped.
		g.frozenOverlapAt = w.now
		w.after(time.Second, recheck)
		return
	}
	if slices.ContainsFunc(w.nodes, func(n *node) bool { return g.countsAsRunningOn(n) && n.keepsServicesUnplugged(g) }) {
		// The node reaches nobody, or has only just been plugged in again.
		g.frozenOverlapAt = w.now
		w.after(time.Second, recheck)
		return
	}
	if r.resetIsUndecided(g) {
		w.after(time.Second, recheck)
		return
	}
	limit := r.overlapLimit(g)
	voterWasAbsent := r.absentAt >= g.overlapSince
	if r.forbidsOverlap(g) {
		limit = g.def.StopBudget() + time.Second
	} else if w.mayContinueWithoutPeer() || voterWasAbsent {
		// Both may decide for themselves until they meet again.
		limit += w.healTimeout()
		if !r.faultFreeFor(limit) || slices.ContainsFunc(w.nodes, func(n *node) bool { return n.powered && !n.upFor(limit) }) {
			w.after(500*time.Millisecond, recheck)
			return
		}
	} else if r.policyIsChanging() && !r.faultFreeFor(limit+w.healTimeout()) {
		w.after(500*time.Millisecond, recheck) // a new configuration may have ended that only now
		return
	}
	if left := g.frozenOverlapAt + limit - w.now; g.frozenOverlapAt > g.overlapSince && left > 0 {
		w.after(left, recheck)
		return
	}
	w.violate("I1", "%s has been on %s for %s; the limit is %s", g.name, g.overlapNodes, w.now-g.overlapSince, limit)
}

// healTimeout is how long two halves of a split may take to become one again.
func (w *World) healTimeout() time.Duration {
	return 4*w.timing.Deadtime + 20*w.timing.Keepalive + 2*time.Second
}

// runs reports whether all of the group actually runs on the node.
func (n *node) runs(def *config.Group) bool {
	return !slices.ContainsFunc(def.Resources, func(res config.Resource) bool {
		p := n.byKey[def.Name+"/"+res.Name]
		return p == nil || p.state != stateRunning
	})
}
