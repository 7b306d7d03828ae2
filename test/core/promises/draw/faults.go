package draw

import (
	"slices"
	"strings"
	"time"
)

// anyFault draws a passing fault of any machine or of the network, or a request.
func (d *generator) anyFault() {
	if d.drawsUnitFault() {
		d.anyUnitFault()
		return
	}
	switch d.random.IntN(10) {
	case 0, 1, 2, 3:
		d.machineFault(pick(d, slices.Concat(d.workers, d.nodes())...))
	case 4:
		d.request()
	case 5:
		pick(d, d.blackout, d.partialCut, d.badNetwork, d.deviceFault)()
	default:
		pick(d, d.agentFault, d.agentFault, d.probeFault, d.serviceCrash, d.isolatedAndStuck, d.outdatedReplica)(pick(d, d.workers...))
	}
}

// machineFault draws a passing fault that affects only one machine.
func (d *generator) machineFault(n string) {
	pick(d, d.powerCut, d.powerCut, d.daemonCrash, d.daemonCrash, d.daemonPause, d.cleanStop, d.cut, d.cut, d.oneWayCut,
		d.diskFault, d.diskFault, d.replicationFault, d.replicationFault)(n)
}

// standbyFault draws a fault of a machine that runs nothing, or a request that names only that machine.
func (d *generator) standbyFault(n string) {
	if !slices.Contains(d.workers, n) {
		d.machineFault(n)
		return
	}
	if d.drawsUnitFault() {
		d.unitFault(n)
		return
	}
	switch d.random.IntN(8) {
	case 0:
		verbs := pick(d, [2]string{"standby", "online"}, [2]string{"maintenance", "ready"})
		d.then("order n1 %s %s", verbs[0], n)
		d.after(d.duration(), "order n1 %s %s", verbs[1], n)
	case 1:
		d.agentFault(n)
	case 2:
		d.probeFault(n)
	case 3: // a new daemon does not know yet that the resources are stopped
		d.probeFault(n)
		d.daemonCrash(n)
	default:
		d.machineFault(n)
	}
}

func (d *generator) powerCut(n string) {
	d.then("crash %s", n)
	d.after(2*time.Second+d.duration(), "boot %s", n)
}

func (d *generator) blackout() {
	for _, n := range d.nodes() {
		d.after(d.upTo(50*time.Millisecond), "crash %s", n)
		d.after(3*time.Second+d.duration(), "boot %s", n)
	}
}

func (d *generator) daemonCrash(n string) {
	d.then("kill %s", n)
	d.after(pick(d, 100*time.Millisecond, time.Second, d.duration()), "restart %s", n)
}

func (d *generator) daemonPause(n string) { d.then("pause %s %s", n, d.duration()) }

func (d *generator) cleanStop(n string) {
	d.then("leave %s", n)
	d.after(3*time.Second+d.duration(), "restart %s", n)
}

func (d *generator) cut(n string) {
	if d.sparesOwner && d.requires == "nothing" {
		d.powerCut(n) // a partition makes both nodes of a plain pair owners, and one of them must stop when it ends
		return
	}
	d.then("cut %s", n)
	d.after(d.duration(), "heal %s", n)
}

func (d *generator) oneWayCut(n string) {
	paths := n + ">all"
	// In a pair, a standby that receives nothing is the very same fault as an owner that sends nothing.
	wouldHitOwner := d.sparesOwner && len(d.nodes()) == 2
	if !wouldHitOwner && d.oneIn(2) {
		paths = strings.Join(d.nodes(), ">"+n+" ") + ">" + n
	}
	d.then("cut %s", paths)
	d.after(d.duration(), "heal %s", paths)
}

func (d *generator) partialCut() {
	nodes := d.nodes()
	order := d.random.Perm(len(nodes))
	pair := nodes[order[0]] + " " + nodes[order[1]]
	d.then("%s; cut %s", pick(d, "relay", "norelay"), pair)
	d.after(d.duration(), "relay; heal %s", pair)
}

func (d *generator) badNetwork() {
	if d.oneIn(2) {
		d.then("loss 0.%02d; duplicate 0.%02d", d.random.IntN(50), d.random.IntN(30))
	} else {
		d.then("delay %s %s", d.upTo(2*time.Second), d.upTo(2*time.Second))
	}
	d.after(d.duration(), "loss 0; duplicate 0; delay 0s")
}

func (d *generator) diskFault(n string) {
	switch d.random.IntN(3) {
	case 0:
		d.then("slowdisk %s %s", n, d.upTo(2*time.Second))
		d.after(d.duration(), "slowdisk %s 0s", n)
	case 1:
		d.then("full %s", n)
		d.after(d.duration(), "freespace %s", n)
	default:
		d.then("hangdisk %s %s", n, pick(d, "", "state"))
		d.after(pick(d, d.duration(), 45*time.Second), "freedisk %s", n)
	}
}

func (d *generator) replicationFault(n string) {
	switch g := pick(d, d.groups...); {
	case !slices.Contains(d.workers, n) || !g.isReplicated():
		d.cut(n)
	case g.database:
		d.then("database %s %s %s", n, g.name, pick(d, "kill", "hang", "cut", "lag=4s", "slow-apply"))
		d.after(d.duration(), "database %s %s ok", n, g.name)
	default:
		d.then("drbd %s %s cut", n, g.volume)
		d.after(d.duration(), "drbd %s %s heal", n, g.volume)
	}
}

func (d *generator) deviceFault() {
	if d.requires != "fencing" {
		d.blackout()
		return
	}
	d.then("device pdu %s", pick(d, "fails", "times-out", "dead"))
	d.after(5*time.Second+d.duration(), "device pdu ok")
	d.machineFault(pick(d, d.workers...))
}

// anyResource returns a resource as GROUP/RESOURCE.
func (d *generator) anyResource() string {
	g := pick(d, d.groups...)
	name, _, _ := strings.Cut(pick(d, g.resources...), "::")
	return g.name + "/" + name
}

func (d *generator) breakAgent(n, how string) {
	d.then("fail %s %s %s", n, d.anyResource(), how)
	d.after(d.duration()+d.duration(), "repair %s", n)
}

func (d *generator) agentFault(n string) {
	d.breakAgent(n, pick(d, "start", "stop", "hang-start", "hang-stop", "hang-start unkillable", "hang-stop unkillable", "dies=3s"))
}

func (d *generator) probeFault(n string) {
	d.breakAgent(n, pick(d, "monitor", "hang-monitor", "hang-all", "hang-monitor unkillable", "hang-monitor needs-earlier", "short"))
}

func (d *generator) serviceCrash(n string) {
	d.then("die %s %s %s", n, d.anyResource(), pick(d, "", "silently"))
}

// isolatedAndStuck draws a node that must stop its groups, and cannot.
func (d *generator) isolatedAndStuck(n string) {
	d.then("fail %s %s hang-stop; cut %[1]s", n, d.anyResource())
	d.after(10*time.Second+d.duration(), "heal %s; repair %[1]s", n)
}

// outdatedReplica lets a node miss writes, and then be the only one that can run the groups.
func (d *generator) outdatedReplica(n string) {
	other := "n1"
	if n == other {
		other = "n2"
	}
	d.then("crash %s", n)
	d.now += 5*time.Second + d.duration()
	d.then("crash %s", other)
	d.after(time.Second, "boot %s", n)
	d.after(10*time.Second+d.duration(), "boot %s", other)
}

// order plans a request at any node that can run groups.
func (d *generator) order(format string, args ...any) {
	d.then("order "+pick(d, d.workers...)+" "+format, args...)
}

// request draws a request, and mostly its end.
func (d *generator) request() {
	g := pick(d, d.groups...).name
	n := pick(d, d.workers...)
	lines := pick(d,
		[]string{"stop " + g, "start " + g}, []string{"move " + g + " " + n, "clear " + g}, []string{"move " + g, "clear " + g},
		[]string{"ban " + g + " " + n, "clear " + g}, []string{"standby " + n, "online " + n}, []string{"restart " + g},
		[]string{"cleanup " + g}, []string{"maintenance", "ready"}, []string{"maintenance " + n, "ready " + n},
		[]string{"maintenance " + g, "ready " + g}, []string{"unmanage " + g, "manage " + g})
	d.order("%s", lines[0])
	if len(lines) > 1 && !d.oneIn(5) {
		d.after(d.duration(), "order %s %s", pick(d, d.workers...), lines[1])
	}
}

// lastingFault draws a fault or a request that is still there when the status is read for promise 5. It draws no fault
// that only a start would show.
func (d *generator) lastingFault() {
	n := pick(d, d.nodes()...)
	worker := pick(d, d.workers...)
	g := pick(d, d.groups...)
	lines := []string{
		"crash " + n, "kill " + n, "leave " + n, "pause " + n, "cut " + n, "cut " + n + ">all", "cut n2 " + n,
		"slowdisk " + n + " " + d.upTo(time.Second).String(), "hangdisk " + worker, "loss 0.1", "delay 100ms 100ms",
		"order n1 standby " + worker, "order n1 maintenance " + pick(d, "", worker, g.name), "order n1 ban " + g.name + " " + worker,
	}
	if d.requires == "fencing" {
		lines = append(lines, "device pdu dead", "device pdu fails "+worker)
	}
	if g.volume != "" {
		lines = append(lines, slices.Repeat([]string{"drbd n1 " + g.volume + " cut"}, 3)...)
	}
	if g.database {
		for _, how := range []string{"hang", "cut", "lag=4s"} {
			lines = append(lines, "database "+worker+" "+g.name+" "+how)
		}
	}
	d.then("%s", pick(d, lines...))
}
