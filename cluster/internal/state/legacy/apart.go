package legacy

import (
	"slices"

	"haven/config"
)

// hardApart returns, for each group, the groups that must not share its node, whichever of the two says so.
func hardApart(groups []config.Group) map[string][]string {
	all := map[string][]string{}
	for i := range groups {
		name := groups[i].Name
		for _, a := range groups[i].Apart {
			if a.Weight == 0 && !slices.Contains(all[name], a.Group) {
				all[name] = append(all[name], a.Group)
				all[a.Group] = append(all[a.Group], name)
			}
		}
	}
	return all
}

// ApartFrom returns the names of the groups that must not share a node with this one.
func (s *State) ApartFrom(name string) []string { return s.index().hardApart[name] }

// ownsApart reports whether a node owns a group that must be apart from this one.
func (s *State) ownsApart(name, node string) bool {
	return slices.ContainsFunc(s.ApartFrom(name), func(other string) bool {
		return s.Groups[other] != nil && s.Groups[other].Owner == node
	})
}
