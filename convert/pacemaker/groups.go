package pacemaker

import (
	"fmt"
	"slices"
	"strings"

	"haven/agents"
	"haven/config"
	"haven/internal/phrase"
	"haven/internal/process"
)

// line is a Haven group under construction: primitives that Pacemaker keeps on one node.
type line struct {
	config.Group
	members      []*primitive
	stickiness   int
	priority     int
	scores       map[string]int // by node
	scoredChecks []scoredCheck
}

// groups makes a group of each set of primitives that run together.
func (c *converter) groups() {
	resources := map[*primitive]config.Resource{}
	c.leaveDependents()
	for _, p := range c.with(inLine) {
		resources[p] = c.resource(p)
	}
	instances := c.instances()
	if len(c.unmonitored) > 0 {
		c.warn(c.cib.first("resources"), fmt.Sprintf("Pacemaker does not monitor %s; Haven monitors every resource, and restarts one that fails",
			phrase.And(c.unmonitored)), `where it must not: on_failure = "ignore"`)
	}

	c.join()
	for _, l := range c.lines {
		c.arrange(l)
		for _, p := range l.members {
			l.Resources = append(l.Resources, resources[p])
			c.inherit(l, p)
		}
	}

	c.locations()
	c.rank()
	c.place()
	c.relate()
	c.readers()
	c.unusedChecks()

	c.lines = append(c.lines, instances...)
	for _, l := range c.lines {
		c.Cluster.Groups = append(c.Cluster.Groups, l.Group)
		c.warn(c.cib.first("resources"), "Haven goes on retrying a group that has failed on all its nodes; Pacemaker leaves it stopped",
			`on_failure = "stop" or "block" for a resource that must wait for an operator`)
	}
}

// leaveDependents leaves out what cannot run because it depends on a disabled resource.
func (c *converter) leaveDependents() {
	bases := map[*primitive][]*primitive{}
	for _, t := range c.relations {
		if t.score == infinity {
			bases[t.top] = append(bases[t.top], t.base)
		}
	}
	for _, off := range slices.DeleteFunc(c.with(leftOut), func(p *primitive) bool { return !p.disabled() }) {
		for _, p := range c.primitives {
			if p.use != leftOut && reaches(bases, p, off) {
				c.leave(p, "it cannot run without "+off.id+", which is disabled", "it comes with "+off.id)
			}
		}
	}
}

// join puts the primitives that are colocated into one group. Mandatory colocations come first.
func (c *converter) join() {
	beside := map[*primitive][]*primitive{}
	for _, must := range []bool{true, false} {
		for _, t := range c.relations {
			attracts := !t.order && t.score >= 0
			bothInGroups := t.base.use == inLine && t.top.use == inLine
			if !attracts || !bothInGroups {
				continue
			}
			if must != (t.score == infinity) || reaches(beside, t.base, t.top) {
				continue
			}
			if !must {
				c.warn(t.element, fmt.Sprintf("%s only prefers one node for both; in Haven they are one group, and never part", t.element),
					"if they are to fail over separately, write two groups with the same preferred node")
			}
			beside[t.base] = append(beside[t.base], t.top)
			beside[t.top] = append(beside[t.top], t.base)
		}
	}

	for _, p := range c.with(inLine) {
		i := slices.IndexFunc(c.lines, func(l *line) bool { return reaches(beside, l.members[0], p) })
		if i < 0 {
			i = len(c.lines)
			c.lines = append(c.lines, &line{scores: map[string]int{}})
		}
		p.line = c.lines[i]
		p.line.members = append(p.line.members, p)
	}
}

// arrange puts a group's members into start order, and names the group. Unless a constraint says
// otherwise, what is placed first starts first, and storage starts before services.
func (c *converter) arrange(l *line) {
	after := map[*primitive][]*primitive{}
	placed := map[*primitive][]*primitive{}
	for _, t := range c.relations {
		if t.order {
			after[t.top] = append(after[t.top], t.base)
		} else if t.score > 0 && !t.top.promotable() {
			placed[t.top] = append(placed[t.top], t.base)
		}
	}
	slices.SortStableFunc(l.members, func(a, b *primitive) int { return a.layer() - b.layer() })
	l.members = sorted(l.members, after, placed)

	named := l.members[len(l.members)-1] // the service, or its address
	if i := slices.IndexFunc(l.members, func(p *primitive) bool { return p.group != nil }); i >= 0 {
		named = l.members[i]
	}
	l.Name = named.top()

	var loose []string
	for i, p := range l.members[1:] {
		if !reaches(after, p, l.members[i]) {
			loose = append(loose, p.id+" after "+l.members[i].id)
		}
	}
	if len(loose) > 0 {
		c.warn(named.element, fmt.Sprintf("group %s starts %s, which no constraint asks for; a failure restarts the later ones too", l.Name, phrase.And(loose)),
			"see that the order of the line is right")
	}
	if len(l.members) == 1 && named.promotable() {
		c.warn(named.element, fmt.Sprintf("no colocation ties anything to the Primary of %s, so it is a group by itself", named.id),
			"put it at the start of the line that uses it")
	} else if len(l.members) > 1 {
		c.warn(c.cib.first("resources"), "a group runs whole or not at all; Pacemaker keeps the earlier resources running when a later one can run nowhere",
			`on_failure = "ignore" for a resource that the others can do without`)
	}
}

// layer is lower for what others usually build on.
func (p *primitive) layer() int {
	switch {
	case p.promotable():
		return 0
	case agents.IsStorage(p.agent):
		return 1
	}
	return 2
}

// inherit adds a member's meta attributes to its group.
func (c *converter) inherit(l *line, p *primitive) {
	stickiness := p.meta.find("resource-stickiness")
	fallback := c.options.find("default-resource-stickiness")
	switch {
	case stickiness != nil:
		l.stickiness = plus(l.stickiness, score(stickiness.get("value")))
	case fallback != nil:
		l.stickiness = plus(l.stickiness, score(fallback.get("value")))
	}
	l.priority = max(l.priority, score(p.meta.get("priority")))

	managed := yes(p.meta.get("is-managed"), true)
	inMaintenance := yes(p.meta.get("maintenance"), false)
	if !managed || inMaintenance {
		c.order(p.element, fmt.Sprintf("%s of group %s is not managed", p.id, l.Name), order{"haven resource unmanage " + process.Quote(l.Name), true})
	}
}

// rank puts the groups into the order in which Pacemaker places them, because the earlier group wins in Haven.
// A prerequisite comes before its dependent in any case: a dependent that displaced it could not run either.
func (c *converter) rank() {
	slices.SortStableFunc(c.lines, func(a, b *line) int { return b.priority - a.priority })
	waits := map[*line][]*line{}
	yields := map[*line][]*line{}
	for _, t := range c.relations {
		if t.order && t.score == infinity {
			waits[t.top.line] = append(waits[t.top.line], t.base.line)
		} else if !t.order && t.score < 0 {
			yields[t.top.line] = append(yields[t.top.line], t.base.line)
		}
	}
	for _, l := range c.lines {
		yields[l] = append(yields[l], l.read())
	}
	c.lines = sorted(c.lines, waits, yields)
}

// relate converts the relations between groups, and reports those that a group violates.
func (c *converter) relate() {
	after := map[*line][]*line{}
	for _, t := range c.relations {
		switch base, top := t.base.line, t.top.line; {
		case base == nil || top == nil:
			c.relateOthers(t)
		case base == top:
			if t.score < 0 || t.order && slices.Index(top.members, t.top) < slices.Index(top.members, t.base) {
				c.loseSome(t.element, fmt.Sprintf("%s, which contradicts other constraints of group %s", t.element, top.Name), "see that the line is right")
			}
		case top.read() == base: // a check of the replica takes its place
		case t.order:
			c.after(t, after)
		default:
			c.apart(t)
		}
	}
}

// relateOthers handles a relation in which at least one primitive is in no group.
func (c *converter) relateOthers(t relation) {
	switch {
	case t.base.use == device || t.top.use == device: // any node may use a fence device at any time
	case t.isReportedWithDependent():
	case t.base.use == everywhere && t.score > 0 && t.top.use == inLine:
		c.needClone(t)
	case t.top.use == everywhere:
		c.loseSome(t.element, fmt.Sprintf("%s: %s runs on all nodes, whatever %s does", t.element, t.top.id, t.base.id),
			"to order units, write After= and Requires= into the later one; to bind an address that is elsewhere, set net.ipv4.ip_nonlocal_bind")
	case t.base.use == sensor && t.order: // a group waits for the first results of its checks
	case t.base.amidLine() || t.top.amidLine(): // the relation holds for the rest of its group
	case t.kind != "group":
		c.loseSome(t.element, fmt.Sprintf("%s, which ties %s to %s: they are not both in groups", t.element, t.top.top(), t.base.top()),
			"if one needs the other, let its group need a check of the other")
	}
}

// isReportedWithDependent reports whether the message about the omitted dependent covers the relation too.
func (r relation) isReportedWithDependent() bool {
	if r.top.use != leftOut {
		return false
	}
	return r.base.use == leftOut || r.kind == "group" || r.top.disabled()
}

// amidLine reports whether a primitive is a sensor in a group that is no clone.
func (p *primitive) amidLine() bool { return p.use == sensor && p.group != nil && p.clone == nil }

func (c *converter) apart(t relation) {
	apart := config.Apart{Group: t.base.line.Name}
	l := t.top.line
	if t.score > -infinity {
		apart.Weight = min(-t.score, config.MaxNeedWeight)
		c.warn(t.element, fmt.Sprintf("%s becomes a weight, which counts before the order of the nodes, and is not added to other scores", t.element),
			"see with haven what-if that the groups go where you want them")
	}
	// Apart is symmetric. Of several constraints between two groups, a hard one counts.
	for _, pair := range [][2]*line{{l, t.base.line}, {t.base.line, l}} {
		if i := slices.IndexFunc(pair[0].Apart, func(a config.Apart) bool { return a.Group == pair[1].Name }); i >= 0 {
			pair[0].Apart[i].Weight = min(pair[0].Apart[i].Weight, apart.Weight)
			return
		}
	}
	l.Apart = append(l.Apart, apart)
}

// after converts an order between two groups. edges has those that are converted already.
func (c *converter) after(t relation, edges map[*line][]*line) {
	base, top := t.base.line, t.top.line
	switch {
	case t.score < infinity:
		c.loseSome(t.element, fmt.Sprintf("%s, an optional order between groups %s and %s", t.element, base.Name, top.Name),
			fmt.Sprintf("if %s must not run without it: after = [%q]", top.Name, base.Name))
	case reaches(edges, base, top):
		c.loseSome(t.element, fmt.Sprintf("%s: group %s already waits for %s", t.element, base.Name, top.Name), "make them one group, or split one of them")
	case !slices.Contains(edges[top], base):
		edges[top] = append(edges[top], base)
		top.After = append(top.After, base.Name)
		waitsForLastMember := slices.ContainsFunc(c.relations, func(o relation) bool {
			return o.order && o.top == t.top && o.base == base.members[len(base.members)-1]
		})
		if t.top != top.members[0] || !waitsForLastMember {
			c.warn(t.element, fmt.Sprintf("%s now holds for the whole groups: all of %s waits for all of %s", t.element, top.Name, base.Name), "")
		}
	}
}

// text returns the group's line in haven.toml.
func (l *line) text() string {
	words := []string{strings.Join(l.Nodes[:l.Preferred], ",")}
	for _, r := range l.Resources {
		words = append(words, r.Name)
	}
	return strings.Join(words, " ")
}
