package simulation

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// layout is the groups in the operator's file.
type layout struct {
	groups  []layoutGroup
	unused  []string // the resources that have been deleted
	former  []string // the names of groups that are gone
	named   int      // how many names of groups and new resources have been made up
	strict  string   // what a group with data requires
	options string   // of all groups

	scratch *World // has the same file, to verify it
}

// layoutGroup is a line of the file.
type layoutGroup struct {
	name, preferred string
	words           []string
	requires        string // unless it has data
	options         string
	after, apart    []string
}

// begin gives the layout its cluster, and puts the first groups into the file.
func (l *layout) begin(setup []string) {
	l.scratch = scratchWorld(setup)
	for _, g := range l.groups {
		_ = l.scratch.Do(l.command(g))
	}
	l.scratch.nodes[0].boots++ // from now on a command edits the file of a running cluster
}

// command returns the command that defines a group.
func (l *layout) command(g layoutGroup) string {
	line := fmt.Sprintf("group %s %q", g.name, g.preferred+" "+strings.Join(g.words, " "))
	has := func(agent string) bool {
		return slices.ContainsFunc(g.words, func(word string) bool { return strings.HasPrefix(word, agent+"::") })
	}
	if has("drbddisk") || has("Filesystem") {
		line += " nodes=" + map[string]string{"n1": "n1,n2", "n2": "n2,n1"}[g.preferred]
	}
	if has("drbddisk") || has("Filesystem") || has("primary") {
		g.requires = l.strict
	}
	line += " requires=" + g.requires + l.options + g.options
	if len(g.after) > 0 {
		line += " after=" + strings.Join(g.after, ",")
	}
	if len(g.apart) > 0 {
		line += " apart=" + strings.Join(g.apart, ",")
	}
	return line
}

// keys returns GROUP/RESOURCE for each resource.
func (l *layout) keys() (keys []string) {
	for _, g := range l.scratch.file.Groups {
		for _, r := range g.Resources {
			keys = append(keys, g.Name+"/"+r.Name)
		}
	}
	return keys
}

// try makes a change, and returns the commands that put it into the operator's file. It takes the change back, and
// returns none, if the file would be refused.
func (l *layout) try(change func()) []string {
	saved, file := *l, l.scratch.file
	before := map[string]string{}
	for _, g := range l.groups {
		before[g.name] = l.command(g)
	}
	l.groups = slices.Clone(l.groups) // a change replaces the slices in a group, and never writes to them
	change()
	l.groups = slices.DeleteFunc(l.groups, func(g layoutGroup) bool { return len(g.words) == 0 })
	l.dropReferences()

	var added, changed, removed []string
	for _, g := range l.groups {
		switch command := l.command(g); before[g.name] {
		case command:
		case "":
			added = append(added, command)
		default:
			changed = append(changed, command)
		}
		delete(before, g.name)
	}
	for _, name := range slices.Sorted(maps.Keys(before)) {
		removed = append(removed, "ungroup "+name)
		l.former = append(slices.Clip(l.former), name)
	}
	commands := slices.Concat(removed, added, changed) // a reference to a group that does not exist yet would be dropped
	isRefused := func(command string) bool { return l.scratch.Do(command) != nil }
	if len(l.groups) == 0 || slices.ContainsFunc(commands, isRefused) || l.scratch.validateFile() != nil {
		*l = saved
		l.scratch.file = file
		return nil
	}
	return commands
}

// dropReferences removes the references to groups that are gone, those of a group to itself, and duplicates.
func (l *layout) dropReferences() {
	for i := range l.groups {
		g := &l.groups[i]
		isInvalid := func(name string) bool { return name == g.name || l.find(name) == nil }
		g.after = slices.Compact(slices.DeleteFunc(slices.Sorted(slices.Values(g.after)), isInvalid))
		g.apart = slices.Compact(slices.DeleteFunc(slices.Sorted(slices.Values(g.apart)), isInvalid))
	}
}

func (l *layout) find(name string) *layoutGroup {
	i := slices.IndexFunc(l.groups, func(g layoutGroup) bool { return g.name == name })
	if i < 0 {
		return nil
	}
	return &l.groups[i]
}

// redirect lets the references to one group name another.
func (l *layout) redirect(from, to string) {
	replaced := func(names []string) []string {
		names = slices.Clone(names)
		if i := slices.Index(names, from); i >= 0 {
			names[i] = to
		}
		return names
	}
	for i := range l.groups {
		l.groups[i].after = replaced(l.groups[i].after)
		l.groups[i].apart = replaced(l.groups[i].apart)
	}
}

func (d *generator) anyGroup(l *layout) *layoutGroup { return &l.groups[d.random.IntN(len(l.groups))] }

// newName draws a name that no group has. It may be one that a group has had.
func (d *generator) newName(l *layout) string {
	if len(l.former) > 0 && d.chance(0.3) {
		if name := pick(d, l.former...); l.find(name) == nil {
			return name
		}
	}
	l.named++
	return fmt.Sprintf("g%d", l.named)
}

func (d *generator) newLayoutGroup(l *layout, words []string) layoutGroup {
	return layoutGroup{
		name:      d.newName(l),
		preferred: pick(d, "n1", "n1", "n2"),
		words:     words,
		requires:  pick(d, "nothing", l.strict),
		options:   pick(d, "", "", "", "", " hooks", " hooks", " auto_failback"),
	}
}

// rename replaces a group by one with another name, at the end of the file.
func (l *layout) rename(g *layoutGroup, name string) {
	renamed := *g
	renamed.name = name
	g.words = nil
	l.groups = append(l.groups, renamed)
	l.redirect(g.name, name)
}

func (d *generator) renameGroup(l *layout) { l.rename(d.anyGroup(l), d.newName(l)) }

// swapNames lets two groups exchange their resources.
func (d *generator) swapNames(l *layout) {
	a, b := d.anyGroup(l), d.anyGroup(l)
	a.words, b.words = b.words, a.words
}

// mergeGroups puts one line before or after another, under the name of the second or a new one.
func (d *generator) mergeGroups(l *layout) {
	from, into := d.anyGroup(l), d.anyGroup(l)
	if from == into {
		return
	}
	into.words = pick(d, slices.Concat(into.words, from.words), slices.Concat(from.words, into.words))
	into.after = slices.Concat(into.after, from.after)
	from.words = nil
	l.redirect(from.name, into.name)
	if d.chance(0.3) {
		l.rename(into, d.newName(l))
	}
}

// splitGroup gives the beginning or the end of a line to a new group. The end mostly runs after the beginning.
func (d *generator) splitGroup(l *layout) {
	g := d.anyGroup(l)
	at := d.random.IntN(len(g.words))
	head, tail := g.words[:at], g.words[at:]
	if at == 0 {
		return
	}
	ordered := d.chance(0.6)
	added := d.newLayoutGroup(l, tail)
	if d.chance(0.6) {
		g.words = head
		if ordered {
			added.after = []string{g.name}
		}
	} else {
		added.words = head
		g.words = tail
		if ordered {
			g.after = append(slices.Clip(g.after), added.name)
		}
	}
	l.groups = append(l.groups, added)
}

// takeResource removes a resource from a line, and returns it.
func (d *generator) takeResource(g *layoutGroup) string {
	i := d.random.IntN(len(g.words))
	word := g.words[i]
	g.words = slices.Concat(g.words[:i], g.words[i+1:])
	return word
}

func (d *generator) insertResource(g *layoutGroup, word string) {
	i := pick(d, d.random.IntN(len(g.words)+1), len(g.words))
	g.words = slices.Concat(g.words[:i], []string{word}, g.words[i:])
}

func (d *generator) moveResource(l *layout) {
	d.insertResource(d.anyGroup(l), d.takeResource(d.anyGroup(l)))
}

func (d *generator) reorderLine(l *layout) {
	g := d.anyGroup(l)
	d.insertResource(g, d.takeResource(g))
}

func (d *generator) deleteResource(l *layout) {
	l.unused = append(slices.Clip(l.unused), d.takeResource(d.anyGroup(l)))
}

func (d *generator) deleteGroup(l *layout) {
	if g := d.anyGroup(l); len(l.groups) > 2 {
		l.unused = slices.Concat(l.unused, g.words)
		g.words = nil
	}
}

// addResource adds a resource that has been deleted before, or a new one.
func (d *generator) addResource(l *layout) {
	l.named++
	word := pick(d, fmt.Sprintf("service%d", l.named), fmt.Sprintf("10.0.6.%d", l.named))
	if len(l.unused) > 0 {
		word = l.unused[0]
		l.unused = l.unused[1:]
	}
	d.insertResource(d.anyGroup(l), word)
}

// relate lets a group run after another one or apart from it, or ends its relations.
func (d *generator) relate(l *layout) {
	g, other := d.anyGroup(l), d.anyGroup(l)
	switch {
	case g == other:
		g.after = nil
		g.apart = nil
	case d.chance(0.75):
		g.after = append(slices.Clip(g.after), other.name)
	default:
		g.apart = append(slices.Clip(g.apart), other.name)
	}
}
