package placement

import "slices"

// maxSearchSteps limits one search for room. Fitting groups onto nodes is list colouring, which can take
// exponential time. This is enough to try all orders of seven groups. A search that gives up finds no room.
const maxSearchSteps = 20000

// tryAssign assigns the group to a node, and moves the conflicting groups to other acceptable nodes. If no such
// arrangement is found, nothing changes and the result is false.
func (m *plannedGroup) tryAssign(node string) bool {
	steps := maxSearchSteps
	return m.search(node, nil, &steps)
}

// tryAssignAny assigns the group to the first acceptable node that has room, and reports whether such a node was found.
func (m *plannedGroup) tryAssignAny() bool {
	for _, node := range m.nodes {
		assigned := m.tryAssign(node)
		if assigned {
			return true
		}
	}
	return false
}

// search is one level of the backtracking search of tryAssign. evicted holds the groups that have lost their nodes and
// still need new ones; steps is the remaining budget.
func (m *plannedGroup) search(node string, evicted []*plannedGroup, steps *int) bool {
	for _, other := range m.hard {
		if other.assigned != node {
			continue
		}
		if other.locked {
			return false
		}
		if !slices.Contains(evicted, other) {
			evicted = append(slices.Clip(evicted), other)
		}
	}
	*steps--
	if *steps < 0 {
		return false
	}

	before := m.assigned
	m.assigned = node
	m.locked = true
	found := reassign(evicted, steps)
	m.locked = false
	if !found {
		m.assigned = before
	}
	return found
}

// reassign finds new nodes for all evicted groups, and reports whether it could.
func reassign(evicted []*plannedGroup, steps *int) bool {
	if len(evicted) == 0 {
		return true
	}
	for _, node := range evicted[0].nodes {
		found := evicted[0].search(node, evicted[1:], steps)
		if found {
			return true
		}
	}
	return false
}
