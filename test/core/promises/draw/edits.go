package draw

import (
	"slices"
	"strings"
	"time"
)

// edits draws changes of the running groups, at rest and close to faults and requests. The cluster may refuse an edit,
// so the promises are judged by the configuration that it has in force.
func (d *generator) edits() {
	d.drawCluster(pick(d, "", "", " auto_failback"))
	for range 1 + d.random.IntN(4) {
		if d.oneIn(2) {
			d.anyFault()
			d.pause()
		}
		d.edit()
		d.pause()
		if d.oneIn(3) {
			d.anyFault()
			d.pause()
		}
	}
	d.now += d.upTo(10 * time.Second)
	d.finish()
}

// edit draws up to three changes, and applies them together. Its line has the whole file, so that it stands alone.
func (d *generator) edit() {
	for range 1 + d.random.IntN(3) {
		change := pick(d, d.addResource, d.removeResource, d.reorder, d.rename, d.changeOption, d.addGroup, d.removeGroup, d.split, d.merge)
		change(d.random.IntN(len(d.groups)))
	}
	commands := []string{"edit"}
	for i, g := range d.groups {
		if i > 0 {
			g.options += pick(d, "", "", "", "", " after="+d.groups[i-1].name, " apart="+d.groups[i-1].name+":5")
		}
		commands = append(commands, g.command())
	}
	d.then("%s; apply %s", strings.Join(commands, "; "), pick(d, d.workers...))
}

// dataCount returns how many resources at the beginning of a group have its data. The edits keep those.
func (g group) dataCount() int {
	count := 0
	for count < len(g.resources) && isData(g.resources[count]) {
		count++
	}
	return count
}

func (d *generator) addResource(i int) {
	g := &d.groups[i]
	at := g.dataCount() + d.random.IntN(len(g.resources)-g.dataCount()+1)
	g.resources = slices.Insert(slices.Clone(g.resources), at, d.newName(pick(d, "app", "10.0.1.")))
}

func (d *generator) removeResource(i int) {
	g := &d.groups[i]
	if at := d.random.IntN(len(g.resources)); at >= g.dataCount() && len(g.resources) > 1 {
		g.resources = slices.Delete(slices.Clone(g.resources), at, at+1)
	}
}

func (d *generator) reorder(i int) {
	g := &d.groups[i]
	g.resources = slices.Clone(g.resources)
	slices.Reverse(g.resources[g.dataCount():])
}

func (d *generator) rename(i int) { d.groups[i].name = d.newName("g") }

func (d *generator) changeOption(i int) {
	d.groups[i].options += pick(d, " monitor=7s", " limit=2", " auto_failback")
}

func (d *generator) addGroup(int) { d.groups = append(d.groups, d.plainGroup()) }

func (d *generator) removeGroup(i int) {
	if len(d.groups) > 1 && !d.groups[i].hasData() {
		d.groups = slices.Delete(d.groups, i, i+1)
	}
}

// split gives the last resource of a group a group of its own.
func (d *generator) split(i int) {
	g := &d.groups[i]
	last := len(g.resources) - 1
	if last == 0 || last < g.dataCount() {
		return
	}
	part := d.plainGroup()
	part.resources = g.resources[last:]
	g.resources = g.resources[:last]
	d.groups = append(d.groups, part)
}

// merge appends a group without data to the group before it.
func (d *generator) merge(i int) {
	if i > 0 && !d.groups[i].hasData() {
		d.groups[i-1].resources = slices.Concat(d.groups[i-1].resources, d.groups[i].resources)
		d.groups = slices.Delete(d.groups, i, i+1)
	}
}
