package pacemaker

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"haven/config"
	"haven/config/haventoml"
	"haven/internal/phrase"
)

// The locations that Haven has an equivalent for, after the resource and without a role.
var (
	nodeLocation = regexp.MustCompile(`^(?:rule )?(?:score=)?(\S+?):? (?:#uname (eq|ne) )?(\S+)$`)
	sensorRule   = regexp.MustCompile(`^rule (?:score=)?(?i:-inf|-infinity):? (?:(?:not_defined \S+|\S+ (?:number:)?` +
		`(?:lte (?:integer )?0|lt (?:integer )?1|eq 0|ne 1))(?: or |$))+$`)
	locationExtra = regexp.MustCompile(`^(?i:\$?role=(master|promoted|started)|\$?id=.*|resource-discovery=.*)$`)
)

func addLocation(d *draft, operands []string) error {
	if !slices.Contains([]string{"prefers", "avoids", "rule"}, operands[1]) {
		operands = operands[1:] // the id
	}
	name, verb := operands[0], operands[1]
	if d.device(name) != nil {
		d.note("%s needs no location: in Haven, any node except the one that is being fenced may use a fence device", name)
		return nil
	}
	members, err := d.find(name)
	if err != nil {
		return err
	}
	d.addSubjects(members...)
	l := members[0].line
	if verb == "prefers" || verb == "avoids" {
		for _, word := range operands[2:] {
			node, score, _ := strings.Cut(word, "=")
			score = cmp.Or(score, "INFINITY")
			if verb == "avoids" {
				score = "-" + score
			}
			if err := scoreNode(d, l, node, score); err != nil {
				return err
			}
		}
		return nil
	}

	text := strings.Join(slices.DeleteFunc(slices.Clone(operands[1:]), locationExtra.MatchString), " ")
	sensors := slices.DeleteFunc(slices.Clone(d.cluster.Checks), func(s config.ServiceCheck) bool { return !isSensorOf(text, s) })
	switch found := nodeLocation.FindStringSubmatch(text); {
	case found != nil && found[2] != "ne":
		return scoreNode(d, l, found[3], found[1])
	case found != nil && isNegative(found[1]):
		return l.exclude(without(l.Nodes, found[3])...)
	case sensorRule.MatchString(text) && len(sensors) == 1:
		l.need(sensors[0].Name, true)
		return nil
	}
	return refusal(fmt.Sprintf("the location %q has no equivalent in Haven", text),
		"haven constraint location %s prefers NODE; or to follow a check: haven configure set groups.%s.needs+=CHECK", phrase.Shell(name), phrase.Shell(l.Name))
}

// isSensorOf reports whether a rule reads the attribute that the check's sensor sets by default.
func isSensorOf(rule string, s config.ServiceCheck) bool {
	words := strings.Fields(rule)
	if s.Type == config.CheckInterface {
		return slices.Contains(words, "ethmonitor-"+s.Subject)
	}
	pings := s.Type == config.CheckPing || slices.Contains(s.Command, pingScript)
	return pings && (slices.Contains(words, "pingd") || slices.Contains(words, "ping"))
}

// scoreNode gives a node its place in a line. The group's preference keeps the score of the first node, so that a later
// location or stickiness can be compared with that score.
func scoreNode(d *draft, l *line, node, text string) error {
	score, isScore := readScore(text)
	switch {
	case !isScore:
		return fmt.Errorf("%q is not a score", text)
	case !slices.Contains(d.converter().resourceNodes(), node):
		return refusal(node+" is not a node that runs resources", "%s", config.SuggestNode(d.cluster.Nodes, node))
	case score < 0: // Pacemaker uses no node with a negative sum
		return l.exclude(node)
	case score == 0:
		l.Nodes = appendNew(slices.Clone(l.Nodes), node)
		return nil
	}

	preference := min(score, config.MaxNeedWeight-1)
	if score == infinity {
		preference = config.MaxNeedWeight
	}
	preferred := slices.Clone(l.Nodes[:l.Preferred])
	switch {
	case node == preferred[0] && preference == l.Preference:
	case node == preferred[0] || preference >= l.Preference:
		if l.Preference == 0 && l.Preferred == 1 {
			preferred = nil // the node is first only because a line needs a node
		}
		preferred = appendNew([]string{node}, preferred...)
		l.Preference = preference
		isSticky := haventoml.HasKey(d.Text, "auto_failback") && !d.failback
		l.AutoFailback = score == infinity || !isSticky
		if !l.AutoFailback {
			d.note("because resource-stickiness is set, only a location with the score INFINITY moves a running group; "+
				"to move it now: haven resource move %s %s", phrase.Shell(l.Name), phrase.Shell(node))
		}
	default:
		preferred = appendNew(preferred, node)
	}
	l.Preferred = len(preferred)
	l.Nodes = appendNew(preferred, l.Nodes...)
	return nil
}

// need lets the group run where a check passes.
func (l *line) need(check string, strict bool) {
	g := havenGroup{Group: l.Group}
	g.addNeed(config.Need{Check: check, Strict: strict})
	l.Needs = g.Needs
}

// colocate lets the group run where a clone or a check works.
func (l *line) colocate(check *config.ServiceCheck) {
	l.need(check.Name, false)
	if check.Everywhere != "" {
		l.Everywhere = appendNew(l.Everywhere, check.Name)
	}
}

func (l *line) dropNeed(check string) {
	l.Needs = slices.DeleteFunc(l.Needs, func(n config.Need) bool { return n.Check == check })
	l.Everywhere = without(l.Everywhere, check)
}

func (l *line) dropApart(other *line) {
	l.Apart = slices.DeleteFunc(l.Apart, func(a config.Apart) bool { return a.Group == other.Name })
	other.Apart = slices.DeleteFunc(other.Apart, func(a config.Apart) bool { return a.Group == l.Name })
}

// chain is a colocation or an order as it is typed.
type chain struct {
	names []string
	score int
	stops int // how many of the resources have the action stop or demote
}

var brackets = strings.NewReplacer("(", " ", ")", " ", "[", " ", "]", " ", ":", " ")

// readChain reads the resources of a constraint in their order. Unordered sets get an order too.
func readChain(d *draft, operands []string) (chain, error) {
	pairs, words := cutPairs(operands)
	score, isScore := readScore(cmp.Or(pairs["score"], pairs["kind"], "INFINITY"))
	c := chain{score: score}
	if !isScore || pairs["node-attribute"] != "" || pairs["action"] == "stop" || isOff(pairs["require-all"]) {
		return c, errors.New("the score is invalid, or an option has no equivalent in Haven")
	}
	if isOff(pairs["symmetrical"]) {
		d.note("Haven always stops in the reverse order of the start")
	}
	for word := range strings.FieldsSeq(brackets.Replace(strings.Join(words, " "))) {
		_, err := d.find(word)
		score, isScore := readScore(word)
		switch keyword := strings.ToLower(word); {
		case err == nil || d.check(word) != nil:
			c.names = appendNew(c.names, word)
		case isScore:
			c.score = score
		case keyword == "stop" || keyword == "demote":
			c.stops++
		case keyword == "slave" || keyword == "unpromoted":
			return c, refusal("Haven only chooses where the primary runs",
				"to keep a resource off the primary's node, colocate the two with the score -INFINITY")
		case !slices.Contains(strings.Fields("add with then the set setoptions start started promote promoted master"), keyword):
			return c, err
		}
	}
	if len(c.names) < 2 {
		return c, errors.New("a constraint needs two different resources")
	}
	return c, nil
}

// relate calls join for the resources of two names. If one is a clone, the other's group needs its check instead.
func relate(d *draft, a, b string, score int, join func(a, b []*member) error) error {
	first, errA := d.find(a)
	second, errB := d.find(b)
	switch {
	case errA == nil && errB == nil:
		return join(first, second)
	case score >= 0 && errB == nil && d.check(a) != nil:
		second[0].line.colocate(d.check(a))
	case score >= 0 && errA == nil && d.check(b) != nil:
		d.note("%s is a clone, which runs on every node and waits for nothing; %s runs on a node where %[1]s is healthy", b, a)
		first[0].line.colocate(d.check(b))
	default:
		return refusal(fmt.Sprintf("this constraint between %s and %s has no equivalent in Haven", a, b),
			"to order two clones, set the dependencies of their units in systemd")
	}
	return nil
}

func addColocation(d *draft, operands []string) error {
	c, err := readChain(d, operands)
	if err != nil {
		return err
	}
	if len(c.names) == 2 && operands[0] != "set" { // the first of a pair follows the second; in a set the first leads
		slices.Reverse(c.names)
	}
	d.assignRoles(c.names)
	for i, name := range c.names { // a group's name may not survive the first merge
		if members, err := d.find(name); err == nil && members[0].isNamed() {
			c.names[i] = members[0].Name
		}
	}
	join := func(base, dependent []*member) error { return colocate(d, base[0], dependent[0], c.score) }
	for i, dependent := range c.names {
		for _, base := range c.names[:i] {
			if err := relate(d, base, dependent, c.score, join); err != nil {
				return err
			}
		}
	}
	return nil
}

// assignRoles records that the first resource of a colocation stays on its node, and that the others follow.
func (d *draft) assignRoles(names []string) {
	for i, name := range names {
		switch members, err := d.find(name); {
		case err != nil: // a clone runs everywhere
		case i == 0:
			d.Anchor = members[0].line.Name
		default:
			d.Follower = members[0].line.Name
			d.addSubjects(members...)
		}
	}
}

func colocate(d *draft, base, dependent *member, score int) error {
	switch {
	case score == 0:
		d.note("a colocation with the score 0 has no effect")
		return nil
	case score > 0:
		if score < infinity {
			d.note("Haven has no optional colocation: %s and %s form one group, and are never separated", base.Name, dependent.Name)
		}
		return d.merge(base.line, dependent.line)
	case base.line == dependent.line:
		return refusal(fmt.Sprintf("%s and %s are both in group %s", base.Name, dependent.Name, base.line.Name),
			"haven resource group remove %s %s", phrase.Shell(base.line.Name), phrase.Shell(dependent.Name))
	}
	apart := config.Apart{Group: base.line.Name}
	if score > -infinity {
		apart.Weight = min(-score, config.MaxNeedWeight)
	} else if slices.Index(d.lines, dependent.line) < slices.Index(d.lines, base.line) {
		d.note("if only one node is left, %s runs and %s stops, by their order in [groups]", dependent.line.Name, base.line.Name)
		if err := d.giveWay(dependent.line, base.line); err != nil {
			return err
		}
	}
	if !slices.Contains(dependent.line.Apart, apart) {
		dependent.line.dropApart(base.line)
		dependent.line.Apart = append(dependent.line.Apart, apart)
	}
	return nil
}

// giveWay keeps group l from displacing base, when the two must run apart. l has priority, being earlier in [groups].
func (d *draft) giveWay(l, base *line) error {
	if base.owner == "" || l.owner != base.owner {
		return nil
	}
	if l.AutoFailback && slices.Contains(l.Nodes[:l.Preferred], base.owner) {
		d.note("%s does not fail back to %s, because that would move %s", l.Name, base.owner, base.Name)
		l.AutoFailback = false
	}
	d.needsFirstStep = true
	if d.isFirstStep {
		return l.exclude(base.owner)
	}
	return nil
}

func addOrder(d *draft, operands []string) error {
	c, err := readChain(d, operands)
	switch {
	case err != nil:
		return err
	case c.stops == len(c.names):
		slices.Reverse(c.names)
	case c.stops > 0:
		return refusal("Haven cannot order the start of one resource relative to the stop of another",
			"to keep them apart: haven constraint colocation add %s with %s -INFINITY",
			phrase.Shell(c.names[0]), phrase.Shell(c.names[1]))
	}
	join := func(first, then []*member) error {
		d.addSubjects(then...)
		return order(d, first, then, c.score)
	}
	for i := 1; i < len(c.names); i++ {
		if err := relate(d, c.names[i-1], c.names[i], c.score, join); err != nil {
			return err
		}
	}
	return nil
}

// order lets resources start after others. Either side may be a whole group, which may have taken in the other.
func order(d *draft, first, then []*member, score int) error {
	base, dependent := first[0].line, then[0].line
	if base != dependent && score <= 0 {
		d.note("an optional order between groups is not stored: %s does not wait for %s; "+
			"if you colocate them later, repeat this command", dependent.Name, base.Name)
		return nil
	}
	isPartial := len(first)+len(then) < len(base.members)+len(dependent.members)
	if base != dependent && isPartial && reaches(d.prerequisites(), base, dependent) {
		d.note("%s and %s become one group, because each would wait for the other", base.Name, dependent.Name)
		if err := d.merge(dependent, base); err != nil {
			return err
		}
		return order(d, first, then, score)
	}
	if base != dependent {
		dependent.After = appendNew(dependent.After, base.Name)
		return nil
	}

	if len(first) > len(then) {
		first = without(first, then...)
	} else {
		then = without(then, first...)
	}
	last := first[len(first)-1]
	if len(then) == 0 || last.position() < then[0].position() {
		return nil
	}
	if last.position()-then[0].position() > 1 {
		d.note("Haven does not store earlier order constraints: check that the new order of the resources in group %s still satisfies them", base.Name)
	}
	// No other service may get ahead of storage. An address moves forward, which keeps the orders among the services.
	if config.IsAddressAgent(last.Agent) || slices.ContainsFunc(slices.Concat(first, then), d.holdsData) {
		passed := base.members[then[0].position():last.position()]
		storage := slices.DeleteFunc(without(passed, then...), func(m *member) bool { return !d.holdsData(m) || d.holdsData(then[0]) })
		place(appendNew(storage, first...), then[0], false)
	} else {
		place(then, last, true)
	}
	return nil
}

const constraintIDs = "location-RESOURCE-NODE, colocation-RESOURCE-RESOURCE or order-FIRST-THEN"

// removeConstraints takes the ids that pcs generates, which contain the names: Haven stores no ids.
func removeConstraints(d *draft, ids []string) error {
	for _, id := range ids {
		kind, rest, _ := strings.Cut(id, "-")
		subject, rest := cutResource(d, rest)
		other, _ := cutResource(d, rest)
		node, _ := cutName(rest, func(name string) bool { return slices.Contains(d.converter().resourceNodes(), name) })
		if subject != nil {
			d.addSubjects(subject)
		}
		switch {
		case subject != nil && kind == "location" && node != "":
			removeLocation(d, subject.line, node)
		case subject != nil && kind == "order" && (other != nil || rest == ""):
			removeOrder(d, subject.line, other)
		case other != nil && kind == "colocation" && subject.line != other.line:
			subject.line.dropApart(other.line)
		case other != nil && kind == "colocation":
			if err := d.separate(subject); err != nil {
				return err
			}
		default:
			return refusal("there is no constraint "+id+": Haven stores no ids",
				"use %s; for a move or ban: haven resource clear GROUP", constraintIDs)
		}
	}
	return nil
}

// cutName returns the longest known name with which an id begins, and what follows its dash.
func cutName(id string, isKnown func(string) bool) (name, rest string) {
	for end := len(id); end > 0; end = strings.LastIndexByte(id[:end], '-') {
		if isKnown(id[:end]) {
			return id[:end], strings.TrimPrefix(id[end:], "-")
		}
	}
	return "", ""
}

// cutResource is cutName for a resource, or the first one of a group. It returns nil if there is none.
func cutResource(d *draft, id string) (m *member, rest string) {
	_, rest = cutName(id, func(name string) bool {
		if members, err := d.find(name); err == nil {
			m = members[0]
		}
		return m != nil
	})
	return m, rest
}

func removeLocation(d *draft, l *line, node string) {
	if node == l.Nodes[0] {
		l.Preference = 0
		l.AutoFailback = d.failback
	}
	preferred := without(l.Nodes[:l.Preferred], node)
	l.Preferred = max(len(preferred), 1)
	l.Nodes = appendNew(appendNew(preferred, l.Nodes...), node)
}

// removeOrder removes the order of a group before a resource; if that is nil, all orders of the group.
func removeOrder(d *draft, first *line, then *member) {
	if len(first.members) > 1 {
		d.note("the resources of %s still start in the order of its line", first.Name)
	}
	if then != nil {
		then.line.After = without(then.line.After, first.Name)
		return
	}
	first.After = nil
	for _, l := range d.lines {
		l.After = without(l.After, first.Name)
	}
}
