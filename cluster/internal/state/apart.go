package state

import (
	"slices"

	"haven/config"
)

// Two groups that are apart without a weight never run on one node, not even while one group is stopping. Placement
// cannot guarantee that, because a plan may change at any moment, and a released group keeps running for a while. Three
// rules give the guarantee:
//
//   - The coordinator proposes a grant only when the other group is known to have stopped on the node.
//   - A grant is a no-op if the other group has been granted to the node meanwhile (ownsApart).
//   - A node starts no resource of a group while a resource of the other group is active locally. A heal or a new
//     configuration can make one node the owner of both, without a grant.

// hardApart returns, for each group, the groups that must not run on the same node. A constraint counts for both
// groups.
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

// ApartFrom returns the names of the groups that must not share a node with the named group.
func (s *State) ApartFrom(name string) []string { return s.index().hardApart[name] }

// ownsApart reports whether a node owns a group that must not share a node with the named group.
func (s *State) ownsApart(name, node string) bool {
	return slices.ContainsFunc(s.ApartFrom(name), func(other string) bool {
		return s.Groups[other] != nil && s.Groups[other].Owner == node
	})
}
