package simulation

import (
	"maps"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/config"
)

// I25: a group starts only while its prerequisites (the groups in its `after`) run, and stops before a planned
// stop of one of them. In a settled cluster it has been started later than they have.

// prerequisites returns the groups that a group runs after in a configuration, directly or through others.
func prerequisites(c *config.Cluster, name string) (all []config.Group) {
	g, _ := c.Group(name)
	for _, direct := range g.After {
		first, _ := c.Group(direct)
		all = append(all, first)
		all = append(all, prerequisites(c, direct)...)
	}
	return all
}

// checkAfter checks a start or stop when it is requested.
func (r *rules) checkAfter(o *operation) {
	g := r.group(o.op.Group)
	if o.op.Action != api.Start && o.op.Action != api.Stop {
		return
	}
	g.operatedAt = r.w.now
	key := o.n.name + " " + o.op.Resource.Name
	_, ranBefore := g.anyStartAt[key]
	if o.op.Action == api.Start {
		g.anyStartAt[key] = r.w.now
	}
	// A changed definition may add an address without a restart of the dependents.
	if o.op.Action == api.Start && (!o.op.Resource.Address || !r.isRedefining(g)) {
		known := o.n.byKey[o.op.Group+"/"+o.op.Resource.Name]
		g.restored[key] = ranBefore && known != nil && known.expired
		g.startedAt[key] = r.w.now
	}
	if !r.hadPrerequisites || !r.w.applies("I25", exemptIf(!r.reportsAreCurrent(), "reports may be stale")) {
		return
	}
	if o.op.Action == api.Start {
		r.checkPrerequisites(o)
	} else {
		r.checkDependents(o)
	}
}

// reactionTime is how long the cluster may act on stale information.
func (r *rules) reactionTime() time.Duration {
	return 2*r.w.timing.Deadtime + 2*r.graceWithDrift() + time.Second
}

// reportsAreCurrent reports whether the coordinator's view of every node must be up to date.
func (r *rules) reportsAreCurrent() bool {
	d := r.reactionTime()
	return r.faultFreeFor(d) && !slices.ContainsFunc(r.w.machines(), func(n *node) bool {
		return n.reportMayBeStale(d)
	})
}

// reportMayBeStale reports whether anything within the last d may have kept the node's state from the coordinator.
func (n *node) reportMayBeStale(d time.Duration) bool {
	w := n.w
	switch {
	case n.falselyOffAt > 0 || w.recent(n.leaseExpiredAt, d):
		return true
	case n.disk.full || w.recent(n.disk.freedAt, d):
		return true
	case w.recent(n.endedAt, d) && slices.ContainsFunc(n.resources, (*resource).present):
		return true
	case n.quickRestart && !n.upFor(d):
		return true
	}
	return n.daemon != nil && n.daemon.core.Digest() != w.digest()
}

func (g *groupState) failedWithin(now, d time.Duration) bool {
	for _, at := range g.failedAt {
		if now-at < d {
			return true
		}
	}
	return false
}

func (r *rules) checkPrerequisites(o *operation) {
	def, _ := o.n.activeConfig().Group(o.op.Group)
	for _, name := range def.After {
		prerequisite := r.group(name)
		knownToRun := func(n *node) bool {
			if r.isRedefining(prerequisite) { // any of its definitions may be in force
				return slices.ContainsFunc(n.resources, func(p *resource) bool {
					return p.group == name && (p.knownRunning || p.unchecked)
				})
			}
			return !slices.ContainsFunc(prerequisite.def.Resources, func(res config.Resource) bool {
				p := n.byKey[name+"/"+res.Name]
				return p == nil || !p.knownRunning && !p.unchecked
			})
		}
		if slices.ContainsFunc(r.w.machines(), knownToRun) {
			continue
		}
		if !prerequisite.failedWithin(r.w.now, time.Second) && !r.anyLeaving() {
			r.w.violate("I25", "%s starts %s/%s, though %s does not run", o.n.name, def.Name, o.op.Resource.Name, name)
		}
	}
}

func (r *rules) anyLeaving() bool {
	return slices.ContainsFunc(r.w.nodes, func(n *node) bool { return n.daemon != nil && n.daemon.leaving })
}

// isPlannedStop reports whether a stop can have no other cause than a request, a shutdown or a failback.
func (r *rules) isPlannedStop(o *operation) bool {
	w := r.w
	n := o.n
	g := r.group(o.op.Group)
	p := n.byKey[g.name+"/"+o.op.Resource.Name]
	if p == nil || !p.knownRunning || p.state != stateRunning || !n.leaseValid() {
		return false
	}
	needsChanged := len(g.def.Needs) > 0 && n.failingChangedAt > 0
	if g.overlap || w.recent(g.overlapEndedAt, lookback) || needsChanged {
		return false
	}
	if g.failedAt[n.name] > 0 && r.recentMaintenance() {
		return false // a resource that died during maintenance is recovered when that ends
	}
	for _, other := range r.groups {
		if other.failedWithin(w.now, lookback) || len(other.failedStops) > 0 {
			return false
		}
	}
	return !slices.ContainsFunc(n.resources, func(p *resource) bool {
		return p.group == g.name && (*p.faults() != resourceFaults{} || w.recent(p.carrierRestoredAt, lookback))
	})
}

func (r *rules) checkDependents(o *operation) {
	if !r.isPlannedStop(o) {
		return
	}
	if p := o.n.byKey[o.op.Group+"/"+o.op.Resource.Name]; p != nil && p.foreign && r.group(p.group).started {
		return // a stray instance: the dependents use the owner's
	}
	blocked := func(g api.GroupStatus) bool { return g.State == api.GroupBlocked }
	if o.n.daemon.leaving && (r.recentMaintenance() || slices.ContainsFunc(o.n.daemon.status().Groups, blocked)) {
		return // a shutdown does not wait for an operator
	}

	isStopping := func(def config.Group) bool { return def.Name == o.op.Group }
	// A stop that is under way does not wait for the groups that an edit has just connected to it.
	isNewLink := func(def config.Group) bool {
		g := r.group(def.Name)
		return r.isRedefining(g) && g.gainsPrerequisite && slices.ContainsFunc(prerequisites(o.n.activeConfig(), def.Name), isStopping)
	}
	for _, m := range r.w.nodes {
		for _, p := range m.resources {
			if m.daemon == nil || !p.knownPresent() || r.isRedefining(r.group(p.group)) {
				continue
			}
			all := prerequisites(o.n.activeConfig(), p.group)
			if slices.ContainsFunc(all, isStopping) && !slices.ContainsFunc(all, isNewLink) {
				r.w.violate("I25", "%s stops %s/%s on purpose, while %s still runs on %s",
					o.n.name, o.op.Group, o.op.Resource.Name, p.key, m.name)
				return
			}
		}
	}
}

// prerequisiteExplainsStop reports whether the state of a prerequisite explains a stop of the group (I8).
// The configuration in force counts, because the operator's file may have dropped the group without being applied.
func (r *rules) prerequisiteExplainsStop(inForce *config.Cluster, g *groupState) bool {
	w := r.w
	return slices.ContainsFunc(prerequisites(inForce, g.name), func(def config.Group) bool {
		prerequisite := r.group(def.Name)
		i := slices.IndexFunc(w.nodes, func(n *node) bool { return n.runs(&def) })
		if i < 0 || w.now-prerequisite.operatedAt < lookback || !r.faultFreeFor(lookback) {
			return true
		}
		if r.isRedefining(prerequisite) || prerequisite.startedSince(g) {
			return true
		}

		// The dependent stops first, so any cause to stop the prerequisite counts too.
		n := w.nodes[i]
		slowRestart := !n.upFor(lookback) && n.startedAt-n.endedAt > w.timing.Deadtime-2*w.timing.Keepalive
		if n.daemon == nil || slowRestart {
			return true
		}
		if r.whyStopIsExpected(n, prerequisite) != "" || r.unhealthy(n, prerequisite) || r.mayBeDisplaced(inForce, prerequisite) {
			return true
		}
		failsBack := def.AutoFailback && def.Nodes[0] != n.name
		return failsBack || r.quorumAtRisk(n)
	})
}

// startedSince reports whether g was started later than its dependent. The dependent's restart is then still
// pending, because its stop had to wait for a dependent of its own.
func (g *groupState) startedSince(dependent *groupState) bool {
	newest := func(of *groupState) time.Duration {
		return slices.Max(append(slices.Collect(maps.Values(of.startedAt)), 0))
	}
	return newest(g) > newest(dependent)
}

// prerequisitesAreAdopted reports whether all prerequisites are to be adopted too, and have no cause to stop (I22).
func (r *rules) prerequisitesAreAdopted(g *groupState) bool {
	w := r.w
	return !slices.ContainsFunc(prerequisites(w.configInForce(), g.name), func(def config.Group) bool {
		prerequisite := r.group(def.Name)
		n := prerequisite.adoption.adopter
		switch {
		case n == nil || !n.runs(&def) || !n.responsive() || n.endedAt > 0:
			return true
		case prerequisite.adoption.version != prerequisite.version || len(prerequisite.failedAt) > 0:
			return true
		case def.AutoFailback || len(def.Needs) > 0:
			return true
		case w.missesWatchdog(n, &def) || hasHardAntiAffinity(w.configInForce(), def.Name):
			return true
		}
		return slices.ContainsFunc(w.nodes, func(v *node) bool { return v.hasFault(&def) })
	})
}

// prerequisitesRun reports whether each direct prerequisite of the group is actually present on some node.
func (w *World) prerequisitesRun(def *config.Group) bool {
	return !slices.ContainsFunc(def.After, func(name string) bool {
		return !slices.ContainsFunc(w.nodes, func(n *node) bool { return n.hasPartOf(name) })
	})
}

// checkStartOrder checks that a group at rest was started after its prerequisites.
func (w *World) checkStartOrder(s *api.Status, gs *api.GroupStatus, def *config.Group) *Violation {
	g := w.rules.group(gs.Name)
	began, started := g.anyStartAt[w.byName[gs.Owner].name+" "+def.Resources[0].Name]
	if !started || g.redefinedAt > began || w.rules.maintenanceSince(began) {
		return nil
	}
	for _, first := range s.Groups {
		if !slices.Contains(def.After, first.Name) || first.Owner == "" {
			continue
		}
		blocks := func(res config.Resource) bool { return res.OnFailure == config.FailBlock }
		prerequisite := w.rules.group(first.Name)
		if prerequisite.overlapEndedAt > 0 && len(g.failedAt) > 0 && slices.ContainsFunc(def.Resources, blocks) {
			continue // a known limit: it was blocked in a partition, and the heal has dropped its pending restart
		}
		if prerequisite.regroupedAt > began {
			continue // it may have got resources that were running already
		}
		for _, res := range first.Resources {
			key := w.byName[first.Owner].name + " " + res.Name
			if prerequisite.startedAt[key] > began+time.Second && !prerequisite.restored[key] {
				text := gs.Name + " has not been started again after " + first.Name + "/" + res.Name
				return &Violation{Rule: "I25", At: w.now, Text: text}
			}
		}
	}
	return nil
}
