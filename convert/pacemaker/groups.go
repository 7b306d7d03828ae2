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

// havenGroup is a Haven group under construction: primitives that Pacemaker keeps on one node.
type havenGroup struct {
	config.Group
	members      []*primitive
	stickiness   int
	priority     int
	scores       map[string]int // by node
	scoredChecks []scoredCheck
}

// convertGroups makes a group of each set of primitives that run together.
func (c *converter) convertGroups() {
	resources := map[*primitive]config.Resource{}
	c.omitDependents()
	for _, p := range c.primitivesUsedAs(asGroupMember) {
		resources[p] = c.convertResource(p)
	}
	instances := c.cloneGroups()
	if len(c.unmonitored) > 0 {
		c.warn(c.cib.first("resources"),
			fmt.Sprintf("Pacemaker does not monitor %s; Haven monitors every resource, and restarts one that fails",
				phrase.And(c.unmonitored)), `set on_failure = "ignore" where you do not want that`)
	}

	c.groupColocated()
	for _, l := range c.groups {
		c.orderMembers(l)
		for _, p := range l.members {
			l.Resources = append(l.Resources, resources[p])
			c.inheritMeta(l, p)
		}
	}

	c.readLocations()
	c.sortGroups()
	c.placeGroups()
	c.convertRelations()
	c.convertReaders()
	c.reportUnusedClones()

	c.groups = append(c.groups, instances...)
	for _, l := range c.groups {
		c.Cluster.Groups = append(c.Cluster.Groups, l.Group)
		c.warn(c.cib.first("resources"),
			"Haven keeps retrying a group that has failed on all its nodes; Pacemaker leaves it stopped",
			`set on_failure = "stop" or "block" for a resource that must wait for an operator`)
	}
}

// omitDependents leaves out what cannot run because it depends on a disabled resource.
func (c *converter) omitDependents() {
	bases := map[*primitive][]*primitive{}
	for _, t := range c.relations {
		if t.score == infinity {
			bases[t.dependent] = append(bases[t.dependent], t.base)
		}
	}
	for _, off := range slices.DeleteFunc(c.primitivesUsedAs(omitted), func(p *primitive) bool { return !p.isDisabled() }) {
		for _, p := range c.primitives {
			if p.use != omitted && reaches(bases, p, off) {
				c.omit(p, "it cannot run without "+off.id+", which is disabled", "convert it together with "+off.id)
			}
		}
	}
}

// groupColocated puts the primitives that are colocated into one group. Mandatory colocations come first.
func (c *converter) groupColocated() {
	colocated := map[*primitive][]*primitive{}
	for _, mandatory := range []bool{true, false} {
		for _, t := range c.relations {
			attracts := !t.isOrder && t.score >= 0
			bothInGroups := t.base.use == asGroupMember && t.dependent.use == asGroupMember
			if !attracts || !bothInGroups {
				continue
			}
			if mandatory != (t.score == infinity) || reaches(colocated, t.base, t.dependent) {
				continue
			}
			if !mandatory {
				c.warn(t.element, fmt.Sprintf("%s is an optional colocation; in Haven both form one group and are never separated", t.element),
					"to let them fail over separately, write two groups with the same preferred node")
			}
			colocated[t.base] = append(colocated[t.base], t.dependent)
			colocated[t.dependent] = append(colocated[t.dependent], t.base)
		}
	}

	for _, p := range c.primitivesUsedAs(asGroupMember) {
		i := slices.IndexFunc(c.groups, func(l *havenGroup) bool { return reaches(colocated, l.members[0], p) })
		if i < 0 {
			i = len(c.groups)
			c.groups = append(c.groups, &havenGroup{scores: map[string]int{}})
		}
		p.havenGroup = c.groups[i]
		p.havenGroup.members = append(p.havenGroup.members, p)
	}
}

// orderMembers puts a group's members into start order, and names the group. Unless a constraint says
// otherwise, what is placed first starts first, and storage starts before services.
func (c *converter) orderMembers(l *havenGroup) {
	after := map[*primitive][]*primitive{}
	placed := map[*primitive][]*primitive{}
	for _, t := range c.relations {
		if t.isOrder {
			after[t.dependent] = append(after[t.dependent], t.base)
		} else if t.score > 0 && !t.dependent.isPromotable() {
			placed[t.dependent] = append(placed[t.dependent], t.base)
		}
	}
	slices.SortStableFunc(l.members, func(a, b *primitive) int { return a.layer() - b.layer() })
	l.members = topologicalSort(l.members, after, placed)

	named := l.members[len(l.members)-1] // the service, or its address
	if i := slices.IndexFunc(l.members, func(p *primitive) bool { return p.group != nil }); i >= 0 {
		named = l.members[i]
	}
	l.Name = named.displayID()

	var unordered []string
	for i, p := range l.members[1:] {
		if !reaches(after, p, l.members[i]) {
			unordered = append(unordered, p.id+" after "+l.members[i].id)
		}
	}
	if len(unordered) > 0 {
		c.warn(named.element, fmt.Sprintf("group %s starts %s, which no constraint requires; a failure restarts the later ones too",
			l.Name, phrase.And(unordered)),
			"check that the order of the line is right")
	}
	if len(l.members) == 1 && named.isPromotable() {
		c.warn(named.element, fmt.Sprintf("no colocation ties anything to the Primary of %s, so it is a group by itself", named.id),
			"put it at the start of the line that uses it")
	} else if len(l.members) > 1 {
		c.warn(c.cib.first("resources"),
			"a group runs completely or not at all; Pacemaker keeps the earlier resources running when a later one cannot run anywhere",
			`set on_failure = "ignore" for a resource that the others do not depend on`)
	}
}

// layer is lower for what others usually build on.
func (p *primitive) layer() int {
	switch {
	case p.isPromotable():
		return 0
	case agents.IsStorage(p.agent):
		return 1
	}
	return 2
}

// inheritMeta adds a member's meta attributes to its group.
func (c *converter) inheritMeta(l *havenGroup, p *primitive) {
	stickiness := p.meta.find("resource-stickiness")
	fallback := c.options.find("default-resource-stickiness")
	switch {
	case stickiness != nil:
		l.stickiness = addScores(l.stickiness, parseScore(stickiness.get("value")))
	case fallback != nil:
		l.stickiness = addScores(l.stickiness, parseScore(fallback.get("value")))
	}
	l.priority = max(l.priority, parseScore(p.meta.get("priority")))

	managed := parseBool(p.meta.get("is-managed"), true)
	inMaintenance := parseBool(p.meta.get("maintenance"), false)
	if !managed || inMaintenance {
		c.addFollowUp(p.element, fmt.Sprintf("%s of group %s is not managed", p.id, l.Name),
			followUp{"haven resource unmanage " + process.Quote(l.Name), true})
	}
}

// sortGroups puts the groups into the order in which Pacemaker places them, because the earlier group wins in Haven.
// A prerequisite comes before its dependent in any case: a dependent that displaced it could not run either.
func (c *converter) sortGroups() {
	slices.SortStableFunc(c.groups, func(a, b *havenGroup) int { return b.priority - a.priority })
	waits := map[*havenGroup][]*havenGroup{}
	yields := map[*havenGroup][]*havenGroup{}
	for _, t := range c.relations {
		if t.isOrder && t.score == infinity {
			waits[t.dependent.havenGroup] = append(waits[t.dependent.havenGroup], t.base.havenGroup)
		} else if !t.isOrder && t.score < 0 {
			yields[t.dependent.havenGroup] = append(yields[t.dependent.havenGroup], t.base.havenGroup)
		}
	}
	for _, l := range c.groups {
		yields[l] = append(yields[l], l.databaseGroup())
	}
	c.groups = topologicalSort(c.groups, waits, yields)
}

// convertRelations converts the relations between groups, and reports those that a group violates.
func (c *converter) convertRelations() {
	after := map[*havenGroup][]*havenGroup{}
	for _, t := range c.relations {
		switch base, dependent := t.base.havenGroup, t.dependent.havenGroup; {
		case base == nil || dependent == nil:
			c.convertUngroupedRelation(t)
		case base == dependent:
			if t.score < 0 || t.isOrder && slices.Index(dependent.members, t.dependent) < slices.Index(dependent.members, t.base) {
				c.reportUnsupported(t.element,
					fmt.Sprintf("%s, which contradicts other constraints of group %s", t.element, dependent.Name),
					"check that the line is right")
			}
		case dependent.databaseGroup() == base: // a check of the replica takes its place
		case t.isOrder:
			c.convertGroupOrder(t, after)
		default:
			c.convertAntiColocation(t)
		}
	}
}

// convertUngroupedRelation handles a relation in which at least one primitive is in no group.
func (c *converter) convertUngroupedRelation(t relation) {
	switch {
	case t.base.use == asFenceDevice || t.dependent.use == asFenceDevice: // any node may use a fence device at any time
	case t.isReportedWithDependent():
	case t.base.use == asClone && t.score > 0 && t.dependent.use == asGroupMember:
		c.convertCloneRelation(t)
	case t.dependent.use == asClone:
		c.reportUnsupported(t.element,
			fmt.Sprintf("%s: %s runs on all nodes, regardless of %s", t.element, t.dependent.id, t.base.id),
			"to order units, write After= and Requires= into the later one; to bind an address that is elsewhere, set net.ipv4.ip_nonlocal_bind")
	case t.base.use == asSensor && t.isOrder: // a group waits for the first results of its checks
	case t.base.isGroupedSensor() || t.dependent.isGroupedSensor(): // the relation holds for the rest of its group
	case t.kind != "group":
		c.reportUnsupported(t.element,
			fmt.Sprintf("%s, which ties %s to %s: they are not both in groups", t.element, t.dependent.displayID(),
				t.base.displayID()),
			"if one depends on the other, add a check of the other to its group's needs")
	}
}

// isReportedWithDependent reports whether the message about the omitted dependent covers the relation too.
func (r relation) isReportedWithDependent() bool {
	if r.dependent.use != omitted {
		return false
	}
	return r.base.use == omitted || r.kind == "group" || r.dependent.isDisabled()
}

// isGroupedSensor reports whether a primitive is a sensor in a group that is no clone.
func (p *primitive) isGroupedSensor() bool {
	return p.use == asSensor && p.group != nil && p.clone == nil
}

func (c *converter) convertAntiColocation(t relation) {
	apart := config.Apart{Group: t.base.havenGroup.Name}
	l := t.dependent.havenGroup
	if t.score > -infinity {
		apart.Weight = min(-t.score, config.MaxNeedWeight)
		c.warn(t.element, fmt.Sprintf("%s becomes a weight, which takes precedence over the node order, and is not added to other scores", t.element),
			"check with haven what-if that the groups are placed as intended")
	}
	// Apart is symmetric. Of several constraints between two groups, a hard one counts.
	for _, pair := range [][2]*havenGroup{{l, t.base.havenGroup}, {t.base.havenGroup, l}} {
		if i := slices.IndexFunc(pair[0].Apart, func(a config.Apart) bool { return a.Group == pair[1].Name }); i >= 0 {
			pair[0].Apart[i].Weight = min(pair[0].Apart[i].Weight, apart.Weight)
			return
		}
	}
	l.Apart = append(l.Apart, apart)
}

// convertGroupOrder converts an order between two groups. edges has those that are converted already.
func (c *converter) convertGroupOrder(t relation, edges map[*havenGroup][]*havenGroup) {
	base, dependent := t.base.havenGroup, t.dependent.havenGroup
	switch {
	case t.score < infinity:
		c.reportUnsupported(t.element,
			fmt.Sprintf("%s, an optional order between groups %s and %s", t.element, base.Name, dependent.Name),
			fmt.Sprintf("if %s must not run without it, set after = [%q]", dependent.Name, base.Name))
	case reaches(edges, base, dependent):
		c.reportUnsupported(t.element,
			fmt.Sprintf("%s: group %s already waits for %s", t.element, base.Name, dependent.Name),
			"make them one group, or split one of them")
	case !slices.Contains(edges[dependent], base):
		edges[dependent] = append(edges[dependent], base)
		dependent.After = append(dependent.After, base.Name)
		waitsForLastMember := slices.ContainsFunc(c.relations, func(o relation) bool {
			return o.isOrder && o.dependent == t.dependent && o.base == base.members[len(base.members)-1]
		})
		if t.dependent != dependent.members[0] || !waitsForLastMember {
			c.warn(t.element, fmt.Sprintf("%s now applies to the entire groups: all of %s waits for all of %s", t.element,
				dependent.Name, base.Name), "")
		}
	}
}

// text returns the group's line in haven.toml.
func (l *havenGroup) text() string {
	words := []string{strings.Join(l.Nodes[:l.Preferred], ",")}
	for _, r := range l.Resources {
		words = append(words, r.Name)
	}
	return strings.Join(words, " ")
}
