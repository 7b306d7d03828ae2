package pacemaker

import (
	"cmp"
	"fmt"
	"slices"
)

// relation is a colocation or an order between two primitives.
type relation struct {
	*element
	order     bool
	base, top *primitive // dependent is placed relative to base, or starts after it
	score     int        // of an order: infinity if it is mandatory
}

func (r relation) isMandatoryColocation() bool { return !r.order && r.score == infinity }

// side is what a constraint names on one of its sides.
type side struct {
	primitives []*primitive
	mode       string // a role, or an action
}

// constraints reads groups, colocations and orders as relations.
func (c *converter) constraints() {
	for i, p := range c.primitives {
		if i > 0 && p.group != nil && p.group == c.primitives[i-1].group {
			// Relate it to all earlier members, since some may be omitted.
			first := slices.IndexFunc(c.primitives, func(q *primitive) bool { return q.group == p.group })
			for _, base := range c.primitives[first:i] {
				colocation := relation{element: p.group, base: base, top: p, score: infinity}
				order := colocation
				order.order = true
				c.relations = append(c.relations, colocation, order)
			}
		}
	}
	all := c.cib.first("constraints")
	for _, e := range all.all("rsc_colocation") {
		c.colocation(e)
	}
	for _, e := range all.all("rsc_order") {
		c.ordering(e)
	}
}

// side looks up an id in a constraint.
func (c *converter) side(e *element, id, mode string) side {
	if len(c.named[id]) == 0 {
		c.lose(e, fmt.Sprintf("%s, for %s, which is not a resource that can be converted", e, id), "")
	}
	return side{c.named[id], mode}
}

// sets calls within for each member of a sequential resource set and each later one, and between for each member of a set
// and each of the next set.
func (c *converter) sets(e *element, mode string, within, between func(earlier, later side)) {
	var previous []side
	for _, set := range e.all("resource_set") {
		var members []side
		sequential := yes(set.get("sequential"), true)
		for _, ref := range set.all("resource_ref") {
			member := c.side(e, ref.get("id"), set.get(mode))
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

func (c *converter) colocation(e *element) {
	if attr := e.get("node-attribute"); attr != "" && attr != "#uname" {
		c.lose(e, fmt.Sprintf("%s, by the node attribute %s", e, attr), "give the groups the same nodes")
		return
	}
	join := func(base, top side) {
		withReplica := base.mode == "Slave" || base.mode == "Unpromoted"
		if withReplica && score(e.get("score")) > 0 && len(base.primitives) == 1 {
			handled := c.reader(e, base.primitives[0], top.primitives)
			if handled {
				return
			}
		}
		for _, s := range []side{base, top} {
			if !slices.Contains([]string{"", "Started", "Master", "Promoted"}, s.mode) {
				c.lose(e, fmt.Sprintf("%s, with the role %s", e, s.mode), "to keep a group off the primary's node, use apart")
				return
			}
			if i := slices.IndexFunc(s.primitives, (*primitive).promotable); i >= 0 && !isPromoted(s.mode) && s.primitives[i].use == inLine {
				c.warn(e, fmt.Sprintf("%s names no role of %s; Haven takes it to mean the Primary", e, s.primitives[i].id), "")
			}
		}
		c.addRelations(relation{element: e, score: score(e.get("score"))}, base, top)
	}
	if len(e.peek("resource_set")) == 0 {
		join(c.side(e, e.get("with-rsc"), e.get("with-rsc-role")), c.side(e, e.get("rsc"), e.get("rsc-role")))
	}
	// In a set the later member follows the earlier one, but an earlier set follows the later one.
	c.sets(e, "role", join, func(earlier, later side) { join(later, earlier) })
	e.get("score") // mark it as read, even if no pair has used it
}

func (c *converter) ordering(e *element) {
	t := relation{element: e, order: true}
	kind := e.get("kind")
	points := e.get("score")
	mandatoryByScore := points == "" || score(points) > 0
	if kind == "Mandatory" || (kind == "" && mandatoryByScore) {
		t.score = infinity
	}
	symmetrical := yes(e.get("symmetrical"), true)
	join := func(first, then side) {
		down := func(action string) bool { return action == "stop" || action == "demote" }
		database := slices.ContainsFunc(first.primitives, (*primitive).isDatabase)
		switch {
		case database && first.mode == "demote" && then.mode == "stop":
			return // it keeps the address for the replicas until the end; in Haven they follow the node's own address
		case down(first.mode) != down(cmp.Or(then.mode, first.mode)):
			c.lose(e, fmt.Sprintf("%s, between a start and a stop", e), "use apart, or a group's hooks")
			return
		case down(first.mode):
			first, then = then, first
		}
		if !symmetrical && !database {
			c.warn(e, fmt.Sprintf("%s is not symmetrical; Haven always stops in the reverse order of the start", e), "")
		}
		c.addRelations(t, first, then)
	}
	if len(e.peek("resource_set")) == 0 {
		join(c.side(e, e.get("first"), e.get("first-action")), c.side(e, e.get("then"), e.get("then-action")))
	}
	c.sets(e, "action", join, join)
}

// addRelations adds a copy of t for each pair of primitives from the two sides.
func (c *converter) addRelations(t relation, bases, dependents side) {
	for _, base := range bases.primitives {
		for _, dependent := range dependents.primitives {
			t.base = base
			t.top = dependent
			if t.base != t.top && (t.order || t.score != 0) {
				c.relations = append(c.relations, t)
			}
		}
	}
}

// sorted returns the items in their given order, except that each comes after its dependencies. If
// the dependency graphs contradict each other, the earlier graph wins.
func sorted[T comparable](items []T, graphs ...map[T][]T) (result []T) {
	pending := slices.Clone(items)
	isReady := func(item T, graphs []map[T][]T) bool {
		for _, graph := range graphs {
			for _, dependency := range graph[item] {
				if dependency != item && slices.Contains(pending, dependency) {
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
		pending = slices.Delete(pending, next, next+1)
	}
	return result
}

// reaches reports whether a chain of edges leads from one item to another.
func reaches[T comparable](edges map[T][]T, from, to T) bool {
	seen := map[T]bool{from: true}
	for todo := []T{from}; len(todo) > 0; todo = todo[1:] {
		for _, next := range edges[todo[0]] {
			if !seen[next] {
				seen[next] = true
				todo = append(todo, next)
			}
		}
	}
	return seen[to]
}
