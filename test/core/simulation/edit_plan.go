package simulation

import (
	"slices"

	"haven/config"
)

// editPlan says which running resources a new configuration leaves valid. It is derived from the two files and from
// what really runs, and shares no code with the core's plan. The core may keep more.
//
// A new group stays on the node of the old group of the same name if that runs and gives it a resource, and otherwise on
// the node of its first running resource. A resource stays if it runs on that node, and
//   - everything before it in its old line stays, except adjacent virtual IPs,
//   - everything before it in its new line stays, except virtual IPs,
//   - nothing that came after it in its old line now comes before it, and
//   - its old and its new prerequisites stay, and so does the database of its old and of its new line.
type editPlan struct {
	before, after *config.Cluster
	running       []*member
	nodes         map[string]*node // by new group: where it stays; nil: anywhere
}

// member is a resource that runs when an edit is applied.
type member struct {
	r         *resource
	def       config.Resource
	old, next *config.Group // next is nil if the edit deletes the resource
	stays     bool

	counted      bool // in the tally
	stopBegun    bool // since the edit
	stopsForEdit bool // that stop has no other cause
	stopEnded    bool
}

// newEditPlan plans an edit. owners has the node of each old group that runs.
func newEditPlan(before, after *config.Cluster, owners map[string]*node) *editPlan {
	p := &editPlan{before: before, after: after, nodes: map[string]*node{}}
	for i := range before.Groups {
		old := &before.Groups[i]
		if n := owners[old.Name]; n != nil {
			for _, def := range old.Resources {
				p.running = append(p.running, &member{r: n.byKey[old.Name+"/"+def.Name], def: def, old: old, next: groupWith(after, def)})
			}
		}
	}
	for i := range after.Groups {
		p.nodes[after.Groups[i].Name] = p.nodeOf(&after.Groups[i])
	}
	for _, m := range p.running {
		m.stays = m.next != nil && p.nodes[m.next.Name] == m.r.n
	}
	p.propagateStops()
	return p
}

// propagateStops gives up the resources that need one which does not stay.
func (p *editPlan) propagateStops() {
	for {
		i := slices.IndexFunc(p.running, func(m *member) bool { return m.stays && !p.mayStay(m) })
		if i < 0 {
			return
		}
		p.running[i].stays = false
	}
}

// isSettled reports whether an old or a new group has a node, and placement has no reason to move it.
func (p *editPlan) isSettled(g *config.Group) bool {
	n := p.nodeOf(g)
	if n == nil || len(g.Needs) > 0 || g.AutoFailback && g.Nodes[0] != n.name {
		return false
	}
	return !slices.ContainsFunc(p.after.Groups, func(other config.Group) bool {
		apart, _ := areApart(p.after, g.Name, other.Name)
		return apart && p.nodes[other.Name] == n
	})
}

// mayMove reports whether placement may stop an old group, whatever the edit does to it.
func (p *editPlan) mayMove(old *config.Group) bool {
	next, _ := p.after.Group(old.Name)
	hasRivals := len(keptApartFrom(p.before, old.Name))+len(keptApartFrom(p.after, old.Name)) > 0
	return hasRivals || movesAutomatically(*old) || movesAutomatically(next) || len(old.Needs)+len(next.Needs) > 0
}

// groupWith returns the first group that has a resource, or nil.
func groupWith(c *config.Cluster, def config.Resource) *config.Group {
	for i := range c.Groups {
		if hasDefinition(&c.Groups[i], def) {
			return &c.Groups[i]
		}
	}
	return nil
}

// member returns the running resource with that definition, or nil.
func (p *editPlan) member(def config.Resource) *member {
	i := slices.IndexFunc(p.running, func(m *member) bool { return sameDefinition(m.def, def) })
	if i < 0 {
		return nil
	}
	return p.running[i]
}

// nodeOf returns the node on which a new group stays, or nil.
func (p *editPlan) nodeOf(g *config.Group) *node {
	var decisive *member
	for _, def := range g.Resources {
		m := p.member(def)
		if m != nil && (decisive == nil || m.old.Name == g.Name) {
			decisive = m
		}
	}
	if decisive == nil || !slices.Contains(g.Nodes, decisive.r.n.name) {
		return nil
	}
	return decisive.r.n
}

func (p *editPlan) keeps(def config.Resource) bool {
	m := p.member(def)
	return m != nil && m.stays
}

// mayStay reports whether a resource is valid as long as the others stay that do so far.
func (p *editPlan) mayStay(m *member) bool {
	stops := func(def config.Resource) bool { return !p.keeps(def) }
	isMissing := func(def config.Resource) bool { return !def.Address && !p.keeps(def) }
	earlier, later := neighbours(m.old, m.def)
	isSame := func(def config.Resource) bool { return sameDefinition(def, m.def) }
	earlierNow := m.next.Resources[:slices.IndexFunc(m.next.Resources, isSame)]
	overtakes := func(def config.Resource) bool { return hasDefinition(&config.Group{Resources: later}, def) }
	if slices.ContainsFunc(earlier, stops) || slices.ContainsFunc(earlierNow, isMissing) || slices.ContainsFunc(earlierNow, overtakes) {
		return false
	}
	if primary, ok := m.next.Database(); ok && !p.keeps(primary) {
		return false // the election of a primary may choose another node
	}
	if primary, ok := m.old.Database(); ok && !p.keeps(primary) && exchangesResources(m.old.Name, p.before, p.after) {
		return false // a regrouping demotes a primary only together with its whole group
	}
	isDisturbed := func(g config.Group) bool { return slices.ContainsFunc(g.Resources, stops) }
	return !slices.ContainsFunc(p.prerequisitesOf(m), isDisturbed)
}

// prerequisitesOf returns the old prerequisites of a resource that stays, and its new ones. Those count with both their
// lines: a new after is in force before the prerequisite stops what its new line lacks.
func (p *editPlan) prerequisitesOf(m *member) []config.Group {
	all := prerequisites(p.before, m.old.Name)
	for _, first := range prerequisites(p.after, m.next.Name) {
		all = append(all, first)
		if old, ok := p.before.Group(first.Name); ok && !exchangesResources(first.Name, p.before, p.after) {
			all = append(all, old)
		}
	}
	return all
}

// neighbours returns the resources of a group that start before one of them, and those that start after it. Adjacent
// virtual IPs are neither.
func neighbours(g *config.Group, def config.Resource) (earlier, later []config.Resource) {
	at := slices.IndexFunc(g.Resources, func(other config.Resource) bool { return sameDefinition(other, def) })
	from, to := at, at+1
	for def.Address && from > 0 && g.Resources[from-1].Address {
		from--
	}
	for def.Address && to < len(g.Resources) && g.Resources[to].Address {
		to++
	}
	return g.Resources[:from], g.Resources[to:]
}

// hasDuplicates reports whether two resources of a configuration have the same definition. It is then a matter of
// choice which of them a resource of another configuration continues.
func hasDuplicates(c *config.Cluster) bool {
	var seen config.Group
	for _, g := range c.Groups {
		for _, def := range g.Resources {
			if hasDefinition(&seen, def) {
				return true
			}
			seen.Resources = append(seen.Resources, def)
		}
	}
	return false
}
