package pacemaker

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"haven/config"
	"haven/internal/phrase"
)

// line is a group of a draft. A resource that Pacemaker would leave ungrouped has a group of its own name.
type line struct {
	config.Group
	members []*member // used instead of Resources
	owner   string    // the node on which the group runs; empty: none
}

// member is a resource in a line.
type member struct {
	config.Resource
	id    string // GROUP/RESOURCE before the command; empty for a new resource
	words string
	line  *line
}

// isNamed reports whether the resource can have a [resources.NAME].
func (m *member) isNamed() bool { return m.words == m.Name }

func (m *member) position() int { return slices.Index(m.line.members, m) }

func readLine(g config.Group, owner string) *line {
	l := &line{Group: g, owner: owner}
	words := without(strings.Fields(g.Text)[1:], g.Everywhere...)
	for _, r := range g.Resources {
		n := max(len(r.Items), 1)
		l.members = append(l.members, &member{Resource: r, id: g.Name + "/" + r.Name, words: strings.Join(words[:n], " "), line: l})
		words = words[n:]
	}
	return l
}

func (l *line) result() config.Group {
	g := l.Group
	g.Resources = nil
	words := []string{strings.Join(g.Nodes[:g.Preferred], ",")}
	for _, m := range l.members {
		g.Resources = append(g.Resources, m.Resource)
		words = append(words, strings.Fields(m.words)...)
	}
	// A clone keeps its place in the line. A new one comes first, because it must not follow storage.
	for _, clone := range g.Everywhere {
		position := max(slices.Index(strings.Fields(l.Text), clone), 1)
		words = slices.Insert(words, min(position, len(words)), clone)
	}
	g.Text = strings.Join(words, " ")
	return g
}

// isImplicit reports whether the group has only the name of one of its resources.
func (l *line) isImplicit() bool {
	return slices.ContainsFunc(l.members, func(m *member) bool { return m.Name == l.Name })
}

// isAddress reports whether the group is only a virtual IP.
func (l *line) isAddress() bool {
	return len(l.members) == 1 && config.IsAddressAgent(l.members[0].Agent)
}

// failsBack reports whether the score of the preferred node beats a stickiness. The largest preference stands for INFINITY.
func (l *line) failsBack(stickiness int) bool {
	isMandatory := l.Preference == config.MaxNeedWeight && stickiness < infinity
	return stickiness == 0 || l.Preference > stickiness || isMandatory
}

// exclude keeps the group off the nodes.
func (l *line) exclude(nodes ...string) error {
	allowed := without(l.Nodes, nodes...)
	if len(allowed) == 0 {
		return refusal("no node would be left for group "+l.Name, "allow all nodes first: haven configure unset groups.%s.nodes", phrase.Shell(l.Name))
	}
	if allowed[0] != l.Nodes[0] {
		l.Preference = 0
	}
	l.Preferred = max(len(without(l.Nodes[:l.Preferred], nodes...)), 1)
	l.Nodes = allowed
	return nil
}

func (d *draft) members() (all []*member) {
	for _, l := range d.lines {
		all = append(all, l.members...)
	}
	return all
}

// line returns the group of that name, or nil.
func (d *draft) line(name string) *line {
	for _, l := range d.lines {
		if l.Name == name {
			return l
		}
	}
	return nil
}

// withoutCloneSuffix returns the name of the resource, if name is what pcs calls its clone.
func withoutCloneSuffix(name string) string {
	return strings.TrimSuffix(strings.TrimSuffix(name, "-clone"), "-master")
}

// find returns the resource of that name, or else the resources of that group.
func (d *draft) find(name string) ([]*member, error) {
	for _, candidate := range []string{name, withoutCloneSuffix(name)} {
		found := slices.DeleteFunc(d.members(), func(m *member) bool { return m.Name != candidate && m.line.Name+"/"+m.Name != candidate })
		switch l := d.line(candidate); {
		case len(found) == 1 && (l == nil || l == found[0].line):
			return found, nil
		case l != nil:
			return slices.Clone(l.members), nil
		case len(found) > 1:
			return nil, refusal("several groups have a resource "+name, "name one, as in %s/%s", found[0].line.Name, candidate)
		}
		if _, isCheck := d.cluster.ServiceCheck(name); isCheck {
			break
		}
	}
	if check := d.check(name); check != nil && check.Everywhere != "" {
		return nil, refusal(name+" is a clone, which has no such settings in Haven", "haven configure get resources.%s", phrase.Shell(check.Name))
	} else if check != nil {
		return nil, refusal(name+" is a check in Haven", "haven configure get checks.%s; haven configure set checks.%[1]s.KEY=VALUE", phrase.Shell(check.Name))
	}
	return nil, fmt.Errorf("there is no group %s, and %w\n    fix: see haven resource constraints", name, ErrNoResource)
}

// addLine adds a group without resources.
func (d *draft) addLine(name string) *line {
	name = config.UniqueName(name, func(candidate string) bool { return d.line(candidate) != nil })
	l := &line{
		Name: name, Nodes: d.converter().resourceNodes(), Preferred: 1, AutoFailback: d.failback, Requires: config.RequiresNothing}
	d.lines = append(d.lines, l)
	return l
}

// holdsData reports whether a resource is storage or a database.
func (d *draft) holdsData(m *member) bool {
	r := m.Resource
	d.agents.SetTraits(&r)
	return r.Exclusive || r.Replicated
}

// move puts a resource at the end of another group, which takes on the constraints of its old one.
func (d *draft) move(m *member, to *line) error {
	from := m.line
	if from == to {
		return nil
	}
	if from.Hooks.Any() && len(from.members) == 1 {
		return refusal("the hooks of group "+from.Name+" would be lost", "move them to group %s first: haven configure edit", to.Name)
	}
	if err := to.inherit(from); err != nil {
		return err
	}
	if d.holdsData(m) { // no storage accepts split brain just because other storage does
		to.SplitBrain = from.SplitBrain && (to.SplitBrain || !slices.ContainsFunc(to.members, d.holdsData))
	}
	if m.KeepsData() && from.SharedData {
		to.SharedData = true
	}
	d.Regrouped = appendNew(d.Regrouped, from.Name)
	d.Heirs = appendNew(d.Heirs, to.Name)
	from.members = without(from.members, m)
	to.members = append(to.members, m)
	m.line = to
	if len(from.members) == 0 {
		d.removeLine(from, to.Name)
	}
	return nil
}

// strictness has the values of requires, from the weakest.
var strictness = []config.Requires{config.RequiresNothing, config.RequiresQuorum, config.RequiresFencing}

// placeLike gives the group the nodes and the preference of another one.
func (l *line) placeLike(g config.Group) {
	l.Nodes = g.Nodes
	l.Preferred = g.Preferred
	l.Preference = g.Preference
	l.AutoFailback = g.AutoFailback
}

// inherit adds the constraints of another group.
func (l *line) inherit(from *line) error {
	isApart := func(a, b *line) bool { return slices.Contains(a.Apart, config.Apart{Group: b.Name}) }
	if len(l.members) > 0 && (isApart(l, from) || isApart(from, l)) {
		return refusal(fmt.Sprintf("groups %s and %s must run apart", l.Name, from.Name),
			"haven constraint colocation remove %s %s", phrase.Shell(l.members[0].Name), phrase.Shell(from.members[0].Name))
	}
	excluded := slices.Concat(without(l.Nodes, from.Nodes...), without(from.Nodes, l.Nodes...))
	if len(l.members) == 0 || from.Preference > l.Preference {
		l.placeLike(from.Group)
	}
	if slices.Index(strictness, from.Requires) > slices.Index(strictness, l.Requires) {
		l.Requires = from.Requires
		l.RequiresExplicit = true
	}
	l.MoveByWeight = l.MoveByWeight || from.MoveByWeight
	l.Needs = appendNew(l.Needs, from.Needs...)
	l.Everywhere = appendNew(l.Everywhere, from.Everywhere...)
	l.Files = appendNew(l.Files, from.Files...)
	l.Apart = appendNew(l.Apart, from.Apart...)
	l.After = appendNew(l.After, without(from.After, l.Name)...)
	return l.exclude(excluded...)
}

// removeLine removes a group. References to the group go to its heir, or are removed if heir is "".
func (d *draft) removeLine(old *line, heir string) {
	d.lines = without(d.lines, old)
	for _, l := range d.lines {
		if slices.Contains(l.After, old.Name) {
			l.After = without(appendNew(l.After, heir), old.Name, l.Name, "")
		}
		var apart []config.Apart
		for _, a := range l.Apart {
			if a.Group == old.Name {
				a.Group = heir
			}
			if a.Group != "" && a.Group != l.Name {
				apart = appendNew(apart, a)
			}
		}
		l.Apart = apart
	}
}

// moveAll moves resources to the end of a group, in their order.
func (d *draft) moveAll(members []*member, to *line) error {
	for _, m := range members {
		if err := d.move(m, to); err != nil {
			return err
		}
	}
	return nil
}

// remove takes a resource out of its group. A group of the same name is renamed, or a second delete would hit the rest.
func (d *draft) remove(m *member) error {
	l := m.line
	l.members = without(l.members, m)
	if len(l.members) == 0 {
		d.removeLine(l, "")
		return nil
	}
	return d.releaseName(l, m.Name)
}

// releaseName names a group after its first resource, if the group has the name of a resource that has left.
func (d *draft) releaseName(l *line, name string) error {
	if l.Name != name || len(l.members) == 0 {
		return nil
	}
	return d.renameLine(l, l.members[0].Name)
}

// renameLine gives a group another name. Unlike a merge, that keeps its hooks.
func (d *draft) renameLine(l *line, name string) error {
	renamed := d.addLine(name)
	renamed.Hooks = l.Hooks
	l.Hooks = config.GroupHooks{}
	return d.moveAll(l.members, renamed)
}

// prerequisites returns the groups that each group runs after.
func (d *draft) prerequisites() map[*line][]*line {
	after := map[*line][]*line{}
	for _, l := range d.lines {
		for _, name := range l.After {
			after[l] = append(after[l], d.line(name))
		}
	}
	return after
}

// merge makes one group of two, on the node of base. It takes in the groups that are ordered between them, which could
// not start otherwise.
func (d *draft) merge(base, dependent *line) error {
	after := d.prerequisites()
	parts := appendNew([]*line{base}, dependent)
	for _, l := range without(d.lines, parts...) {
		isBetween := func(first, last *line) bool { return reaches(after, last, l) && reaches(after, l, first) }
		if isBetween(base, dependent) || isBetween(dependent, base) {
			d.note("%s joins the group too, because it is ordered between %s and %s", l.Name, base.Name, dependent.Name)
			parts = append(parts, l)
		}
	}
	// As in orderMembers, storage starts first unless an order says otherwise. Among equals base stays first: base
	// would restart if a resource from another node came first.
	slices.SortStableFunc(parts, func(a, b *line) int { return d.layer(a) - d.layer(b) })
	parts = topologicalSort(parts, after)

	heir := d.chooseHeir(parts, base)
	placement := base.Group
	var members []*member
	for _, l := range parts {
		members = append(members, l.members...)
		if l != heir && !l.isImplicit() {
			d.note("group %s is merged into group %s; in later commands, name its resources or the group %[2]s", l.Name, heir.Name)
		}
	}
	err := d.moveAll(members, heir)
	heir.members = members
	if err != nil || base.owner == "" {
		return err
	}
	heir.owner = base.owner
	if !heir.AutoFailback || heir.Nodes[0] == base.owner || heir.Nodes[0] == placement.Nodes[0] && placement.AutoFailback {
		return nil
	}

	d.note("%s does not fail back to %s, because that would move %s", dependent.Name, heir.Nodes[0], base.Name)
	excluded := without(placement.Nodes, heir.Nodes...)
	heir.placeLike(placement)
	return heir.exclude(excluded...)
}

// chooseHeir returns the part whose name a merged group gets. The cluster leaves the group on the node of that part.
func (d *draft) chooseHeir(parts []*line, base *line) *line {
	heir := parts[0]
	if heir.isAddress() {
		heir = slices.MaxFunc(parts, func(a, b *line) int { return len(a.members) - len(b.members) })
	}
	if named := slices.IndexFunc(parts, func(l *line) bool { return !l.isImplicit() }); named >= 0 {
		heir = parts[named]
	}

	switch {
	case base.owner == "" || heir.owner == "" || heir.owner == base.owner:
		return heir
	case heir.isImplicit() || !base.isImplicit() || d.isFirstStep:
		return base
	}
	d.needsFirstStep = true // later commands will use the name that the operator has chosen
	return heir
}

// layer is lower for a group that others usually build on.
func (d *draft) layer(l *line) int {
	switch {
	case l.members[0].Agent == "drbddisk":
		return 0
	case slices.ContainsFunc(l.members, d.holdsData):
		return 1
	case l.isAddress():
		return 2
	}
	return 3
}

// place moves resources before or after another one of their line.
func place(members []*member, other *member, after bool) {
	l := other.line
	members = without(members, other)
	l.members = without(l.members, members...)
	i := other.position()
	if after {
		i++
	}
	l.members = slices.Insert(l.members, i, members...)
}

func addToGroup(d *draft, operands []string) error {
	o, err := readOptions(operands[1:])
	if err != nil {
		return err
	}
	if len(o.names) == 0 {
		return fmt.Errorf("which resources should group %s have?", operands[0])
	}
	var members []*member
	for _, name := range o.names {
		found, err := d.find(name)
		if err != nil {
			return refusal("there is no single resource "+name,
				`define it first; or quote the line, with the preferred node first: haven configure group %s "NODE RESOURCE…"`, phrase.Shell(operands[0]))
		}
		members = appendNew(members, found...)
	}
	d.addSubjects(members...)
	o.group = operands[0]
	if err := joinGroup(d, members, o); err != nil {
		return err
	}
	maps.Copy(o.settings, o.params) // a group has only meta attributes
	return applySettings(d, members, o.settings)
}

// extendGroup is addToGroup for crmsh's modgroup. modgroup creates no group: if an earlier command has failed to create
// the group, the new resource would start without the resources that it depends on.
func extendGroup(d *draft, operands []string) error {
	if d.line(operands[0]) == nil {
		return fmt.Errorf("%w: there is no group %s to add to\n    fix: create it first: haven configure group %[2]s RESOURCE…",
			ErrNoResource, phrase.Shell(operands[0]))
	}
	return addToGroup(d, operands)
}

// joinGroup puts resources into the group and at the position that the options name. What is colocated with them follows.
func joinGroup(d *draft, members []*member, o options) error {
	group := d.line(o.group)
	if group == nil {
		group = d.addLine(o.group)
	}
	for i, m := range members {
		moving := []*member{m}
		if m.line.isImplicit() {
			moving = m.line.members
		} else if m.line != group {
			if err := d.checkSeparable(m); err != nil {
				return err
			}
		}
		if err := d.moveAll(moving, group); err != nil {
			return err
		}
		if i > 0 && m.position() < members[i-1].position() {
			place([]*member{m}, members[i-1], true)
		}
	}

	neighbor := cmp.Or(o.after, o.before)
	if neighbor == "" {
		return nil
	}
	i := slices.IndexFunc(group.members, func(m *member) bool { return m.Name == neighbor })
	if i < 0 {
		return fmt.Errorf("group %s has no resource %s", group.Name, neighbor)
	}
	place(members, group.members[i], o.after != "")
	return nil
}

// checkSeparable refuses to let a service run without the storage of its line. Pacemaker might still have a colocation
// for the service, but Haven records colocations only as lines.
func (d *draft) checkSeparable(m *member) error {
	if config.IsAddressAgent(m.Agent) || len(m.line.members) == 1 || !slices.ContainsFunc(m.line.members, d.holdsData) {
		return nil
	}
	return refusal(fmt.Sprintf("taking %s out of group %s could run a service without its storage", m.Name, m.line.Name),
		"if that is intended, split the line: haven configure edit")
}

func removeFromGroup(d *draft, operands []string) error {
	group := d.line(operands[0])
	if group == nil {
		d.note("there is no group %s", operands[0])
		return nil
	}
	members := group.members
	if len(operands) > 1 {
		members = nil
	}
	for _, name := range operands[1:] {
		found, err := d.find(name)
		if err != nil {
			return err
		}
		if found[0].line == group {
			members = append(members, found...)
		}
	}
	d.addSubjects(members...)
	for _, m := range members {
		if err := d.separate(m); err != nil {
			return err
		}
	}
	return nil
}

// separate gives a resource a group of its own.
func (d *draft) separate(m *member) error {
	if err := d.checkSeparable(m); err != nil {
		return err
	}
	if m.line.Name != m.Name {
		return d.move(m, d.addLine(m.Name))
	}
	if rest := without(m.line.members, m); len(rest) > 0 {
		return d.moveAll(rest, d.addLine(rest[0].Name))
	}
	return nil
}
