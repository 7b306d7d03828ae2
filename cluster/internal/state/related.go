package state

import "haven/config"

// Groups that apart or after connect, directly or through others, are related: a change of one may
// affect the placement of the others. Unrelated groups are evaluated independently.

// connectedComponents returns, for each group that has a link, all groups that it reaches over links in either
// direction, itself included, in the order of the configuration.
func connectedComponents(groups []config.Group, links func(*config.Group) []string) map[string][]string {
	neighbours := map[string][]string{}
	for i := range groups {
		for _, other := range links(&groups[i]) {
			name := groups[i].Name
			neighbours[name] = append(neighbours[name], other)
			neighbours[other] = append(neighbours[other], name)
		}
	}
	if len(neighbours) == 0 {
		return nil
	}

	first := map[string]string{} // by group, the first group of its connected component
	sets := map[string][]string{}
	var reach func(name, from string)
	reach = func(name, from string) {
		if first[name] == "" {
			first[name] = from
			for _, other := range neighbours[name] {
				reach(other, from)
			}
		}
	}
	for i := range groups {
		if name := groups[i].Name; neighbours[name] != nil {
			reach(name, name)
			sets[first[name]] = append(sets[first[name]], name)
		}
	}
	for name, from := range first {
		sets[name] = sets[from]
	}
	return sets
}

func apartNames(g *config.Group) (names []string) {
	for _, a := range g.Apart {
		names = append(names, a.Group)
	}
	return names
}

func relatedNames(g *config.Group) []string { return append(apartNames(g), g.After...) }

// Related returns the groups that apart and after connect with this one, itself included, in configuration order.
// It is nil for a group without such constraints. Callers must not modify the slice.
func (s *State) Related(name string) []string { return s.index().related[name] }

// PlannedWith is like Related, but follows only apart. These groups are placed together.
func (s *State) PlannedWith(name string) []string { return s.index().planned[name] }

// GroupPositions returns the index of each group in Config.Groups. Callers must not modify the map.
func (s *State) GroupPositions() map[string]int { return s.index().position }
