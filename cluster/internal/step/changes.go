package step

import "iter"

// changes gives each change a revision number, to invalidate cached conclusions about groups. An event
// then costs time only for the groups it affects. Code that changes an input of decisions, reports or
// the status must call Context.Invalidate or Context.InvalidateGroup.
type changes struct {
	Newest  uint64                      // revision of the latest change
	Common  uint64                      // revision of the latest change that may affect every group
	Related func(group string) []string // the groups that a change of this one affects too
	None    bool                        // for tests: every lookup reports a change

	topics map[string]*Topic
	latest *Topic // the one that has changed last
}

// Topic tracks the changes of one group.
type Topic struct {
	of             *changes
	group          string
	newest         uint64 // revision of the latest change of this group, or of a related one
	earlier, later *Topic // its neighbours in the order of that revision
}

// NewChanges returns a tracker in which every group counts as changed since revision 0.
func NewChanges() changes {
	return changes{Newest: 1, Common: 1, topics: map[string]*Topic{}, Related: func(string) []string { return nil }}
}

// ToAll records a change that may affect every group.
func (c *changes) ToAll() {
	c.Newest++
	c.Common = c.Newest
}

// markGroup records a change of a group, which counts for the related groups too.
func (c *changes) markGroup(group string) {
	c.Newest++
	for _, other := range c.Related(group) {
		c.mark(c.Topic(other))
	}
	c.mark(c.Topic(group))
}

// mark gives t the latest revision, and moves it to the end of the list.
func (c *changes) mark(t *Topic) {
	t.newest = c.Newest
	if t == c.latest {
		return
	}
	if t.earlier != nil {
		t.earlier.later = t.later
	}
	if t.later != nil {
		t.later.earlier = t.earlier
	}
	if c.latest != nil {
		c.latest.later = t
	}
	t.earlier = c.latest
	t.later = nil
	c.latest = t
}

// AllSince reports whether a change after the given one may affect every group.
func (c *changes) AllSince(change uint64) bool {
	if c.None {
		c.ToAll()
	}
	return c.Common > change
}

// GroupsSince yields the groups that had a change of their own after the given one, each once.
// It takes no time for the others. The caller must record no change meanwhile.
func (c *changes) GroupsSince(change uint64) iter.Seq[string] {
	return func(yield func(string) bool) {
		for t := c.latest; t != nil && t.newest > change; t = t.earlier {
			if !yield(t.group) {
				return
			}
		}
	}
}

// Topic returns the tracker of a group, and creates it on first use. Callers may keep it.
func (c *changes) Topic(group string) *Topic {
	t := c.topics[group]
	if t == nil {
		t = &Topic{of: c, group: group}
		c.topics[group] = t
	}
	return t
}

// Changed returns the revision of the latest change that may affect the group.
func (t *Topic) Changed() uint64 {
	if t.of.None {
		t.of.ToAll()
	}
	return max(t.of.Common, t.newest)
}
