package config

// Apart is an anti-affinity rule: it keeps two groups on different nodes. The rule holds for both groups, whichever of
// them names the other.
type Apart struct {
	Group string `json:"group"`
	// Weight 0 never lets the two groups share a node: if only one node is left, the group that is listed first in
	// [groups] runs. Otherwise the other group's node only ranks lower, by this weight.
	Weight int `json:"weight,omitempty"`
}

// GroupIndexes returns the index of each group in Groups, by its name.
func (c *Cluster) GroupIndexes() map[string]int {
	position := make(map[string]int, len(c.Groups))
	for i := range c.Groups {
		position[c.Groups[i].Name] = i
	}
	return position
}

// RelatedGroups returns the set of groups that apart or after connects to another group.
func (c *Cluster) RelatedGroups() map[string]bool {
	related := map[string]bool{}
	for _, g := range c.Groups {
		for _, a := range g.Apart {
			related[g.Name], related[a.Group] = true, true
		}
		for _, prerequisite := range g.After {
			related[g.Name], related[prerequisite] = true, true
		}
	}
	return related
}

// Prerequisites returns the groups that g runs after, directly or through others, the nearest first.
// position is the result of GroupIndexes.
func (c *Cluster) Prerequisites(g *Group, position map[string]int) []*Group {
	return Reachable(func(g *Group) (direct []*Group) {
		for _, name := range g.After {
			if i, known := position[name]; known {
				direct = append(direct, &c.Groups[i])
			}
		}
		return direct
	}, g)
}

// Reachable traverses a relation between groups, such as after, breadth first. It returns each group that
// next leads to once, excluding the starting groups. The relation may have cycles.
func Reachable[G comparable](next func(G) []G, from ...G) (all []G) {
	seen := map[G]bool{}
	for _, g := range from {
		seen[g] = true
	}
	follow := func(g G) {
		for _, other := range next(g) {
			if !seen[other] {
				all = append(all, other)
				seen[other] = true
			}
		}
	}
	for _, g := range from {
		follow(g)
	}
	for i := 0; i < len(all); i++ {
		follow(all[i])
	}
	return all
}
