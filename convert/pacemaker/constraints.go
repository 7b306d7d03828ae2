package pacemaker

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"haven/config"
)

// relation is a colocation or an order between two primitives.
type relation struct {
	*element
	isOrder         bool
	base, dependent *primitive // dependent is placed relative to base, or starts after it
	score           int        // of an order: infinity if it is mandatory
}

// side is what a constraint names on one of its sides.
type side struct {
	primitives []*primitive
	mode       string // a role, or an action
}

// readConstraints reads groups, colocations and orders as relations.
func (c *converter) readConstraints() {
	for i, p := range c.primitives {
		if c.hasTooManyRelations() {
			return
		}
		if i > 0 && p.group != nil && p.group == c.primitives[i-1].group {
			// Relate the primitive to all earlier members, since some may be omitted.
			first := slices.IndexFunc(c.primitives, func(q *primitive) bool { return q.group == p.group })
			for _, base := range c.primitives[first:i] {
				colocation := relation{element: p.group, base: base, dependent: p, score: infinity}
				order := colocation
				order.isOrder = true
				c.relations = append(c.relations, colocation, order)
			}
		}
	}
	all := c.cib.first("constraints")
	for _, e := range all.all("rsc_colocation") {
		c.readColocation(e)
	}
	for _, e := range all.all("rsc_order") {
		c.readOrder(e)
	}
}

func (c *converter) hasTooManyRelations() bool { return len(c.relations) > maxRelations }

// lookupSide looks up an id in a constraint.
func (c *converter) lookupSide(e *element, id, mode string) side {
	if len(c.byID[id]) == 0 {
		c.dropElement(e, fmt.Sprintf("%s, because it refers to %s, which is not a resource that can be converted", e, id), "")
	}
	return side{c.byID[id], mode}
}

// walkSets calls within for each member of a sequential resource set and each later one, and between for
// each member of a set and each of the next set.
func (c *converter) walkSets(e *element, mode string, within, between func(earlier, later side)) {
	var previous []side
	for _, set := range e.all("resource_set") {
		var members []side
		sequential := set.flag("sequential", true)
		for _, ref := range set.all("resource_ref") {
			if c.hasTooManyRelations() {
				return
			}
			member := c.lookupSide(e, ref.get("id"), set.get(mode))
			for _, earlier := range previous {
				between(earlier, member)
			}
			for _, earlier := range members {
				if sequential {
					within(earlier, member)
				}
			}
			members = append(members, member)
		}
		previous = members
	}
}

func (c *converter) readColocation(e *element) {
	if attr := e.get("node-attribute"); attr != "" && attr != "#uname" {
		c.dropElement(e, fmt.Sprintf("%s, which colocates by the node attribute %s", e, attr), "give the groups the same nodes")
		return
	}
	join := func(base, dependent side) {
		for _, s := range []side{base, dependent} {
			if s.mode != "" && !strings.EqualFold(s.mode, "Started") && !isPromoted(s.mode) {
				c.dropElement(e, fmt.Sprintf("%s, which refers to the role %s", e, s.mode),
					"to keep a group off the primary's node, use apart")
				return
			}
			if i := slices.IndexFunc(s.primitives, (*primitive).isPromotable); i >= 0 && !isPromoted(s.mode) && s.primitives[i].use == asGroupMember {
				c.warn(e, fmt.Sprintf("%s specifies no role for %s; Haven assumes the Primary", e,
					s.primitives[i].id), "")
			}
		}
		c.addRelations(relation{element: e, score: e.score("score", 0)}, base, dependent)
	}
	if len(e.peek("resource_set")) == 0 {
		join(c.lookupSide(e, e.get("with-rsc"), e.get("with-rsc-role")), c.lookupSide(e, e.get("rsc"), e.get("rsc-role")))
	}
	// In a set the later member follows the earlier one, but an earlier set follows the later one.
	c.walkSets(e, "role", join, func(earlier, later side) { join(later, earlier) })
	e.get("score") // mark the score as read, even if no pair has used the score
}

func (c *converter) readOrder(e *element) {
	t := relation{element: e, isOrder: true}
	kind := e.choice("kind", "Mandatory", "Optional", "Serialize")
	mandatoryByScore := e.score("score", infinity) > 0
	if kind == "Mandatory" || (kind == "" && mandatoryByScore) {
		t.score = infinity
	}
	symmetrical := e.flag("symmetrical", true)
	join := func(first, then side) {
		down := func(action string) bool {
			return strings.EqualFold(action, "stop") || strings.EqualFold(action, "demote")
		}
		switch {
		case down(first.mode) != down(cmp.Or(then.mode, first.mode)):
			c.dropElement(e, fmt.Sprintf("%s, which orders a start relative to a stop", e), "use apart, or a group's hooks")
			return
		case down(first.mode):
			first, then = then, first
		}
		if !symmetrical {
			c.warn(e, fmt.Sprintf("%s is not symmetrical; Haven always stops in the reverse order of the start", e), "")
		}
		c.addRelations(t, first, then)
	}
	if len(e.peek("resource_set")) == 0 {
		join(c.lookupSide(e, e.get("first"), e.get("first-action")), c.lookupSide(e, e.get("then"), e.get("then-action")))
	}
	c.walkSets(e, "action", join, join)
}

// addRelations adds a copy of t for each pair of primitives from the two sides.
func (c *converter) addRelations(t relation, bases, dependents side) {
	for _, base := range bases.primitives {
		if c.hasTooManyRelations() {
			return
		}
		for _, dependent := range dependents.primitives {
			t.base = base
			t.dependent = dependent
			if t.base != t.dependent && (t.isOrder || t.score != 0) {
				c.relations = append(c.relations, t)
			}
		}
	}
}

// topologicalSort returns the items in their given order, except that each comes after its dependencies. If
// the dependency graphs contradict each other, the earlier graph wins.
func topologicalSort[T comparable](items []T, graphs ...map[T][]T) (result []T) {
	pending := slices.Clone(items)
	isPending := map[T]bool{}
	for _, item := range items {
		isPending[item] = true
	}
	isReady := func(item T, graphs []map[T][]T) bool {
		for _, graph := range graphs {
			for _, dependency := range graph[item] {
				if dependency != item && isPending[dependency] {
					return false
				}
			}
		}
		return true
	}

	for len(pending) > 0 {
		// Break a cycle by ignoring graphs, starting with the last.
		next := -1
		for n := len(graphs); next < 0; n-- {
			next = slices.IndexFunc(pending, func(item T) bool { return isReady(item, graphs[:n]) })
		}
		result = append(result, pending[next])
		delete(isPending, pending[next])
		pending = slices.Delete(pending, next, next+1)
	}
	return result
}

// reaches reports whether a chain of edges leads from one item to another.
func reaches[T comparable](edges map[T][]T, from, to T) bool {
	return from == to || slices.Contains(reachable(edges, from), to)
}

// reachable returns the other items to which chains of edges lead from an item.
func reachable[T comparable](edges map[T][]T, from T) []T {
	return config.Reachable(func(item T) []T { return edges[item] }, from)
}
