package pacemaker

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"haven/agents"
	"haven/config"
	"haven/convert/changeover"
	"haven/internal/phrase"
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
	c.omitDependents()
	for _, p := range c.primitivesUsedAs(asGroupMember) {
		c.convertResource(p)
	}
	c.groupColocated()
	after, placed := c.memberOrders()
	for _, l := range c.groups {
		c.orderMembers(l, after, placed)
		for _, p := range l.members {
			c.inheritMeta(l, p)
		}
	}

	c.readLocations()
	c.sortGroups()
	c.placeGroups()
	c.convertRelations()
	c.convertSharedData()
	c.finishSensors()

	for _, l := range c.groups {
		c.Cluster.Groups = append(c.Cluster.Groups, l.Group)
		c.warn(c.cib.first("resources"), "unlike Pacemaker, Haven monitors every resource. A group starts in order, moves as a whole, "+
			"and is retried after it has failed on all nodes. Without a migration-threshold, three failures in 10 minutes move the group",
			`see "Recovery differs" in /usr/share/doc/haven/how-to/migrate.md`)
	}
}

// omitDependents leaves out what cannot run because it depends on a disabled resource.
func (c *converter) omitDependents() {
	dependents := map[*primitive][]*primitive{}
	for _, t := range c.relations {
		if t.score == infinity {
			dependents[t.base] = append(dependents[t.base], t.dependent)
		}
	}
	for _, off := range slices.DeleteFunc(c.primitivesUsedAs(omitted), func(p *primitive) bool { return !p.isDisabled() }) {
		for _, p := range reachable(dependents, off) {
			if p.use != omitted {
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
				c.warn(t.element, fmt.Sprintf("%s is an optional colocation; in Haven its resources form one group and are never separated", t.element),
					"to let them fail over separately, write two groups with the same preferred node")
			}
			colocated[t.base] = append(colocated[t.base], t.dependent)
			colocated[t.dependent] = append(colocated[t.dependent], t.base)
		}
	}

	for _, p := range c.primitivesUsedAs(asGroupMember) {
		if p.havenGroup == nil {
			p.havenGroup = &havenGroup{scores: map[string]int{}}
			c.groups = append(c.groups, p.havenGroup)
			for _, other := range reachable(colocated, p) {
				other.havenGroup = p.havenGroup
			}
		}
		p.havenGroup.members = append(p.havenGroup.members, p)
	}
}

// memberOrders returns, for each primitive, those that it starts after, and those that it is placed after. A colocation
// is no order, and many are written backwards, so none may put a mount after the service that uses it.
func (c *converter) memberOrders() (after, placed map[*primitive][]*primitive) {
	after = map[*primitive][]*primitive{}
	placed = map[*primitive][]*primitive{}
	for _, t := range c.relations {
		if t.isOrder {
			after[t.dependent] = append(after[t.dependent], t.base)
		} else if t.score > 0 && t.dependent.layer() >= t.base.layer() {
			placed[t.dependent] = append(placed[t.dependent], t.base)
		}
	}
	return after, placed
}

// orderMembers puts a group's members into start order, and names the group. Unless an order says otherwise, storage
// starts before services, and then what is placed first starts first. after and placed come from memberOrders.
func (c *converter) orderMembers(l *havenGroup, after, placed map[*primitive][]*primitive) {
	slices.SortStableFunc(l.members, func(a, b *primitive) int { return a.layer() - b.layer() })
	l.members = topologicalSort(l.members, after, placed)

	for _, p := range l.members {
		l.Resources = append(l.Resources, p.resource)
	}
	l.Name = c.groupName(l)
	if first := l.members[0]; len(l.members) == 1 && first.isPromotable() {
		c.warn(first.element, fmt.Sprintf("no resource is colocated with the Primary of %s, so it becomes a group by itself", first.id),
			"put it before the other resources in the line of the group that uses it")
	}
}

// kindPrefix matches the prefixes that say what kind of object an id is, as in p_mysql and grp_web.
var kindPrefix = regexp.MustCompile(`^(?i:p|pri|prim|prm|res|rsc|fs|g|gr|grp|rg|group)[_-](\pL)`)

// groupName returns the id that operators know the group by: that of its only Pacemaker group, or else of its main service.
func (c *converter) groupName(l *havenGroup) string {
	service := changeover.GroupName(l.Resources)
	main := slices.IndexFunc(l.Resources, func(r config.Resource) bool { return changeover.GroupName([]config.Resource{r}) == service })
	id := l.members[max(main, 0)].id
	grouped := slices.DeleteFunc(slices.Clone(l.members), func(p *primitive) bool { return p.group == nil })
	if len(grouped) > 0 && !slices.ContainsFunc(grouped, func(p *primitive) bool { return p.group != grouped[0].group }) {
		id = grouped[0].displayID()
	}
	return c.uniqueName(id)
}

// uniqueName returns an unused name for a group.
func (c *converter) uniqueName(id string) string {
	name := config.SanitizeName(kindPrefix.ReplaceAllString(id, "$1"))
	name = config.UniqueName(name, func(candidate string) bool { return c.groupNames[strings.ToLower(candidate)] })
	c.groupNames[strings.ToLower(name)] = true
	return name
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
	stickiness := p.meta.score(c.options.score(0, "default-resource-stickiness"), "resource-stickiness")
	l.stickiness = addScores(l.stickiness, stickiness)
	l.priority = max(l.priority, p.meta.score(0, "priority"))

	managed := p.meta.flag(true, "is-managed")
	inMaintenance := p.meta.flag(false, "maintenance")
	if !managed || inMaintenance {
		c.addFollowUp(p.element, fmt.Sprintf("%s of group %s is not managed", p.id, l.Name),
			followUp{"haven resource unmanage " + phrase.Shell(l.Name), true})
	}
}

// sortGroups puts the groups into the order in which Pacemaker places them, because the earlier group wins in Haven. A
// prerequisite comes before its dependent in any case: a dependent that displaced its prerequisite could not run
// either.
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
	c.groups = topologicalSort(c.groups, waits, yields)
}

// convertRelations converts the relations between groups, and reports those that a group violates.
func (c *converter) convertRelations() {
	after := map[*havenGroup][]*havenGroup{}
	var antiColocations []relation
	for _, t := range c.relations {
		switch base, dependent := t.base.havenGroup, t.dependent.havenGroup; {
		case base == nil || dependent == nil:
			c.convertUngroupedRelation(t)
		case base == dependent:
			if t.score < 0 || t.isOrder && slices.Index(dependent.members, t.dependent) < slices.Index(dependent.members, t.base) {
				c.reportUnsupported(t.element,
					fmt.Sprintf("%s, which contradicts other constraints of group %s", t.element, dependent.Name),
					"check that the group's line has the right resources in the right order")
			}
		case t.isOrder:
			c.convertGroupOrder(t, after)
		default:
			antiColocations = append(antiColocations, t)
		}
	}
	for _, t := range antiColocations {
		c.convertAntiColocation(t, after)
	}
}

// convertUngroupedRelation handles a relation in which at least one primitive is in no group.
func (c *converter) convertUngroupedRelation(t relation) {
	switch {
	case t.base.use == asFenceDevice || t.dependent.use == asFenceDevice: // any node may use a fence device at any time
	case t.base.use == omitted || t.dependent.use == omitted: // reported with that primitive
	case t.base.use == asSensor && t.isOrder: // a group waits for the first results of its checks
	case t.base.isGroupedSensor() || t.dependent.isGroupedSensor(): // the relation holds for the rest of its group
	case t.kind != "group":
		c.reportUnsupported(t.element,
			fmt.Sprintf("%s, which relates %s to %s, although one of them does not become part of a group", t.element, t.dependent.displayID(),
				t.base.displayID()),
			"if one depends on the other, add a check of the other to its group's needs")
	}
}

// isGroupedSensor reports whether a primitive is a sensor in a group that is no clone.
func (p *primitive) isGroupedSensor() bool {
	return p.use == asSensor && p.group != nil && p.clone == nil
}

// convertAntiColocation converts a negative colocation of two groups. after has all orders between groups.
func (c *converter) convertAntiColocation(t relation, after map[*havenGroup][]*havenGroup) {
	apart := config.Apart{Group: t.base.havenGroup.Name}
	l := t.dependent.havenGroup
	if t.score > -infinity && (reaches(after, l, t.base.havenGroup) || reaches(after, t.base.havenGroup, l)) {
		c.reportUnsupported(t.element,
			fmt.Sprintf("%s, an optional anti-colocation of groups %s and %s, which an order connects", t.element, l.Name, apart.Group),
			fmt.Sprintf("give the groups different preferred nodes; if they must never share a node, set apart = [%q] in %s", apart.Group, l.Name))
		return
	}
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

// convertGroupOrder converts an order between two groups. edges has the orders that are converted already.
func (c *converter) convertGroupOrder(t relation, edges map[*havenGroup][]*havenGroup) {
	base, dependent := t.base.havenGroup, t.dependent.havenGroup
	switch {
	case t.score < infinity:
		c.reportUnsupported(t.element,
			fmt.Sprintf("%s, an optional order between groups %s and %s", t.element, base.Name, dependent.Name),
			fmt.Sprintf("if %s must not run without it, set after = [%q]", dependent.Name, base.Name))
	case reaches(edges, base, dependent):
		c.reportUnsupported(t.element,
			fmt.Sprintf("%s would create a cycle, because group %s already waits for %s", t.element, base.Name, dependent.Name),
			"make them one group, or split one of them")
	case !slices.Contains(edges[dependent], base):
		edges[dependent] = append(edges[dependent], base)
		dependent.After = append(dependent.After, base.Name)
		if t.dependent != dependent.members[0] || len(base.members) > len(c.byID[t.attrs["first"]]) {
			c.warn(t.element, fmt.Sprintf("%s now applies to the entire groups: all of %s waits for all of %s", t.element,
				dependent.Name, base.Name), "")
		}
	}
}

// text returns the group's line in haven.toml.
func (l *havenGroup) text() string {
	words := []string{strings.Join(l.Nodes[:l.Preferred], ",")}
	for _, p := range l.members {
		words = append(words, p.word)
	}
	return strings.Join(words, " ")
}
