package draw

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// faultsInProcedures draws Haven's own procedures for any groups, with faults inside them.
func (d *generator) faultsInProcedures() {
	d.drawCluster(pick(d, "", "", " auto_failback"))
	d.procedures()
}

// servicesWithoutData draws the same for the groups that most users have, and with the faults that hit all nodes.
func (d *generator) servicesWithoutData() {
	line := fmt.Sprintf("cluster seed=%d nodes=%s", d.seed, strings.Join(d.workers, ","))
	if d.witness {
		line += " witness=n9"
	}
	d.then("%s", line)
	for range pick(d, 1, 2) {
		g := d.groupWithoutData()
		d.groups = append(d.groups, g)
		d.then("%s", g.command())
	}
	d.bootCluster("")
	d.procedures()
}

// groupWithoutData draws a service behind a virtual IP, on one node or on all, or a service that has no clients.
func (d *generator) groupWithoutData() group {
	g := d.plainGroup()
	service, address := g.resources[0], g.resources[1]
	switch d.random.IntN(6) {
	case 0, 1:
		g.resources = []string{address, service}
	case 2, 3:
		g.resources = pick(d, []string{address}, []string{address, service}) // the latter is a helper
		name := d.anyInstanceExcept(nil)
		g.options += fmt.Sprintf(" needs=%s everywhere=%[1]s", name)
	case 4:
		g.resources = []string{service}
	}
	if d.oneIn(5) {
		g.options += " nodes=n1"
	}
	return g
}

// procedures draws a few procedures, each with an account of its own for promise 6.
func (d *generator) procedures() {
	for range 1 + d.random.IntN(3) {
		d.then("quiet")
		d.flush()
		length := pick(d, d.daemonRestarts, d.daemonRestarts, d.daemonRestarts, d.packageUpgrade, d.configurationChange,
			d.rollingReload, d.nodeReboot, d.recovery, d.commonFault)()
		if !d.oneIn(3) {
			d.now += d.upTo(length)
			d.faultInProcedure()
		}
		d.after(length+20*time.Second, "run 1s")
		d.flush()
	}
	if slices.ContainsFunc(d.groups, group.hasOneNode) { // it survives neither the loss nor a power cut of that node
		d.then("recover")
		d.flush()
		return
	}
	d.finish()
}

func (d *generator) faultInProcedure() {
	n := pick(d, d.workers[0], pick(d, d.nodes()...))
	pick(d, d.powerCut, d.powerCut, d.powerCut, d.cut, d.unplug, d.daemonCrash, d.cleanStop, d.serviceCrash, d.maintenance)(n)
}

// Each of the following methods plans a procedure, and returns about how long it takes.

// daemonRestarts restarts one daemon or all of them, as an upgrade or a configuration manager does.
func (d *generator) daemonRestarts() (length time.Duration) {
	for _, n := range pick(d, d.nodes(), d.workers[:1], d.workers[:1], []string{pick(d, d.nodes()...)}) {
		gap := pick(d, 100*time.Millisecond, d.duration(), time.Minute)
		if !slices.Contains(d.workers, n) {
			gap = 100 * time.Millisecond // a witness has nothing to announce, so a slow restart is a fault like any other
		}
		d.after(d.upTo(300*time.Millisecond), "restartdaemon %s %s", n, gap)
		length = max(length, gap+500*time.Millisecond)
	}
	return length
}

// packageUpgrade lets a package stop a service for a while, on one node or on all.
func (d *generator) packageUpgrade() time.Duration {
	g := pick(d, d.groups...)
	if g.service() == "" {
		return d.daemonRestarts()
	}
	length := d.duration()
	for _, n := range pick(d, d.workers, d.workers[:1]) {
		delay := d.upTo(2 * time.Second)
		d.after(delay, "fail %s %s/%s upgrading", n, g.name, g.service())
		d.after(delay+length, "repair %s", n)
	}
	return length
}

// configurationChange changes what no running group depends on.
func (d *generator) configurationChange() time.Duration {
	edit := "timing " + pick(d, "keepalive=1s deadtime=5s", "profile=normal")
	if d.oneIn(2) {
		edit = d.plainGroup().command()
	}
	d.then("%s; apply %s", edit, pick(d, d.workers...))
	return 300 * time.Millisecond
}

// rollingReload reloads a service for all nodes on one node after the other.
func (d *generator) rollingReload() time.Duration {
	if len(d.instances) == 0 {
		return d.configurationChange()
	}
	name := pick(d, d.instances...)
	for i, n := range d.workers {
		d.after(time.Duration(i)*2*time.Second, "unit %s %s reloads", n, name)
	}
	return time.Duration(len(d.workers)) * 2 * time.Second
}

// nodeReboot does what haven node reboot does.
func (d *generator) nodeReboot() time.Duration {
	n := pick(d, d.workers...)
	d.then("order %s reboot %[1]s", n)
	d.after(5*time.Second, "leave %s", n)
	d.after(15*time.Second, "crash %s", n)
	d.after(25*time.Second, "boot %s", n)
	return 25 * time.Second
}

// recovery lets the owner or one of its services fail, so that the next fault hits the recovery.
func (d *generator) recovery() time.Duration {
	pick(d, d.powerCut, d.serviceCrash)(d.workers[0])
	return 4 * time.Second
}

// commonFault draws a fault that no failover can cure.
func (d *generator) commonFault() time.Duration {
	length := d.duration() + d.duration()
	g := pick(d, d.groups...)
	switch {
	case len(d.instances) > 0 && d.oneIn(2):
		return d.falseAlarms(pick(d, d.instances...))
	case g.service() != "" && d.oneIn(2):
		length = 5 * time.Minute
		for _, n := range d.workers {
			d.then("fail %s %s/%s dies=1s", n, g.name, g.service())
			d.then("die %s %s/%s", n, g.name, g.service())
			d.after(length, "repair %s", n)
		}
	default:
		d.then("unplug all")
		d.after(length, "plug all")
	}
	return length
}

// falseAlarms lets the check of a service fail on one node after the other, while no instance could start again.
func (d *generator) falseAlarms(name string) time.Duration {
	const alarm, interval, length = 12 * time.Second, 30 * time.Second, 3 * time.Minute
	for i, n := range d.workers {
		d.then("unit %s %s fail-start", n, name)
		d.after(time.Duration(i)*interval, "service %s %s fails", n, name)
		d.after(time.Duration(i)*interval+alarm, "service %s %s works", n, name)
		d.after(length, "unit %s %s ok", n, name)
	}
	return length
}

func (d *generator) unplug(n string) {
	d.then("unplug %s", n)
	d.after(d.duration(), "plug %s", n)
}

// maintenance draws an operator's maintenance of a node.
func (d *generator) maintenance(n string) {
	d.order("maintenance %s", n)
	d.after(d.duration(), "order %s ready %s", pick(d, d.workers...), n)
}

func (g group) hasOneNode() bool { return strings.HasSuffix(g.options, " nodes=n1") }
