package simulation

import (
	"fmt"
	"maps"
	"slices"

	"haven/config"
)

// A machine knows nothing of groups. What runs there is the same resource under whichever group and name a daemon
// asks for it, so the world keeps resources and their faults by config.ResourceID. GROUP/RESOURCE, the key, is only
// the label under which a daemon has last operated on a resource. Scripts and transcripts use that label.

// identityOf returns the identity, as GROUP/RESOURCE, of the resource that last had this key on any node.
func (w *World) identityOf(key string) string {
	if id, ok := w.identities[key]; ok {
		return id
	}
	return key
}

// identify returns the identity of a resource that a core has named.
func identify(group string, def *config.Resource) string {
	id := def.IDIn(group)
	return id.Group + "/" + id.Name
}

// sameDefinition reports whether two definitions describe the same thing on a machine, whatever their names are.
func sameDefinition(a, b config.Resource) bool {
	return a.Agent == b.Agent && slices.Equal(a.Args, b.Args) && maps.Equal(a.Params, b.Params)
}

// hasDefinition reports whether the group has that resource, under any name.
func hasDefinition(g *config.Group, def config.Resource) bool {
	return slices.ContainsFunc(g.Resources, func(other config.Resource) bool { return sameDefinition(other, def) })
}

// resource returns the resource with that key, and creates it on first use. The definition may come from a file,
// which has no identities.
func (n *node) resource(group string, def config.Resource) *resource {
	key := group + "/" + def.Name
	if r := n.byKey[key]; r != nil {
		return r
	}
	return n.addResource(n.w.identityOf(key), group, def)
}

func (n *node) addResource(id, group string, def config.Resource) *resource {
	r := &resource{n: n, id: id, key: group + "/" + def.Name, group: group, def: def}
	n.byKey[r.key] = r
	n.resources = append(n.resources, r)
	return r
}

// findResource returns the resource that a core means, or nil if nothing has touched it in this boot.
func (n *node) findResource(group string, def config.Resource) *resource {
	id := identify(group, &def)
	labelled := n.byKey[group+"/"+def.Name]
	if labelled != nil && labelled.id == id && sameDefinition(labelled.def, def) {
		return labelled
	}
	for _, r := range n.resources {
		if r.id == id && sameDefinition(r.def, def) {
			return r
		}
	}
	// The arguments of a resource may change under its name, and a daemon that has lost its log knows no identities.
	if labelled != nil && (labelled.id == id || sameDefinition(labelled.def, def)) {
		return labelled
	}
	return nil
}

// operand returns the resource that an operation acts on, and creates it on first use.
func (o *operation) operand() *resource {
	if r := o.n.findResource(o.op.Group, o.op.Resource); r != nil {
		return r
	}
	return o.n.addResource(identify(o.op.Group, &o.op.Resource), o.op.Group, o.op.Resource)
}

// followResource is called when a daemon requests an operation. From then on the resource has that group and name.
func (n *node) followResource(group string, def config.Resource) {
	key := group + "/" + def.Name
	id := identify(group, &def)
	n.w.recordIdentity(key, id)
	r := n.findResource(group, def)
	if r == nil {
		delete(n.byKey, key) // another resource may have had the name
		return
	}
	if twin := n.byKey[key]; twin != nil && twin != r && twin.foreign && sameDefinition(twin.def, def) {
		r = n.unite(r, twin)
	}
	r.id = id
	n.byKey[key] = r
	if r.key == key {
		return
	}

	if n.w.opts.Notes != nil {
		n.w.opts.Notes(fmt.Sprintf("%8.3f   %s has %s as %s now", n.w.now.Seconds(), n.name, r.key, key))
	}
	if n.byKey[r.key] == r {
		delete(n.byKey, r.key)
	}
	former := r.group
	r.key = key
	r.group = group
	r.def = def
	n.w.rules.onRegrouped(r, former)
	n.setAddressTimer()
}

// unite returns one resource for two that turn out to be the same: a script has let another manager start the second
// under a name that the cluster then gives to the first.
func (n *node) unite(known, foreign *resource) *resource {
	kept, dropped := foreign, known
	if known.present() {
		kept, dropped = known, foreign
	}
	delete(n.byKey, dropped.key)
	n.resources = slices.DeleteFunc(n.resources, func(r *resource) bool { return r == dropped })
	return kept
}

// recordIdentity records what a key stands for. A script may have injected faults under a new key before that.
func (w *World) recordIdentity(key, id string) {
	_, known := w.identities[key]
	w.identities[key] = id
	if known || key == id {
		return
	}
	for _, n := range w.machines() {
		if faults := n.faults[key]; faults != nil {
			n.faults[id] = faults
			delete(n.faults, key)
		}
	}
}

// resourceWithID returns the resource that has an identity now, or nil.
func (n *node) resourceWithID(id string) *resource {
	for _, r := range slices.Backward(n.resources) {
		if r.id == id {
			return r
		}
	}
	return nil
}

// faultsOf returns the faults of the resource with that key.
func (n *node) faultsOf(key string) *resourceFaults { return n.faultsByID(n.w.identityOf(key)) }

func (r *resource) faults() *resourceFaults { return r.n.faultsByID(r.id) }

func (n *node) faultsByID(id string) *resourceFaults {
	if t := n.faults[id]; t != nil {
		return t
	}
	return &resourceFaults{}
}

// groupInForce returns the group to which the newest configuration in force gives the resource. Its own node may not
// know of that yet, or ever.
func (r *resource) groupInForce() string {
	for _, moved := range r.n.w.rules.inForce.resources {
		if sameDefinition(moved.def, r.def) {
			return moved.group
		}
	}
	return r.group
}

// newestConfiguration is the newest configuration that any node has put in force.
type newestConfiguration struct {
	version   int
	digest    string
	config    config.Cluster
	resources []groupedResource // those that have ever changed their group
}

type groupedResource struct {
	group string
	def   config.Resource
}

// configInForce returns the newest configuration that any node has put in force, or the operator's file before the
// cluster has formed. Checks use this one, because the operator's newest file may be unapplied or refused.
func (w *World) configInForce() *config.Cluster {
	if w.rules.inForce.digest == "" {
		return &w.file
	}
	return &w.rules.inForce.config
}

// groupNamed returns the group that a command means. A name that is not in force may be from an edit that is being applied.
func (w *World) groupNamed(name string) (config.Group, bool) {
	if def, ok := w.configInForce().Group(name); ok {
		return def, true
	}
	return w.file.Group(name)
}

// setInForce records a configuration, and checks I1 for the groups that it gives other resources. A service that some
// configuration has twice is left out, because nothing tells which instance belongs to which group.
func (r *rules) setInForce(version int, digest string, c *config.Cluster) {
	if r.inForce.digest == digest {
		r.inForce.version = version
		return
	}
	for _, def := range c.Groups {
		if db := r.w.databaseIn(&def); db != nil {
			db.group = def.Name
		}
		if exchangesResources(def.Name, &r.inForce.config, c) {
			g := r.group(def.Name)
			g.regroupedAt = r.w.now
			g.setRequires(def.Requires) // it is a new group, whose resources run on without a start
		}
	}
	// A resource that is deleted stays in its last group, even if its node has not probed it there yet.
	deleted := slices.DeleteFunc(r.inForce.resources, func(x groupedResource) bool { return hasResource(c, x.def) })
	r.inForce = newestConfiguration{version: version, digest: digest, config: *c, resources: deleted}
	for _, g := range c.Groups {
		for _, def := range g.Resources {
			if r.w.hasChangedGroup(def, g.Name) {
				r.inForce.resources = append(r.inForce.resources, groupedResource{g.Name, def})
			}
		}
	}
	for _, n := range r.w.machines() {
		for _, p := range n.resources {
			if p.groupInForce() != p.group {
				r.checkOwnersOf(p)
			}
		}
	}
}

// exchangesResources reports whether a group gets a resource from another one, or gives one away. A group that has
// the same service in both configurations has its own instance, and takes no part in a move.
func exchangesResources(name string, before, after *config.Cluster) bool {
	movesOut := func(from, to *config.Cluster) bool {
		source, _ := from.Group(name)
		target, _ := to.Group(name)
		return slices.ContainsFunc(source.Resources, func(def config.Resource) bool {
			gains := func(other config.Group) bool {
				former, _ := from.Group(other.Name)
				return hasDefinition(&other, def) && !hasDefinition(&former, def)
			}
			return !hasDefinition(&target, def) && slices.ContainsFunc(to.Groups, gains)
		})
	}
	return movesOut(before, after) || movesOut(after, before)
}

// hasChangedGroup reports whether some configuration has a resource in another group, and none has it twice.
func (w *World) hasChangedGroup(def config.Resource, group string) (changed bool) {
	for _, c := range w.ops.configs {
		holders := slices.DeleteFunc(slices.Clone(c.Groups), func(g config.Group) bool { return !hasDefinition(&g, def) })
		if len(holders) > 1 {
			return false
		}
		changed = changed || len(holders) == 1 && holders[0].Name != group
	}
	return changed
}

// onRegrouped carries what the rules know of a resource's former group over to its new one.
func (r *rules) onRegrouped(p *resource, former string) {
	n := p.n
	old, g := r.group(former), r.group(p.group)
	if g.version == 1 { // the group is new, but its resources are not
		r.redefine(g)
	}
	g.redefinedAt = r.w.now
	g.started = g.started || old.started
	g.ran[n] = g.ran[n] || old.ran[n]
	if at, failed := old.failedAt[n.name]; failed {
		g.failedAt[n.name] = max(g.failedAt[n.name], at)
	}
	if old.failedStops[n] && p.present() {
		g.failedStops[n] = true
	}
	if old.displaced.node == n {
		g.displaced = old.displaced
	}
	r.checkSingleOwner(old.name)
	r.checkOwnersOf(p)
}

func sameResource(a, b config.Resource) bool {
	return a.Name == b.Name && sameDefinition(a, b)
}

// hasResource reports whether some group of a configuration has the resource.
func hasResource(c *config.Cluster, def config.Resource) bool {
	return slices.ContainsFunc(c.Groups, func(g config.Group) bool { return hasDefinition(&g, def) })
}
