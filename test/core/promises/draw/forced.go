package draw

import (
	"slices"
	"strings"
	"time"
)

// forcedCommands draws an administrator who overrules Haven, with good reason or without, among any other faults.
func (d *generator) forcedCommands() {
	d.drawCluster(pick(d, "", "", " auto_failback"))
	d.then("lastresorts")
	for range 1 + d.random.IntN(2) {
		d.someFaults(1)
		console := pick(d, d.workers...)
		overrule := pick(d, d.confirmLoss, d.forceQuorum, d.replaceMachine, d.forceMove, d.forceOntoOutdated, d.forceOntoOutdated,
			d.forceRequest, d.misreport)
		overrule(console)
		d.pause()
		d.someFaults(2)
		d.flush()
		d.then("calm")
	}
	d.finish()
}

// others returns all nodes but one.
func (d *generator) others(n string) []string {
	return slices.DeleteFunc(slices.Clone(d.nodes()), func(other string) bool { return other == n })
}

// confirmLoss truthfully confirms that a node is off, which may be before Haven has noticed that.
func (d *generator) confirmLoss(console string) {
	lost := pick(d, d.others(console)...)
	d.then("crash %s", lost)
	d.now += d.duration()
	d.then("confirm %s %s", lost, console)
}

// forceQuorum truthfully confirms that all other nodes are off. They may have decided something without the survivor.
func (d *generator) forceQuorum(survivor string) {
	lost := d.others(survivor)
	if d.oneIn(3) {
		d.then("%s %s", pick(d, "cut", "crash"), survivor)
		d.now += d.duration()
		d.request()
		d.now += time.Second
	}
	for _, n := range lost {
		d.then("crash %s", n)
	}
	d.then("heal; boot %s", survivor)
	d.now += 3*time.Second + d.duration()
	for _, n := range lost {
		d.then("confirm %s %s", n, survivor)
		d.now += pick(d, time.Millisecond, time.Second)
	}
	d.now += d.duration()
}

// replaceMachine lets a machine with an empty cluster state take the name of one that is off.
func (d *generator) replaceMachine(console string) {
	d.flush()
	d.then("calm")
	lost := pick(d, d.others(console)...)
	d.then("crash %s", lost)
	d.now += 5*time.Second + d.duration()
	d.then("confirm %s %s; run 1s; order %[2]s replace %[1]s; run 1s; replace %[1]s", lost, console)
}

func (d *generator) forceMove(console string) {
	g := pick(d, d.groups...)
	if g.isReplicated() && d.oneIn(2) {
		d.replicationFault(pick(d, d.workers...))
		d.pause()
	}
	d.then("forcemove %s %s %s", console, g.name, pick(d, d.workers...))
}

// forceOntoOutdated lets a node miss writes, and then be the only one that is left.
func (d *generator) forceOntoOutdated(string) {
	order := d.random.Perm(2)
	outdated, lost := two[order[0]], two[order[1]]
	d.then("crash %s", outdated)
	d.now += 5*time.Second + d.duration()
	d.then("crash %s; boot %s", lost, outdated)
	d.now += 3*time.Second + d.duration()
	d.then("confirm %s %s", lost, outdated)
	d.now += d.duration()
	for _, g := range d.groups {
		d.then("forcemove %s %s %[1]s", outdated, g.name)
	}
}

// forceRequest draws the other commands that overrule a refusal. None of them gives up a promise.
func (d *generator) forceRequest(console string) {
	n := pick(d, d.workers...)
	g := pick(d, d.groups...).name
	request := pick(d, "standby "+n+" force", "ban "+g+" "+n+" force", "fence "+n)
	d.then("order %s %s", console, request)
}

// misreport tells Haven that a node is off, although it is only silent. The administrator does so, or a fence device.
func (d *generator) misreport(console string) {
	silent := []string{pick(d, d.others(console)...)}
	if d.oneIn(4) {
		silent = d.others(console)
	}
	names := strings.Join(silent, " ")
	if d.requires == "fencing" && d.oneIn(3) {
		d.then("misreported %s; device pdu lies %[1]s", names)
	}
	for _, n := range silent {
		d.then("%s %s", pick(d, "cut", "cut", "kill", "pause"), n)
	}
	d.now += 3*time.Second + d.duration()
	for _, n := range silent {
		d.then("misreported %s; order %s confirm %[1]s", n, console)
	}
	d.now += d.duration()
}
