package pacemaker

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"haven/internal/phrase"
)

// readLocations adds up the scores of each group and primitive for each node.
func (c *converter) readLocations() {
	for _, e := range c.cib.first("constraints").all("rsc_location") {
		subjects := c.locationSubjects(e)
		id := e.get("id")
		if strings.HasPrefix(id, "drbd-fence-by-handler") {
			c.dropElement(e, fmt.Sprintf("%s, which DRBD has set because its peer is outdated", e),
				"let DRBD finish its resync before you migrate")
			continue
		}
		subjects = slices.DeleteFunc(subjects, func(s side) bool { return !c.isPlaced(e, s) })
		if len(subjects) == 0 {
			e.consume()
			continue
		}

		scores := c.locationScores(e, subjects)
		if len(scores) > 0 && strings.HasPrefix(id, "cli-") {
			c.warn(e, fmt.Sprintf("%s is left over from a manual move or ban; it is converted like any other constraint", e),
				"if it was temporary, run crm_resource --clear --resource "+phrase.Shell(e.get("rsc"))+", and convert again")
		}
		for _, s := range subjects {
			for node, points := range scores {
				for _, l := range s.groups() {
					l.scores[node] = addScores(l.scores[node], points)
				}
				for _, p := range s.primitives {
					p.scores[node] = addScores(p.scores[node], points)
				}
			}
		}
	}
	if !c.options.flag(true, "symmetric-cluster") {
		c.applyOptIn()
	}
}

// applyOptIn bans each primitive from the nodes that no location allows for it, or for a member of its group.
func (c *converter) applyOptIn() {
	for _, p := range c.primitives {
		for _, node := range c.resourceNodes() {
			allowed := slices.ContainsFunc(c.byID[p.displayID()], func(q *primitive) bool {
				score, named := q.scores[node]
				return named && score >= 0
			})
			if allowed {
				continue
			}
			p.scores[node] = -infinity
			if p.havenGroup != nil {
				p.havenGroup.scores[node] = -infinity
			}
		}
	}
}

// groups returns the groups of the side's primitives, each once.
func (s side) groups() (groups []*havenGroup) {
	for _, p := range s.primitives {
		if p.havenGroup != nil && !slices.Contains(groups, p.havenGroup) {
			groups = append(groups, p.havenGroup)
		}
	}
	return groups
}

// locationSubjects returns the resources to which a location applies.
func (c *converter) locationSubjects(e *element) (subjects []side) {
	role := e.get("role")
	for _, set := range e.all("resource_set") {
		set.get("sequential")
		for _, ref := range set.all("resource_ref") {
			subjects = append(subjects, c.lookupSide(e, ref.get("id"), cmp.Or(set.get("role"), role)))
		}
	}
	if id := e.get("rsc"); id != "" {
		subjects = append(subjects, c.lookupSide(e, id, role))
	}
	if pattern, negated := strings.CutPrefix(e.get("rsc-pattern"), "!"); pattern != "" {
		re, err := regexp.CompilePOSIX(pattern)
		if err != nil {
			c.dropElement(e, fmt.Sprintf("%s: %v", e, err), "write the nodes into the groups' lines")
			return nil
		}
		for _, top := range c.cib.first("resources").peek("primitive", "group", "clone", "master") {
			if id := top.get("id"); re.MatchString(id) != negated {
				subjects = append(subjects, side{c.byID[id], role})
			}
		}
		if len(subjects) == 0 {
			c.dropElement(e, fmt.Sprintf("%s, because its pattern matches no resource", e), "")
		}
	}
	return subjects
}

// isPlaced reports whether a location concerns something that is converted, in a role that Haven places.
func (c *converter) isPlaced(e *element, s side) bool {
	roles := []string{s.mode}
	for _, rule := range e.peek("rule") {
		roles = append(roles, rule.get("role"))
	}
	if slices.ContainsFunc(roles, isUnpromoted) {
		c.dropElement(e, fmt.Sprintf("%s, which applies to the unpromoted role", e),
			"name the nodes for the primary in the group's line: Haven only chooses where the primary runs")
		return false
	}
	return slices.ContainsFunc(s.primitives, func(p *primitive) bool { return p.use != omitted })
}

// locationScores returns what a location adds for the nodes to which the location applies. A rule about a sensor
// becomes a need; the scores are those of healthy nodes.
func (c *converter) locationScores(e *element, subjects []side) map[string]int {
	scores := map[string]int{}
	if node := c.nodeNamed(e.get("node")); node != "" {
		scores[node] = e.score("score", 0)
	} else if e.get("node") != "" {
		c.dropElement(e, fmt.Sprintf("%s, because it refers to %s, which is not a node", e, e.get("node")),
			"if another node was meant, correct the name in a copy of the CIB, and convert the copy")
	}
	for _, rule := range e.all("rule") {
		v := evaluation{converter: c}
		of := map[string]int{}
		for _, node := range c.resourceNodes() {
			v.node = node
			if points, applies := v.score(rule); applies {
				of[v.node] = points
			}
		}
		if v.sensor != nil && slices.ContainsFunc(subjects, func(s side) bool { return len(s.groups()) == 0 }) {
			v.unsupportedInput = v.sensor.id + ", for a resource that is in no group"
		}
		if v.unsupportedInput != "" {
			c.dropElement(rule, fmt.Sprintf("a rule of %s, which depends on %s", e, v.unsupportedInput),
				"add an equivalent [checks.NAME] to the group's needs")
			continue
		}
		if v.sensor != nil {
			c.convertSensorRule(rule, v, subjects)
		}
		for node, points := range of {
			scores[node] = addScores(scores[node], points)
		}
		rule.consume()
	}
	return scores
}

// evaluation evaluates a rule for one node.
type evaluation struct {
	*converter
	node   string
	failed int // how many of the sensor's hosts do not answer

	sensor           *primitive // the sensor whose attribute the rule has read
	unsupportedInput string     // why the rule cannot be evaluated now
	steps            int        // guards against cyclic references
}

// score returns the rule's score, and whether it applies.
func (v *evaluation) score(rule *element) (points int, applies bool) {
	v.steps = 0
	points, isScore := rule.score("score", 0), true
	attr := rule.get("score-attribute")
	if attr != "" {
		text, _ := v.attribute(attr)
		points, isScore = readScore(text)
	}
	if !v.matches(rule) {
		return 0, false
	}
	if !isScore { // the versions of Pacemaker disagree on what that means
		v.unsupportedInput = cmp.Or(v.unsupportedInput, fmt.Sprintf("the node attribute %s, which is not a score on %s", attr, v.node))
	}
	return points, true
}

func (v *evaluation) matches(e *element) bool {
	v.steps++
	if v.steps > 1000 || e.kind == "date_expression" {
		v.unsupportedInput = "the time"
		return false
	}
	if e.kind == "expression" {
		v.checkNodeName(e)
		return v.compare(e)
	}
	parts := e.peek("rule", "expression", "date_expression")
	holding := 0
	for _, part := range parts {
		if v.matches(part) {
			holding++
		}
	}
	return holding == len(parts) || holding > 0 && e.choice("boolean-op", "and", "or") == "or"
}

// checkNodeName warns about an expression that tests for a node that does not exist.
func (v *evaluation) checkNodeName(e *element) {
	testsEquality := slices.Contains([]string{"eq", "ne"}, strings.ToLower(e.get("operation")))
	if name := e.get("value"); e.get("attribute") == "#uname" && testsEquality && v.nodeNamed(name) == "" {
		v.warn(e, fmt.Sprintf("%s compares with %s, which is not a node", e, name),
			"if another node was meant, correct the name in a copy of the CIB, and convert the copy")
	}
}

func (v *evaluation) compare(e *element) bool {
	have, defined := v.attribute(e.get("attribute"))
	operation := e.choice("operation", "defined", "not_defined", "eq", "ne", "lt", "lte", "gt", "gte")
	want := e.get("value")
	if source := e.get("value-source"); source != "" && source != "literal" || e.get("type") == "version" {
		v.unsupportedInput = "a version or a resource's parameter"
	}
	order := cmp.Compare(strings.ToLower(have), strings.ToLower(want))
	a, errA := strconv.ParseFloat(have, 64)
	if b, errB := strconv.ParseFloat(want, 64); errA == nil && errB == nil && e.get("type") != "string" {
		order = cmp.Compare(a, b)
	}
	if !defined {
		return operation == "not_defined" || operation == "ne"
	}

	switch operation {
	case "defined":
		return true
	case "eq":
		return order == 0
	case "ne":
		return order != 0
	case "lt":
		return order < 0
	case "lte":
		return order <= 0
	case "gt":
		return order > 0
	case "gte":
		return order >= 0
	}
	return false
}

// attribute returns a node attribute.
func (v *evaluation) attribute(name string) (value string, defined bool) {
	switch name {
	case "#uname":
		return v.node, true
	case "#kind":
		return "cluster", true
	}
	for _, p := range v.primitivesUsedAs(asSensor) {
		if s := sensorOf(p); s.attribute == name && (v.sensor == nil || v.sensor == p) {
			v.sensor = p
			return strconv.Itoa((len(s.subjects) - v.failed) * s.multiplier), true
		}
	}

	definedSomewhere := false
	for _, s := range v.attributes { // no early exit: the attribute must be consumed on every node
		if s.find(name) != nil {
			definedSomewhere = true
		}
	}
	if !definedSomewhere {
		v.unsupportedInput = "the node attribute " + name
	}
	pair := v.attributes[v.node].find(name)
	return pair.get("value"), pair != nil
}

// placeGroups turns each group's scores into its nodes and auto_failback. It drops groups that can run nowhere.
func (c *converter) placeGroups() {
	load := map[string]int{}
	var placed []*havenGroup
	for _, l := range c.groups {
		// A negative sum keeps Pacemaker from using a node, even the last one.
		l.Nodes = slices.DeleteFunc(c.resourceNodes(), func(node string) bool { return l.scores[node] < 0 })
		if len(l.Nodes) == 0 {
			for _, p := range l.members {
				c.lose(p, "its location constraints exclude every node",
					"to keep it, remove them from a copy of the CIB, and convert that")
				p.havenGroup = nil
			}
			continue
		}
		// Of equal nodes, Pacemaker takes the one with the fewest resources. Their load at a later failover is unknown.
		slices.SortStableFunc(l.Nodes, func(a, b string) int { return cmp.Or(l.scores[b]-l.scores[a], load[a]-load[b]) })
		slices.SortFunc(l.Nodes[1:], func(a, b string) int { return cmp.Or(l.scores[b]-l.scores[a], cmp.Compare(a, b)) })
		load[l.Nodes[0]] += len(l.members)
		c.setPreferredNodes(l)
		c.convertScoredChecks(l)
		l.Text = l.text()
		placed = append(placed, l)
	}
	c.groups = placed
}

// setPreferredNodes decides how many of a group's nodes are preferred, and whether the group fails back to them.
func (c *converter) setPreferredNodes(l *havenGroup) {
	failsBack := func(to, from string) bool { return l.scores[to] > addScores(l.scores[from], l.stickiness) }
	last := l.Nodes[len(l.Nodes)-1]
	l.AutoFailback = failsBack(l.Nodes[0], last)
	l.Preferred = 1
	for l.Preferred < len(l.Nodes) && (!slices.IsSorted(l.Nodes[l.Preferred:]) || failsBack(l.Nodes[l.Preferred], last)) {
		l.Preferred++
	}

	var needless []string
	equal := false
	for i, to := range l.Nodes {
		for _, from := range l.Nodes[i+1:] {
			equal = equal || l.scores[to] == l.scores[from]
			if l.AutoFailback && i < l.Preferred && !failsBack(to, from) {
				needless = append(needless, fmt.Sprintf("from %s to %s", from, to))
			}
		}
	}
	if len(needless) > 0 {
		c.warn(l.members[0].element, fmt.Sprintf("group %s also fails back %s, whereas in Pacemaker its stickiness prevented that", l.Name,
			phrase.And(needless)),
			"set auto_failback = false to leave it where it runs")
	}
	if equal && len(c.groups) > 1 {
		c.warn(c.cib.first("resources"), "Pacemaker chooses among nodes with equal scores by their load; "+
			"Haven follows the order of a group's line, then of [nodes]", "")
	}
}
