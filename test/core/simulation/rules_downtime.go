package simulation

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
)

// I16: a group that is down runs again soon after the cause has passed.

// recoveryTimeout is how long a group may stay down once the cause has passed.
const recoveryTimeout = 5 * time.Second

// longestRetryPause is how long a group that has failed on all nodes may wait for its next retry.
const longestRetryPause = 10 * time.Second

// electionTimeout is how long the election of a primary may wait for a server that does not answer.
const electionTimeout = 5 * time.Second

// watchDown periodically checks that no group is down that a node could run.
func (r *rules) watchDown() {
	w := r.w
	w.after(250*time.Millisecond, r.watchDown)
	w.watchTiming()
	r.watchMaintenance()
	r.sampleStopCauses()
	r.watchEdit()
	for _, n := range w.nodes {
		r.watchLease(n)
		r.watchAbsent(n)
		r.watchHangs(n)
	}
	r.watchMajority()
	reaction := 2*w.timing.Deadtime + 2*r.graceWithDrift() + recoveryTimeout // time to detect a silent node and react
	quiet := r.faultFreeFor(reaction) && !slices.ContainsFunc(w.nodes, func(n *node) bool {
		return w.recent(n.endedAt, reaction)
	})
	groups := w.configInForce().Groups
	for i := range groups {
		def := &groups[i]
		g := r.group(def.Name)
		where := ""
		if w.applies("I16", exemptIf(!quiet, exemptFault)) {
			where = r.idleCandidate(def)
		}
		limit := recoveryTimeout
		if hasDatabase(def) {
			limit += electionTimeout
		}
		lasts := w.trueFor(&g.downSince, where != "")
		if lasts > limit {
			w.violate("I16", "%s has been down for %s, but could run on %s", def.Name, lasts, where)
		}
	}
}

// idleCandidate returns a node that could run the group, if the group runs nowhere and
// nothing is in progress.
func (r *rules) idleCandidate(def *config.Group) string {
	if slices.ContainsFunc(r.w.nodes, func(n *node) bool { return n.attendsTo(def) }) {
		return ""
	}
	able := r.candidates(def, r.w.timing.Initdead)
	if len(able) == 0 {
		return ""
	}
	s, g := r.statusIfShouldRun(def)
	if g == nil {
		return ""
	}
	if r.w.now-r.electedAt <= r.w.timing.Deadtime && hasReason(g, placement.ReasonAwaited) {
		return "" // a new coordinator gives every node deadtime to answer
	}
	if owner := r.w.byName[g.Owner]; g.State == api.GroupRunning || owner != nil && owner.hasFault(def) {
		return "" // its owner has not noticed yet that it has died; or the cause is still there
	}
	keepsDown := func(reason api.Reason) bool { return r.keepsDown(def, reason) }
	if r.isRetriedSoon(s, g) || slices.ContainsFunc(g.Why, keepsDown) {
		return "" // a retry is pending, or it may not start
	}

	// candidates has checked the actual state behind these reasons, so they excuse nothing.
	disproved := []placement.ReasonCode{placement.ReasonFailed, placement.ReasonMissingDependency, placement.ReasonNeeds}
	for _, n := range able {
		rival := func(o api.GroupStatus) bool { return o.Owner == n.name && slices.Contains(g.Apart, o.Name) }
		if len(g.Failures) > 0 && slices.ContainsFunc(s.Groups, rival) {
			continue // a retry does not displace a group that must be apart
		}
		excludes := func(reason api.Reason) bool {
			return reason.Node == n.name && reason.Excludes() && !slices.Contains(disproved, reason.Code)
		}
		if !slices.ContainsFunc(g.Why, excludes) {
			return n.name
		}
	}
	return ""
}

// isRetriedSoon reports whether the coordinator is about to retry a group that has failed on all nodes.
func (r *rules) isRetriedSoon(s *api.Status, g *api.GroupStatus) bool {
	wait := time.Duration(g.NextRetry-r.w.byName[s.Coordinator].clocks().Wall) * time.Millisecond
	return wait > 0 && wait <= longestRetryPause
}

// keepsDown reports whether a reason of the core means that the group should be down or has to wait, and the
// simulated world bears it out.
func (r *rules) keepsDown(def *config.Group, reason api.Reason) bool {
	w := r.w
	g := r.group(def.Name)
	inForce := w.configInForce()
	switch reason.Code {
	case placement.ReasonFrozen:
		return r.recentMaintenance()
	case placement.ReasonHalted:
		return g.mayBeHalted()
	case placement.ReasonFencing, placement.ReasonBlocked:
		return r.mayBeBlockedOn(w.byName[reason.Node], def)
	case placement.ReasonWaitingStop, placement.ReasonWaitingFencing:
		return r.mayHoldUp(w.byName[reason.Node], def)
	case placement.ReasonBootedAlone:
		n := w.byName[reason.Node]
		return r.mayHoldUp(n, def) || !r.faultFreeFor(w.healTimeout()) || n != nil && !n.upFor(w.healTimeout())
	case placement.ReasonWaitingAfter:
		return slices.ContainsFunc(prerequisites(inForce, def.Name), r.isUnsettled)
	case placement.ReasonWaitingApart:
		return slices.ContainsFunc(inForce.Groups, func(other config.Group) bool {
			return mustBeApart(inForce, def.Name, other.Name) && r.isUnsettled(other)
		})
	case placement.ReasonWaitingDependent:
		return slices.ContainsFunc(inForce.Groups, func(other config.Group) bool { return slices.Contains(other.After, def.Name) })
	}
	return r.awaitsOfflineNode(reason)
}

// mayBeHalted reports whether the group has ever failed, under this name or before a regrouping.
func (g *groupState) mayBeHalted() bool { return len(g.failedAt) > 0 || g.inheritsFailure }

// mayBeBlockedOn reports whether the simulated world has a cause for a block of the group on a node. n may be nil.
func (r *rules) mayBeBlockedOn(n *node, def *config.Group) bool {
	if n != nil && n.mayBeBlockedAsClone(def.Name) {
		return true
	}
	return len(r.group(def.Name).failedAt) > 0 || r.mayHoldUp(n, def)
}

// mayHoldUp reports whether a node may be unable to say that the group has stopped there. n may be nil.
func (r *rules) mayHoldUp(n *node, def *config.Group) bool {
	if n == nil {
		return false
	}
	if !n.responsive() || n.twin != nil || n.falselyOffAt > 0 || n.disk.full || r.fenceExpected(n) {
		return true
	}
	removedInMaintenance := func(o api.GroupStatus) bool { return o.Removed && o.HasReason(placement.ReasonFrozen) }
	if r.recentMaintenance() && slices.ContainsFunc(n.daemon.status().Groups, removedInMaintenance) {
		return true // it may run under its former name
	}
	busy := n.hasPartOf(def.Name) || n.operatesOn(def.Name) || n.daemon.hooks[def.Name]
	g := r.group(def.Name)
	return busy || n.hasFault(def) || r.isRedefining(g) || r.awaitsStopRetry(g, n)
}

// isUnsettled reports whether a group does not run, or may be about to stop.
func (r *rules) isUnsettled(def config.Group) bool {
	g := r.group(def.Name)
	runsWell := func(n *node) bool { return n.responsive() && n.runs(&def) && !n.hasFault(&def) }
	changing := r.w.recent(g.operatedAt, lookback) || g.failedWithin(r.w.now, lookback) || r.isRedefining(g)
	changing = changing || r.w.preparesSwitchover(&def)
	// Such a group stays blocked until a cleanup, even if its service has recovered.
	blocks := func(res config.Resource) bool { return res.OnFailure == config.FailBlock }
	blocked := len(g.failedAt) > 0 && slices.ContainsFunc(def.Resources, blocks)
	return changing || blocked || len(g.failedStops) > 0 || r.recentMaintenance() || !slices.ContainsFunc(r.w.nodes, runsWell)
}

// candidates returns the nodes that could run the group and have been up longer than
// up.
func (r *rules) candidates(def *config.Group, up time.Duration) (able []*node) {
	for _, n := range r.w.nodes {
		if !slices.Contains(def.Nodes, n.name) || !n.responsive() || !n.upFor(up) {
			continue
		}
		if n.needsMet(def) && !r.w.missesWatchdog(n, def) && !n.hasFault(def) {
			able = append(able, n)
		}
	}
	return able
}

// busyWith reports whether a resource of the group is starting or stopping on
// the node, or still runs there for its previous group.
func (n *node) busyWith(def *config.Group) bool {
	return slices.ContainsFunc(n.resources, func(p *resource) bool {
		if p.group != def.Name {
			return p.present() && slices.ContainsFunc(def.Resources, func(res config.Resource) bool {
				return res.Name == p.def.Name
			})
		}
		return p.stuck != nil || p.op != nil
	})
}

// attendsTo reports whether the node runs the group in some form, or is working on the group.
func (n *node) attendsTo(def *config.Group) bool {
	return n.runs(def) || n.busyWith(def) || n.keepsAddressOf(def) || n.keepsOldResourcesOf(def)
}

// keepsOldResourcesOf reports whether the node still runs the whole previous resource list of the group, and has a fault
// that can hold up the change. Such a group is not down.
func (n *node) keepsOldResourcesOf(def *config.Group) bool {
	held := n.holdings[def.Name].Definition
	return held != nil && n.runs(held) && n.hasFault(held)
}

// keepsAddressOf reports whether another manager has an address of the group on a node where no daemon can take
// it away.
func (n *node) keepsAddressOf(def *config.Group) bool {
	return n.daemon == nil && slices.ContainsFunc(n.resources, func(p *resource) bool {
		return p.group == def.Name && p.foreign && p.def.Address && p.present()
	})
}

// hasFault reports whether a resource of the group has a fault on the node.
func (n *node) hasFault(def *config.Group) bool {
	if n.diskHangs(def.Resources...) {
		return true
	}
	if c := n.copyOf(def.Resources...); c != nil && c.mayBeRefused() {
		return true
	}
	return slices.ContainsFunc(def.Resources, func(res config.Resource) bool {
		faults := *n.faultsOf(def.Name + "/" + res.Name)
		faults.failCheck = false // that is no reason for a group to be down
		return faults != resourceFaults{}
	})
}

// failsOverImmediately reports whether a group has only addresses, waits for no other group, and is neither
// blocked nor in maintenance.
func failsOverImmediately(def *config.Group, g *api.GroupStatus) bool {
	independent := len(def.After)+len(g.Apart) == 0
	held := g.State == api.GroupBlocked || hasReason(g, placement.ReasonFrozen)
	return def.AddressesOnly() && independent && !held
}

// expectFailover is called before a node loses power. If there is no other
// fault, each of its addresses must be on another node a second after deadtime.
func (r *rules) expectFailover(dead *node) {
	w := r.w
	since := r.w.now
	window := w.timing.Deadtime + 2*r.graceWithDrift()
	survivorsCanDecide := len(w.votersInForce()) >= 3 || w.configInForce().TwoNode == config.Takeover
	if !r.faultFreeFor(window) || !r.othersSteady(dead, window) || !survivorsCanDecide {
		return
	}
	// The last voter to stand for election does so at most that much after deadtime.
	limit := w.timing.Deadtime + max(time.Second, time.Duration(len(w.votersInForce()))*w.timing.Keepalive/4)
	groups := w.configInForce().Groups
	for i := range groups {
		def := &groups[i]
		_, g := r.statusIfShouldRun(def)
		if g == nil || !failsOverImmediately(def, g) || !dead.runs(def) {
			continue
		}
		eligible := func(n *node) bool {
			excludes := func(reason api.Reason) bool { return reason.Node == n.name && reason.Excludes() }
			return n != dead && !slices.ContainsFunc(g.Why, excludes)
		}
		successors := slices.DeleteFunc(slices.Clone(r.candidates(def, window)), func(n *node) bool { return !eligible(n) })
		if len(successors) == 0 {
			continue
		}
		// A change to "fencing" counts at once, any other with the next grant: an
		// owner that has booted continues under its old one.
		if g.Requires != string(config.RequiresNothing) || def.Requires == config.RequiresFencing {
			continue
		}
		addresses := *def
		addresses.Resources = slices.DeleteFunc(slices.Clone(def.Resources), func(res config.Resource) bool {
			return !res.Address
		})
		w.after(limit, func() {
			if !slices.ContainsFunc(successors, func(n *node) bool { return n.hasCarrierFor(&addresses) }) {
				return // they have all lost their links since the power cut
			}
			startedOrFailed := func(n *node) bool {
				return n.runsUpToFailingCheck(&addresses) || n != dead && r.group(def.Name).failedAt[n.name] > since
			}
			if r.disturbedAt == since && r.othersSteady(dead, window) && !slices.ContainsFunc(w.nodes, startedOrFailed) {
				w.violate("I16", "%s is still down %s after %s lost power", def.Name, limit, dead.name)
			}
		})
	}
}

// runsUpToFailingCheck reports whether the node runs a group, at least as far as a resource whose start is waiting for a
// check that really fails. The later resources must not start before that wait ends.
func (n *node) runsUpToFailingCheck(def *config.Group) bool {
	if n.runs(def) {
		return true
	}
	for _, res := range def.Resources {
		actual := n.byKey[def.Name+"/"+res.Name]
		if actual == nil || !actual.present() {
			return false
		}
		if o := actual.op; o != nil && o.op.Action == api.Start && o.outcome == api.Unhealthy {
			return true
		}
	}
	return false
}

// hasCarrierFor reports whether the interfaces of all addresses of a group have a carrier on the node.
func (n *node) hasCarrierFor(def *config.Group) bool {
	return !slices.ContainsFunc(def.Resources, func(res config.Resource) bool {
		return res.Address && n.faultsOf(def.Name+"/"+res.Name).soft
	})
}

// othersSteady reports whether there was no request for the time calm, and no
// change on any node but dead.
func (r *rules) othersSteady(dead *node, calm time.Duration) bool {
	w := r.w
	return w.now-r.requestedAt >= calm && !slices.ContainsFunc(w.nodes, func(n *node) bool {
		unsteady := !n.upFor(calm) || n.disk.full || w.now-n.failingChangedAt < calm
		return n != dead && unsteady
	})
}
