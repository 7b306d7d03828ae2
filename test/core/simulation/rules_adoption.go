package simulation

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
)

// I22: a group that another manager runs completely on one node is not stopped without a cause, and no group
// starts while it is known to run unadopted elsewhere. Once adopted, it counts for I1 like any other group.

// adoptionState tracks the adoption of a group that another manager has started.
type adoptionState struct {
	adopter   *node            // the node that runs all of it and should adopt it; nil: none
	version   int              // of the group's definition then
	found     map[*node]string // the nodes where the log records it as found running, with the log's lineage
	foundAt   time.Duration    // of the newest such entry
	adoptedAt time.Duration
}

// foreignGroups returns the groups of which another manager runs a part.
func (w *World) foreignGroups() map[string]bool {
	groups := map[string]bool{}
	for _, n := range w.nodes {
		for _, r := range n.resources {
			groups[r.group] = groups[r.group] || r.foreign && r.present()
		}
	}
	return groups
}

func (n *node) missesDependencyOf(def *config.Group) bool {
	return slices.ContainsFunc(def.Resources, func(res config.Resource) bool {
		return n.faultsOf(def.Name + "/" + res.Name).unable
	})
}

// conflictsWithAdoption reports whether the node runs an address or storage of the group, or the whole group.
func (n *node) conflictsWithAdoption(def *config.Group) bool {
	whole := n.hasPartOf(def.Name)
	for _, res := range def.Resources {
		r := n.resource(def.Name, res)
		if r.present() && (res.Address || res.Exclusive) {
			return true
		}
		whole = whole && (r.present() || r.faults().noStatus)
	}
	return whole
}

// mayRunClone reports whether the node could run all of a database's group without having its data: the first node's data
// counts, and no address or storage shows otherwise.
func (n *node) mayRunClone(def *config.Group) bool {
	_, hasDatabase := def.Database()
	runsOnce := func(res config.Resource) bool { return res.Address || res.Exclusive }
	return hasDatabase && n.name != def.Nodes[0] && !slices.ContainsFunc(def.Resources, runsOnce)
}

// onNotice tracks the log entries about adoptions, as soon as any node has applied them.
func (r *rules) onNotice(at *node, notice api.Notice) {
	g := r.groups[notice.Group]
	n := r.w.byName[notice.Node]
	if g == nil || notice.Index == 0 {
		return
	}
	switch notice.Kind {
	case api.NoticeFoundRunning:
		if g.adoption.found == nil {
			g.adoption.found = map[*node]string{}
		}
		if _, known := g.adoption.found[n]; !known && !g.started {
			g.adoption.found[n] = at.lineage()
			g.adoption.foundAt = r.w.now
		}
	case api.NoticeUnadopted:
		for other, lineage := range g.adoption.found {
			if other != n && lineage != "" {
				def, _ := at.activeConfig().Group(g.name)
				other.markRefused(&def, lineage)
				g.adoption.found[other] = ""
			}
		}
	case api.NoticeGrant:
		if !g.started && n != nil {
			r.onFirstGrant(g, n)
		}
	}
}

// isLeftToOtherManager reports whether another manager has started the resource, and def has dropped the resource before
// Haven decided on its adoption. Haven has never been in charge of such a resource, and must not stop it.
func (r *resource) isLeftToOtherManager(def *config.Group) bool {
	return r.foreign && r.refusedIn == "" && !hasDefinition(def, r.def)
}

// markRefused notes that a lineage will not adopt what another manager has started of a group on this node.
func (n *node) markRefused(def *config.Group, lineage string) {
	for _, p := range n.resources {
		if p.group == def.Name && p.foreign && hasDefinition(def, p.def) {
			p.refusedIn = lineage
		}
	}
}

func (r *rules) onFirstGrant(g *groupState, n *node) {
	g.started = true
	if n != g.adoption.adopter {
		g.adoption.adopter = nil // its report came too late
	}
	if g.adoption.found[n] != "" {
		g.adoption.found[n] = ""
	} else if g.adoption.adopter == nil {
		// With a node that should adopt it, the entry may have arrived in a snapshot, which causes no notice.
		return
	}
	r.w.countCheck("I22") // it was not stopped before
	g.adoption.adoptedAt = r.w.now
	g.ran[n] = true
	for _, p := range n.resources {
		if p.group == g.name {
			p.foreign = false
		}
	}
	r.checkSingleOwner(g.name)
}

// checkBesideForeign checks a start against I22.
func (r *rules) checkBesideForeign(o *operation) {
	g := r.group(o.op.Group)
	for _, other := range r.w.nodes {
		lineage := g.adoption.found[other]
		recorded := lineage != "" && lineage == o.n.lineage()
		if other == o.n || !recorded || other.falselyOffAt != 0 {
			continue
		}
		r.w.countCheck("I22")
		if slices.ContainsFunc(other.resources, func(p *resource) bool { return p.group == g.name && p.foreign && p.present() }) {
			r.w.violate("I22", "%s starts %s, which %s is known to run for another manager",
				o.n.name, o.r.key, other.name)
		}
	}
}

// checkBesideRefused checks a start against I22 after a refused adoption. The normal rules apply then, so only a group
// that requires fencing is certain to wait for a silent node.
func (r *rules) checkBesideRefused(o *operation) {
	g := r.group(o.op.Group)
	inForce, _ := o.n.activeConfig().Group(g.name)
	if inForce.Requires != config.RequiresFencing {
		return
	}
	remains := func(p *resource) bool {
		return p.group == g.name && p.foreign && p.present() && !p.givenUp && p.refusedIn == o.n.lineage()
	}
	for _, other := range r.w.nodes {
		if other != o.n && other.falselyOffAt == 0 && slices.ContainsFunc(other.resources, remains) {
			r.w.violate("I22", "%s starts %s before %s has stopped what was not adopted", o.n.name, o.r.key, other.name)
		}
	}
}

// checkAdoptedStop checks I22 at the first stop of a group that was found running completely on one node.
func (r *rules) checkAdoptedStop(o *operation) {
	n := o.n
	w := r.w
	g := r.group(o.op.Group)
	if g.adoption.adopter != n {
		return
	}
	g.adoption.adopter = nil

	hasCause := r.hasCauseToStop(g, n) || !o.r.present() || !r.prerequisitesAreAdopted(g)
	if !w.applies("I22", exemptIf(hasCause, "a fault, an order or the configuration may stop it")) {
		return
	}
	if g.adoption.adoptedAt > 0 && (g.def.AutoFailback || r.disturbedSince(n, g.adoption.adoptedAt)) {
		return
	}
	if g.def.AutoFailback && g.adoption.found[n] != "" {
		return // no refusal was noted, and an entry that a fork has applied comes without a notice
	}
	_, recorded := g.adoption.found[n]
	entryMayBeMissing := !recorded || n.endedAt < g.adoption.foundAt+w.timing.Deadtime
	if entryMayBeMissing && !n.daemon.firstLease {
		return // without that entry, the daemon cannot tell that its predecessor had no grant
	}
	w.violate("I22", "%s stops %s, which was found whole there and nowhere else", n.name, o.r.key)
}

// hasCauseToStop reports whether a fault, a request or the configuration may stop a group that n should adopt.
func (r *rules) hasCauseToStop(g *groupState, n *node) bool {
	faulty := slices.ContainsFunc(r.w.nodes, func(v *node) bool {
		if v.disk.filledAt > 0 || v.disk.lostAt > 0 {
			return true
		}
		return slices.ContainsFunc(g.def.Resources, func(res config.Resource) bool {
			return v.faultsOf(g.name + "/" + res.Name).anyButNoStatus()
		})
	})
	if faulty || len(g.failedAt) > 0 || n.falselyOffAt > 0 || g.overlap {
		return true
	}
	if g.adoption.version != g.version || r.requestedAt > 0 {
		return true
	}
	return len(g.def.Needs) > 0 || r.w.missesWatchdog(n, &g.def) || hasHardAntiAffinity(n.activeConfig(), g.name)
}

// disturbedSince reports whether n is leaving, or there was a fault, a lease expiry or a daemon exit since then.
func (r *rules) disturbedSince(n *node, since time.Duration) bool {
	elapsed := r.w.now - since
	if n.daemon.leaving || !r.faultFreeFor(elapsed) || n.leaseExpiredWithin(elapsed) {
		return true
	}
	return slices.ContainsFunc(r.w.nodes, func(v *node) bool { return v.endedAt > since-r.graceWithDrift() })
}

// awaitsOfflineNode reports whether a group waits for an unresponsive node on which it was found running.
func (r *rules) awaitsOfflineNode(reason api.Reason) bool {
	return reason.Code == placement.ReasonFound && !r.w.byName[reason.Node].responsive()
}

// unawareOfAdoption reports whether the node has yet to apply the entry that adopted the group.
func (n *node) unawareOfAdoption(g *groupState) bool {
	owner, grant := n.ownerOf(g.name)
	return g.adoption.adoptedAt > 0 && (owner == "" || n.daemon.status().Index < grant)
}
