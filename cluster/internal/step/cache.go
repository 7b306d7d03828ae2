package step

import (
	"container/list"
	"iter"
)

// Cache decides which conclusions about groups are still valid, so that an event costs time only for the groups that
// it affects. The coordinator, the local node and the status keep their conclusions with a Revision, and ask the Cache.
//
// There is one rule: a conclusion about a group holds until the group is invalidated, or until the earliest deadline
// that was checked in reaching the conclusion (Context.NextDeadline). So the code that takes in a new fact invalidates
// the groups that the fact concerns, and the code that reads facts never deals with the Cache.
//
// docs/internals/daemon.md has the measurements that justify the Cache.
type Cache struct {
	related  func(group string) []string
	disabled bool

	latest Revision // of the latest invalidation
	ofAll  Revision // of the latest invalidation of all groups
	groups map[string]*list.Element
	order  list.List // the *invalidation of each group, oldest first
}

// Revision numbers the invalidations. No conclusion is valid at the zero Revision.
type Revision uint64

// invalidation is the latest invalidation of a single group.
type invalidation struct {
	group    string
	revision Revision
}

// NewCache returns a Cache in which nothing is valid yet. related returns the groups whose conclusions depend on a group.
func NewCache(related func(group string) []string) *Cache {
	return &Cache{related: related, latest: 1, ofAll: 1, groups: map[string]*list.Element{}}
}

// Disable makes every conclusion invalid from now on. Tests use it to find a missing invalidation.
func (c *Cache) Disable() { c.disabled = true }

// Revision returns the revision to keep with a conclusion that is about to be reached.
func (c *Cache) Revision() Revision { return c.latest }

// IsValid reports whether a group has not been invalidated after a revision.
func (c *Cache) IsValid(group string, at Revision) bool {
	if c.AllInvalidatedSince(at) {
		return false
	}
	own := c.groups[group]
	return own == nil || own.Value.(*invalidation).revision <= at
}

// AllInvalidatedSince reports whether all groups have been invalidated at once after a revision.
func (c *Cache) AllInvalidatedSince(at Revision) bool { return c.disabled || c.ofAll > at }

// InvalidatedSince returns the groups that have been invalidated by name after a revision, each once. The other groups
// cost no time. The caller must invalidate nothing during the iteration.
func (c *Cache) InvalidatedSince(at Revision) iter.Seq[string] {
	return func(yield func(string) bool) {
		for element := c.order.Back(); element != nil; element = element.Prev() {
			entry := element.Value.(*invalidation)
			if entry.revision <= at || !yield(entry.group) {
				return
			}
		}
	}
}

// Invalidate records a change that may affect the status and any decision.
func (s *Context) Invalidate() {
	s.Changed = true
	s.Stale = true
	s.InvalidateLazily()
}

// InvalidateLazily invalidates all groups, but leaves their evaluation to the next decision or status that is due anyway.
func (s *Context) InvalidateLazily() {
	s.Cache.latest++
	s.Cache.ofAll = s.Cache.latest
}

// InvalidateGroup records a change that affects only one group, and the groups that are related to that group.
func (s *Context) InvalidateGroup(name string) {
	s.Changed = true
	s.RevisitGroup(name)
}

// RevisitGroup is InvalidateGroup for a frequent event, after which the status is built again only if a report changes.
func (s *Context) RevisitGroup(name string) {
	s.Stale = true
	s.Cache.latest++
	for _, other := range s.Cache.related(name) {
		s.Cache.moveToEnd(other)
	}
	s.Cache.moveToEnd(name)
}

// moveToEnd gives a group the latest revision, and with that the last place in the list.
func (c *Cache) moveToEnd(group string) {
	element := c.groups[group]
	if element == nil {
		element = c.order.PushBack(&invalidation{group: group})
		c.groups[group] = element
	}
	element.Value.(*invalidation).revision = c.latest
	c.order.MoveToBack(element)
}
