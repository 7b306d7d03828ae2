package simulation

import (
	"slices"
	"time"

	"haven/cluster/api"
	"haven/config"
)

// I22: no group starts while it is known to run unadopted elsewhere. Once adopted, it counts for I1 like any other group.

// adoptionState tracks the adoption of a group that another manager has started.
type adoptionState struct {
	adopter   *node            // the node that runs all of it and should adopt it; nil: none
	found     map[*node]string // the nodes where the log records it as found running, with the log's lineage
	adoptedAt time.Duration
}

func (n *node) missesDependencyOf(def *config.Group) bool {
	return slices.ContainsFunc(def.Resources, func(res config.Resource) bool {
		return n.faultsOf(def.Name + "/" + res.Name).unable
	})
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
		if slices.ContainsFunc(other.resources, func(p *resource) bool { return p.group == g.name && p.foreign && p.present() }) {
			r.w.violate("I22", "%s starts %s, which %s is known to run for another manager",
				o.n.name, o.r.key, other.name)
		}
	}
}

// unawareOfAdoption reports whether the node has yet to apply the entry that adopted the group.
func (n *node) unawareOfAdoption(g *groupState) bool {
	owner, grant := n.ownerOf(g.name)
	return g.adoption.adoptedAt > 0 && (owner == "" || n.daemon.status().Index < grant)
}
