package cluster

// changes numbers all changes, to invalidate cached conclusions about groups. An event then
// costs time only for the groups it affects. Code that changes an input of decisions,
// reports or the status must call step.touch or step.touchGroup.
type changes struct {
	newest uint64
	common uint64 // newest change that may affect every group
	topics map[string]*topic
	none   bool // for tests: disables the caches
}

// topic tracks the changes of one group.
type topic struct {
	of     *changes
	newest uint64 // newest change of this group alone
}

func newChanges() changes { return changes{newest: 1, common: 1, topics: map[string]*topic{}} }

func (c *changes) toAll() {
	c.newest++
	c.common = c.newest
}

func (c *changes) to(group string) {
	c.newest++
	c.topic(group).newest = c.newest
}

func (c *changes) topic(group string) *topic {
	t := c.topics[group]
	if t == nil {
		t = &topic{of: c}
		c.topics[group] = t
	}
	return t
}

// changed returns the newest change that may affect the group.
func (t *topic) changed() uint64 {
	if t.of.none {
		t.of.toAll()
	}
	return max(t.of.common, t.newest)
}
