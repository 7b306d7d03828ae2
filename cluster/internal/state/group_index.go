package state

import (
	"slices"
	"strings"

	"haven/config"
)

// groupIndex has lookup tables for the groups. It is dropped when a group is added, redefined or removed.
type groupIndex struct {
	order      []*Group                     // see OrderedGroups
	byResource map[config.ResourceID]*Group // see GroupOf
	position   map[string]int               // see GroupPositions
	dependents map[string][]*Group          // see Dependents
	related    map[string][]string          // see Related
	planned    map[string][]string          // see PlannedWith
	hardApart  map[string][]string          // see ApartFrom
}

// index returns the memoized lookup tables.
func (s *State) index() *groupIndex {
	if s.indexCache == nil {
		s.indexCache = s.buildIndex()
	}
	return s.indexCache
}

func (s *State) buildIndex() *groupIndex {
	idx := &groupIndex{
		position:   make(map[string]int, len(s.Config.Groups)),
		byResource: map[config.ResourceID]*Group{},
		dependents: map[string][]*Group{},
		planned:    connectedComponents(s.Config.Groups, apartNames),
		hardApart:  hardApart(s.Config.Groups),
	}
	for i, def := range s.Config.Groups {
		idx.position[def.Name] = i
		if g := s.Groups[def.Name]; g != nil {
			idx.order = append(idx.order, g)
		}
	}

	configured := len(idx.order)
	for _, g := range s.Groups {
		if g.Removed() {
			idx.order = append(idx.order, g)
		}
	}
	slices.SortFunc(idx.order[configured:], func(a, b *Group) int { return strings.Compare(a.Spec.Name, b.Spec.Name) })

	// A removed group still holds up the stop of its prerequisites.
	definitions := slices.Clip(s.Config.Groups)
	for _, g := range idx.order[configured:] {
		definitions = append(definitions, g.Spec)
	}
	idx.related = connectedComponents(definitions, func(g *config.Group) []string { return append(apartNames(g), g.After...) })

	for _, g := range idx.order {
		for _, r := range slices.Concat(g.Old, g.Spec.Resources) {
			idx.byResource[r.IDIn(g.Spec.Name)] = g
		}
		for _, prerequisite := range g.Spec.After {
			idx.dependents[prerequisite] = append(idx.dependents[prerequisite], g)
		}
	}
	return idx
}

// OrderedGroups returns the groups in configuration order, removed ones last. Callers must not
// modify the slice.
func (s *State) OrderedGroups() []*Group { return s.index().order }

// GroupOf returns the group that has the resource with the given identity, or nil. A resource that is no longer
// configured, but may still be running, belongs to its last group.
func (s *State) GroupOf(id config.ResourceID) *Group { return s.index().byResource[id] }

// Configured returns the definition of a group in the active configuration.
func (s *State) Configured(name string) (config.Group, bool) {
	if i, ok := s.index().position[name]; ok {
		return s.Config.Groups[i], true
	}
	return config.Group{}, false
}

// GroupPositions returns the index of each group in Config.Groups. Callers must not modify the map.
func (s *State) GroupPositions() map[string]int { return s.index().position }

// Groups are related if the constraints apart or after connect the groups, directly or through other groups. A change
// of one group may affect the placement of related groups. Unrelated groups are evaluated independently.

// Related returns the named group and all related groups, in configuration order. The result is nil for a group without
// such constraints. Callers must not modify the slice.
func (s *State) Related(name string) []string { return s.index().related[name] }

// PlannedWith is like Related, but follows only apart. These groups are placed together.
func (s *State) PlannedWith(name string) []string { return s.index().planned[name] }

// connectedComponents returns the connected component of each group that has a link, in configuration order. Links
// count in both directions.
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
