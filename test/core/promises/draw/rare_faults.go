package draw

import (
	"slices"
	"time"
)

// rareFault draws a passing fault, a request or a change of the settings that the other families leave out.
func (d *generator) rareFault() {
	fault := pick(d, d.rareNetworkFault, d.rareNetworkFault, d.clockFault, d.rareAgentFault, d.rareAgentFault, d.failedCheck,
		d.rareReplicaFault, d.rareDeviceFault, d.rareRequest, d.changeTiming, d.changePolicy, d.changeMembers)
	fault(pick(d, d.workers...))
}

func (d *generator) rareNetworkFault(n string) {
	faults := [][2]string{
		{"mtu " + pick(d, "300", "600", "1200"), "mtu 0"},
		{"replay 0.5", "replay 0"},
		{"cut link=1 " + n, "heal link=1 " + n},
		{"ping " + pick(d, n, "all") + " down", "ping all up"},
	}
	if len(d.workers) == 5 {
		faults = append(faults, [2]string{"cut n1 n3 n4 n5; cut n2 n3 n4 n5", "heal"})
	}
	fault := pick(d, faults...)
	d.then("%s", fault[0])
	d.after(d.duration()+d.duration(), "%s", fault[1])
}

// clockFault lets NTP slew a clock as fast as it can. Only fencing protects against a machine that is suspended.
func (d *generator) clockFault(n string) {
	if d.requires == "fencing" && !d.fencesByWatchdog && d.oneIn(2) {
		d.then("%s %s %s", pick(d, "suspend", "halt", "migrate"), n, d.duration())
		return
	}
	d.then("slew %s %d", n, d.random.IntN(160000)-80000)
	d.after(d.duration()+d.duration(), "slew %s 0", n)
}

// rareAgentFault draws a missing program, a lost carrier, an address in use or a slow stop, on one node or on all.
func (d *generator) rareAgentFault(n string) {
	resource := d.anyResource()
	how := pick(d, "unable", "soft", "address-taken", "slow-stop=8s", "start", "check", "hung")
	end := d.duration() + d.duration()
	for _, n := range pick(d, []string{n}, d.workers) {
		d.then("fail %s %s %s", n, resource, how)
		d.after(end, "repair %s", n)
	}
}

func (d *generator) failedCheck(n string) {
	service := pick(d, n, n, "all") + " " + pick(d, "proxy", "replica")
	d.then("service %s fails", service)
	d.after(d.duration()+d.duration(), "service %s works", service)
}

// rareReplicaFault delays the reports of DRBD, or takes one replica's data away while the cluster is otherwise healthy.
func (d *generator) rareReplicaFault(n string) {
	switch g := pick(d, d.groups...); {
	case g.volume != "" && d.oneIn(2):
		d.then("drbd %s %s slow-status=%s", n, g.volume, pick(d, "1s", "4s"))
		d.after(d.duration(), "drbd %s %s slow-status=0s", n, g.volume)
	case g.isReplicated():
		d.flush()
		d.then("losereplica %s %s %s", n, g.name, pick(d, "disk-error", "new-disk"))
	default:
		d.rareAgentFault(n)
	}
}

func (d *generator) rareDeviceFault(n string) {
	d.then("device pdu %s %s", pick(d, "late=9s", "refused", "unkillable", "fails"), pick(d, "", n))
	d.after(5*time.Second+d.duration(), "device pdu ok")
	d.machineFault(n)
}

func (d *generator) rareRequest(n string) {
	switch d.random.IntN(5) {
	case 0:
		d.order("stop-all")
		d.now += d.duration()
		if d.oneIn(2) {
			d.blackout()
		}
		d.after(d.duration(), "order %s start-all", n)
	case 1:
		d.order("move %s %s for %s", pick(d, d.groups...).name, n, d.duration())
	case 2:
		d.order("%s 10.0.8.1", pick(d, "drain", "disable", "enable"))
	case 3:
		d.then("%s %s", pick(d, "renew", "reboot"), n)
	default:
		d.then("rotate")
	}
}

// change applies an edit of the settings, or copies and reloads it. A node often misses it, or has only just received it.
func (d *generator) change(n, edit string) {
	d.then("%s; %s %s", edit, pick(d, "apply", "apply", "file; reload"), n)
	if d.oneIn(2) {
		d.now += d.upTo(pick(d, 30*time.Millisecond, 300*time.Millisecond, 3*time.Second))
		pick(d, d.cut, d.cut, d.daemonCrash, d.powerCut, d.isolatedAndStuck)(pick(d, d.workers...))
	}
}

func (d *generator) changeTiming(n string) {
	d.change(n, "timing "+pick(d, "profile=normal", "keepalive=2s deadtime=15s", "keepalive=300ms deadtime=1500ms"))
}

// changePolicy changes the watchdog or the fence devices, but keeps what the groups require.
func (d *generator) changePolicy(n string) {
	edits := []string{"alter watchdog=required" + d.watchdogTimes()}
	if d.requires == "fencing" {
		edits = append(edits, "fence spare targets="+n+" level=5", "unfence ipmi-"+n, "alter fence_delay=4s")
	}
	d.change(n, pick(d, edits...))
}

// changeMembers adds a node, or removes the last of five.
func (d *generator) changeMembers(n string) {
	switch {
	case len(d.nodes()) < 3 || d.hasChangedMembers:
		d.changeTiming(n)
		return
	case slices.Equal(d.workers, five) && d.oneIn(2):
		d.change(n, "removenode n5")
	default:
		d.after(d.duration(), "boot n8")
		d.change(n, "addnode n8 "+pick(d, "witness", "learner", "")+"; fence ipmi-n8 targets=n8")
	}
	d.hasChangedMembers = true
}
