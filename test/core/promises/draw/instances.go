package draw

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// faultsOfInstances draws the seeds of other families for groups with services that run on all nodes, and adds the faults
// of their units.
func (d *generator) faultsOfInstances() {
	d.hasInstances = true
	pick(d, d.machineFaults, d.machineFaults, d.machineFaults, d.standbyFaults, d.standbyFaults, d.edits)()
}

// withInstances gives a group one or two services that run on all nodes, if the seed has such services. Most of those
// groups have nothing else but an address, as the manual recommends.
func (d *generator) withInstances(g group) group {
	if !d.hasInstances {
		return g
	}
	if g.volume == "" && !d.oneIn(3) {
		g = d.plainGroup()
		g.resources = g.resources[pick(d, 0, 1, 1):]
	}
	var names, needs []string
	for range pick(d, 1, 1, 2) {
		name := d.anyInstanceExcept(names)
		names = append(names, name)
		needs = append(needs, name+pick(d, "", "", "", "", ":strict", ":5"))
	}
	g.options += fmt.Sprintf(" needs=%s everywhere=%s", strings.Join(needs, ","), strings.Join(names, ","))
	for _, n := range d.workers {
		if d.oneIn(4) {
			d.then("wallclock %s %s", n, pick(d, "1h", "-1h", "45s"))
		}
	}
	return g
}

// anyInstanceExcept returns a new service for all nodes, or one that another group has too. Its unit has the same name.
func (d *generator) anyInstanceExcept(taken []string) string {
	if len(d.instances) > 0 && d.oneIn(2) {
		if name := pick(d, d.instances...); !slices.Contains(taken, name) {
			return name
		}
	}
	name := d.newName("proxy")
	d.instances = append(d.instances, name)
	d.then("check %s everywhere=%[1]s", name)
	return name
}

// drawsUnitFault reports whether the next fault is to be that of a unit.
func (d *generator) drawsUnitFault() bool { return len(d.instances) > 0 && d.oneIn(2) }

// anyUnitFault draws a fault of a unit on one node, or the same fault on all nodes within a few seconds.
func (d *generator) anyUnitFault() {
	if d.oneIn(3) {
		d.unitFault(d.workers...)
		return
	}
	d.unitFault(pick(d, d.workers...))
}

// unitFault draws a fault of a unit, or planned work on it. Only a restart ends a hang.
func (d *generator) unitFault(nodes ...string) {
	name := pick(d, d.instances...)
	condition := pick(d, "", "", "", "fail-start", "masked", "installing", "unanswered",
		"slow-start="+d.duration().String(), "warmup="+d.duration().String())
	event := pick(d, "crashes", "crashes", "hangs", "hangs", "hangs", "stops", "recovers", "expires", "loops", "restarts", "reloads")
	isFalseAlarm := d.oneIn(6)
	for _, n := range nodes {
		delay := d.upTo(pick(d, 10*time.Millisecond, 3*time.Second))
		end := delay + d.duration() + d.duration()
		if isFalseAlarm {
			d.after(delay, "service %s %s fails", n, name)
			d.after(end, "service %s %s works", n, name)
			continue
		}
		if condition != "" {
			d.after(delay, "unit %s %s %s", n, name, condition)
		}
		d.after(delay, "unit %s %s %s", n, name, event)
		d.after(end, "unit %s %s ok", n, name)
	}
}
