package draw

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// The other families use the settings that the manual recommends. This file draws any that Haven accepts.

var variedSetups = []setup{
	witness, witness, witnessAndFencing, trio, trioAndFencing, fencingPair, fencingPair, plainPair,
	{five, false, "quorum"}, {five, false, "fencing"},
}

var five = []string{"n1", "n2", "n3", "n4", "n5"}

// Cluster returns the simulator's commands that define a random cluster with its groups. The machines are still off.
// It is for tests that do not judge by the promises, so its settings may leave a group without a node that can run it.
func Cluster(seed uint64) []string { return restrictedCluster(seed).commands() }

// Faults returns the commands of Cluster, followed by the first boot, and by random faults and requests.
func Faults(seed uint64) []string {
	d := restrictedCluster(seed)
	d.then("boot all; wait 20s")
	d.variedFaults()
	return d.commands()
}

// restrictedCluster draws a cluster of the family "settings", and adds settings that give up some of the promises.
func restrictedCluster(seed uint64) *generator {
	d := newGenerator(seed, 0, variedSetups)
	d.variedCluster()
	for _, n := range d.workers {
		if d.oneIn(5) {
			d.then("watchdog %s %s", n, pick(d, "none", "pauses", "round=7s"))
		}
	}
	switch {
	case d.requires == "nothing":
		d.then("alter boot_alone=%s", pick(d, "wait", "takeover"))
	case d.requires == "quorum" && !slices.ContainsFunc(d.groups, group.hasData):
		d.then("alter watchdog=%s", pick(d, "off", "automatic"))
	case len(d.nodes()) == 2:
		d.then("alter boot_alone=%s", pick(d, "wait", "fence"))
	}
	if d.oneIn(2) {
		g := d.plainGroup()
		g.options += pick(d, " apart=", " needs=proxy:strict apart=") + d.groups[0].name
		d.groups = append(d.groups, g)
		d.then("%s", g.command())
	}
	d.then("file")
	return d
}

// commands returns what has been drawn so far, with one command in each element.
func (d *generator) commands() []string {
	d.flush()
	return strings.Split(strings.Join(d.script, "; "), "; ")
}

// faultsUnderAnySettings draws a cluster of any size and with any settings, and the rare faults among the common ones.
func (d *generator) faultsUnderAnySettings() {
	d.variedCluster()
	d.bootCluster(d.foreignGroups())
	d.variedFaults()
	d.finish()
}

// foreignGroups lets another manager run some groups or their first resources, which the new cluster must adopt.
func (d *generator) foreignGroups() (commands string) {
	for _, g := range d.groups {
		if !g.isReplicated() && d.oneIn(3) {
			first, _, _ := strings.Cut(g.resources[0], "::")
			commands += fmt.Sprintf("foreign %s %s%s; ", pick(d, d.workers...), g.name, pick(d, "", "", " "+first))
		}
	}
	return commands
}

func (d *generator) variedFaults() {
	for range 1 + d.random.IntN(3) {
		for range 1 + d.random.IntN(4) {
			pick(d, d.anyFault, d.rareFault)()
			d.pause()
		}
		d.now += d.upTo(20 * time.Second)
	}
}

func (d *generator) variedCluster() {
	line := fmt.Sprintf("cluster seed=%d nodes=%s", d.seed, strings.Join(d.workers, ","))
	if d.witness {
		line += " witness=n9"
	}
	if len(d.workers) == 3 && d.oneIn(3) {
		line += " learner=n4"
		d.workers = five[:4]
	}
	line += " " + d.timing() + pick(d, "", "", " links=2") + pick(d, "", " snapshots=10") + pick(d, "", "", " failback_delay=8s")
	line += pick(d, "", "", "", " ping=10.0.0.254")
	hasWatchdog := d.requires == "quorum" || d.requires == "fencing" && d.oneIn(3)
	if hasWatchdog {
		line += " watchdog=required" + d.watchdogTimes()
	}
	d.then("%s", line)
	if d.requires == "fencing" {
		d.fenceDevices(hasWatchdog)
	}

	d.then("check proxy; check replica")
	for range 1 + d.random.IntN(3) {
		g := d.variedGroup()
		d.groups = append(d.groups, g)
		d.then("%s", g.command())
	}
}

// timing draws a profile, or keepalive and deadtime. A seed with the fast profile costs as much as five others.
func (d *generator) timing() string {
	if d.oneIn(16) {
		return "profile=fast"
	}
	return pick(d, "profile=normal", "profile=normal", "profile=normal", "profile=normal", "profile=classic",
		"keepalive=1s deadtime=5s", "keepalive=300ms deadtime=3s")
}

// watchdogTimes draws a timeout and a stop time, or their defaults.
func (d *generator) watchdogTimes() string { return pick(d, "", ",5s", ",5s", ",10s,5s", ",3s,15s") }

// fenceDevices draws the device pdu for all nodes, and often others before it, beside it or after it.
func (d *generator) fenceDevices(hasWatchdog bool) {
	all := strings.Join(d.workers, ",")
	options := func() string {
		return "monitor=10s latency=" + pick(d, "300ms", "1s", "3s") + pick(d, "", "", " retries=1") + pick(d, "", "", "", " action=off")
	}
	d.then("fence pdu targets=%s level=2 %s", all, options())
	switch d.random.IntN(6) {
	case 0, 1:
		for _, n := range d.workers {
			d.then("fence ipmi-%s targets=%[1]s level=1 %s", n, options())
		}
	case 2:
		d.then("fence feed targets=%s level=2 %s", all, options()) // a second power supply
	case 3:
		d.then("fence hand targets=%s level=3 agent=manual", all)
	}
	if hasWatchdog && len(d.nodes()) > 2 && d.oneIn(2) {
		d.fencesByWatchdog = true
		d.then("fence self targets=%s level=4 agent=watchdog", all)
	}
}

// variedGroup draws a group with any options. Some of them refer to the groups that have been drawn before.
func (d *generator) variedGroup() group {
	g := d.drawGroup()
	g.preferred = pick(d, d.workers...)
	if g.volume != "" {
		g.preferred = pick(d, two...)
	}
	if !g.hasData() {
		g.options += pick(d, "", " requires=nothing")
		address := d.newName("10.0.2.")
		switch d.random.IntN(4) {
		case 0:
			g.resources = append(g.resources, address)
		case 1:
			g.resources = []string{address, "ipvs::" + g.name}
			d.then(`director %s "%s:80 10.0.8.1 10.0.8.2"`, g.name, address)
		}
	}
	sometimes := func(options ...string) {
		if d.oneIn(3) {
			g.options += " " + pick(d, options...)
		}
	}
	sometimes("auto_failback")
	sometimes("limit=1", "limit=2", "failure_timeout=40s")
	sometimes("hooks")
	sometimes("check=tcp")
	sometimes("on_failure=move", "on_failure=stop", "on_failure=block")
	if d.requires == "fencing" && !strings.Contains(g.options, "requires=nothing") && d.oneIn(8) {
		g.options += " on_failure=fence"
	}
	sometimes("needs=proxy", "needs=proxy,replica:5", "needs=proxy,replica move_by_weight", "needs=replica:5 preference=3 move_by_weight")
	if len(d.groups) > 0 {
		other := pick(d, d.groups...).name
		if !slices.ContainsFunc(d.groups, group.isLinked) && d.oneIn(2) {
			g.options += pick(d, " after="+other, " apart="+other+":5")
		}
	}
	return g
}

// isLinked reports whether the group refers to another one. Haven refuses many combinations of two such references.
func (g group) isLinked() bool {
	return strings.Contains(g.options, " after=") || strings.Contains(g.options, " apart=")
}
