package state

import (
	"fmt"
	"slices"

	"haven/config"
)

// The identity of a resource follows from the agent, the arguments and the parameters, and not from the place in the
// configuration. Each new configuration is compared with the resources that the cluster knows, and a resource that is
// in both keeps its config.ResourceID.

// groupResource is a resource of a group, in the active or in the next configuration.
type groupResource struct {
	group string
	nodes []string // the nodes of the group
	*config.Resource
	counterpart *groupResource // the same resource in the other configuration, or nil
}

func (m *groupResource) id() config.ResourceID { return m.IDIn(m.group) }

// comparison has the resources that the cluster knows (before) and the resources of the next configuration (after).
// Both lists are in the order of the groups.
type comparison struct {
	before, after []*groupResource
	next          config.Cluster // a copy, into which the elements of after point
}

// compare finds the resources of the next configuration that the cluster knows already.
func (s *State) compare(next *config.Cluster) *comparison {
	c := &comparison{next: *next}
	for _, g := range s.OrderedGroups() {
		known := g.WithOldResources().Resources
		for i := range known {
			c.before = append(c.before, &groupResource{group: g.Spec.Name, nodes: g.Spec.Nodes, Resource: &known[i]})
		}
	}
	c.next.Groups = slices.Clone(next.Groups)
	for i := range c.next.Groups {
		def := &c.next.Groups[i]
		def.Resources = slices.Clone(def.Resources)
		for k := range def.Resources {
			c.after = append(c.after, &groupResource{group: def.Name, nodes: def.Nodes, Resource: &def.Resources[k]})
		}
	}

	// Several resources can call the same agent with the same arguments, so the closest matches are made first. The
	// nodes count more than the names, because only a resource that stays on its node can keep running.
	for _, needsCommonNode := range []bool{true, false} {
		c.match(needsCommonNode, func(m *groupResource) string { return m.group + " " + m.Name + " " + m.ServiceKey() })
		c.match(needsCommonNode, func(m *groupResource) string { return m.Name + " " + m.ServiceKey() })
		c.match(needsCommonNode, func(m *groupResource) string { return m.group + " " + m.ServiceKey() })
		c.match(needsCommonNode, func(m *groupResource) string { return m.ServiceKey() })
	}
	return c
}

// match pairs the resources that have the same key and no counterpart yet.
func (c *comparison) match(needsCommonNode bool, key func(*groupResource) string) {
	unmatched := map[string][]*groupResource{}
	for _, old := range c.before {
		if old.counterpart == nil {
			k := key(old)
			unmatched[k] = append(unmatched[k], old)
		}
	}
	for _, m := range c.after {
		if m.counterpart != nil {
			continue
		}
		for _, old := range unmatched[key(m)] {
			if old.counterpart == nil && (!needsCommonNode || haveCommonNode(old.nodes, m.nodes)) {
				m.counterpart = old
				old.counterpart = m
				break
			}
		}
	}
}

func haveCommonNode(a, b []string) bool {
	return slices.ContainsFunc(a, func(node string) bool { return slices.Contains(b, node) })
}

// origins returns, for each group of the next configuration, the other groups that lose a resource to that group.
// Storage or a virtual IP counts even if the options change.
func (c *comparison) origins() map[string][]string {
	droppedBy := map[string][]string{} // by what the dropped resource uses
	for _, old := range c.before {
		if old.counterpart == nil {
			for _, claim := range claimsOf(old.Resource) {
				droppedBy[claim] = append(droppedBy[claim], old.group)
			}
		}
	}

	origins := map[string][]string{}
	add := func(m *groupResource, origin string) {
		if origin != m.group && !slices.Contains(origins[m.group], origin) {
			origins[m.group] = append(origins[m.group], origin)
		}
	}
	for _, m := range c.after {
		if m.counterpart != nil {
			add(m, m.counterpart.group)
			continue // a known resource takes nothing over from another group that has used the same device
		}
		for _, claim := range claimsOf(m.Resource) {
			for _, origin := range droppedBy[claim] {
				add(m, origin)
			}
		}
	}
	return origins
}

// claimsOf returns names for the storage, the database or the virtual IP that a resource uses exclusively.
func claimsOf(r *config.Resource) []string {
	if address, ok := r.ServiceAddress(); ok && r.Address {
		return []string{address.String()}
	}
	if r.Replicated {
		return []string{r.StorageName()}
	}
	return r.Claims
}

// assignIDs gives each resource of the next configuration its identity. index is the entry of that configuration.
//
// A resource that is renamed within a group gets a new identity, because the owner restarts the resource under the new
// name. In a group that is renamed, merged or split, a renamed resource keeps the identity and is probed instead.
func (c *comparison) assignIDs(index uint64, regrouped map[string]Regrouped) {
	taken := map[config.ResourceID]bool{}
	for _, old := range c.before {
		taken[old.ID] = true
	}

	var added []*groupResource
	for _, m := range c.after {
		m.ID = config.ResourceID{}
		old := m.counterpart
		_, isRegrouped := regrouped[m.group]
		if old == nil || old.Name != m.Name && !isRegrouped {
			added = append(added, m)
		} else if old.id() != m.id() {
			m.ID = old.id()
			taken[m.ID] = true
		}
	}
	for _, m := range added {
		if taken[m.id()] {
			// Another resource once had this group and name, and has kept that identity.
			m.ID = config.ResourceID{Group: m.group, Name: fmt.Sprintf("%s-%d", m.Name, index)}
		}
	}
}

// FindResource returns the resource of line that has the same identity as r. from is the name of the group that r
// belongs to.
func FindResource(line config.Group, from string, r config.Resource) (config.Resource, bool) {
	i := slices.IndexFunc(line.Resources, func(x config.Resource) bool {
		return x.IDIn(line.Name) == r.IDIn(from) && sameAgentCall(x, r)
	})
	if i < 0 {
		return config.Resource{}, false
	}
	return line.Resources[i], true
}
