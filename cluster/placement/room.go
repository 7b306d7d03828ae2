package placement

import "slices"

// searchSteps limits one search for room. Fitting groups onto nodes is list colouring, which can take
// exponential time. This is enough to try all orders of seven groups. A search that gives up finds no room.
const searchSteps = 20000

// put assigns the group to a node, and moves the conflicting groups to others of their nodes. If there is
// no such arrangement, it changes nothing and returns false.
func (m *member) put(node string) bool {
	steps := searchSteps
	return m.move(node, nil, &steps)
}

// tryAssignAny assigns the group to the first of its acceptable nodes that has room, and reports whether there is one.
func (m *member) tryAssignAny() bool {
	for _, node := range m.nodes {
		assigned := m.put(node)
		if assigned {
			return true
		}
	}
	return false
}

// move is one level of the backtracking search of tryAssign. evicted holds the groups that have lost their nodes and
// still need new ones; steps is the remaining budget.
func (m *member) move(node string, evicted []*member, steps *int) bool {
	for _, other := range m.hard {
		if other.at != node {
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

	before := m.at
	m.at = node
	m.locked = true
	found := reassign(evicted, steps)
	m.locked = false
	if !found {
		m.at = before
	}
	return found
}

// reassign finds new nodes for all evicted groups, and reports whether it could.
func reassign(evicted []*member, steps *int) bool {
	if len(evicted) == 0 {
		return true
	}
	for _, node := range evicted[0].nodes {
		found := evicted[0].move(node, evicted[1:], steps)
		if found {
			return true
		}
	}
	return false
}
