package legacy

import (
	"slices"
	"strings"

	"haven/config"
)

// groupIndex has lookup tables for the groups. It is dropped when a group is added, redefined or removed.
type groupIndex struct {
	order      []*Group            // see OrderedGroups
	former     []*Group            // see FormerHolders
	position   map[string]int      // see GroupPositions
	dependents map[string][]*Group // see Dependents
	related    map[string][]string // see Related
	planned    map[string][]string // see PlannedWith
	hardApart  map[string][]string // see ApartFrom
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
		dependents: map[string][]*Group{},
		related:    connectedComponents(s.Config.Groups, relatedNames),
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
		if g.Removed {
			idx.order = append(idx.order, g)
		}
	}
	slices.SortFunc(idx.order[configured:], func(a, b *Group) int { return strings.Compare(a.Spec.Name, b.Spec.Name) })

	for _, g := range idx.order {
		if g.Removed || len(g.Old) > 0 {
			idx.former = append(idx.former, g)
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

// FormerHolders returns the groups that may still run resources of an earlier configuration: at least those for
// which UsedToContain can be true. Usually there are none.
func (s *State) FormerHolders() []*Group { return s.index().former }

// Configured returns the definition of a group in the active configuration.
func (s *State) Configured(name string) (config.Group, bool) {
	if i, ok := s.index().position[name]; ok {
		return s.Config.Groups[i], true
	}
	return config.Group{}, false
}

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
