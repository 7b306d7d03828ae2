package simulation

import (
	"fmt"
	"strings"
	"time"
)

// faultDuration draws the duration of a fault. It favours durations close to the protocol's timeouts.
func (d *generator) faultDuration() time.Duration {
	g := d.deadtime + 3*d.keepalive + 100*time.Millisecond
	base := pick(d, d.deadtime/3, d.deadtime-d.keepalive, d.deadtime, d.deadtime+d.keepalive, g,
		g+d.deadtime, 3*g, 10*d.deadtime)
	return time.Duration(float64(base) * (0.8 + 0.5*d.random.Float64()))
}

// faults draws the faults. Each seed uses only some kinds, so that they do not
// mask each other.
func (d *generator) faults() {
	kinds := []struct {
		weight int
		likely float64
		do     func(node string)
	}{
		{4, 0.5, d.powerCut},
		{1, 0.3, d.blackout},
		{4, 0.5, d.daemonCrash},
		{4, 0.4, func(n string) { d.add(d.at, "pause %s %s", n, d.faultDuration()) }},
		{1, 0.2, func(n string) { d.add(d.at, "%s %s %s", pick(d, "suspend", "halt"), n, d.faultDuration()) }},
		{5, 0.5, d.cut},
		{3, 0.3, d.oneWayCut},
		{2, 0.3, d.partialCut},
		{2, 0.3, d.packetLoss},
		{1, 0.2, d.packetDelay},
		{1, 0.2, func(n string) {
			d.add(d.at, "slowdisk %s %s", n, d.upTo(d.deadtime))
			d.add(d.at+d.faultDuration(), "slowdisk %s 0s", n)
		}},
		{4, 0.4, d.agentFault},
		{5, 0.5, d.request},
		{1, 0.3, func(n string) {
			d.add(d.at, "leave %s", n)
			d.add(d.at+20*time.Second+d.faultDuration(), "restart %s", n)
		}},
		{1, 0.2, d.reload},
		{1, 0.2, d.apply},
		{1, 0.25, d.resize},
		{2, 0.3, d.maintain},
		{2, 0.4, d.deviceFault},
		{1, 0.3, d.fenceRequest},
		{1, 0.5, d.ping},
		{1, 0.15, d.replace},
		{1, 0.2, func(n string) {
			d.add(d.at, "slew %s %d", n, d.random.IntN(160000)-80000)
			d.add(d.at+2*d.faultDuration(), "slew %s 0", n)
		}},
	}
	var on []int
	for i, k := range kinds {
		if d.chance(k.likely) {
			for range k.weight {
				on = append(on, i)
			}
		}
	}
	d.at += 5*time.Second + 6*d.deadtime
	gap := pick(d, 2*d.deadtime, 8*d.deadtime, 40*d.deadtime)
	if d.script.Length > 0 {
		gap = min(gap, 20*time.Second) // the bursts have taken long already
	}
	for range 2 + d.random.IntN(24) {
		if len(on) == 0 {
			break
		}
		d.set++
		kinds[pick(d, on...)].do(pick(d, d.nodes...))
		d.at += time.Duration(d.random.ExpFloat64() * float64(gap))
	}
	if d.fencing {
		// An operator switches nodes back on now and then.
		d.set++
		for at := d.at / 4; at < d.at; at += d.at/4 + time.Second {
			d.add(at, "operator poweron")
		}
	}
	d.script.Length = max(d.script.Length, d.at+2*d.deadtime)
	away := pick(d, d.nodes...)
	if d.chance(0.25) && !d.resized {
		d.set++
		d.add(d.script.Length, "settlewithout %s", away)
	}
}

func (d *generator) powerCut(n string) {
	d.add(d.at, "crash %s", n)
	back := d.at + d.faultDuration() + 2*time.Second
	if d.chance(0.3) {
		confirmed := d.at + d.upTo(back-d.at)
		d.add(confirmed, "operator confirm %s %s", n, pick(d, d.nodes...))
		if d.chance(0.5) {
			back += 4 * d.deadtime
		}
	}
	d.add(back, "boot %s", n)
}

// blackout cuts the power of all nodes, and boots them one by one.
func (d *generator) blackout(string) {
	for _, n := range d.nodes {
		d.add(d.at+time.Duration(d.random.IntN(50))*time.Millisecond, "crash %s", n)
		d.add(d.at+3*time.Second+d.upTo(2*d.deadtime), "boot %s", n)
	}
}

func (d *generator) daemonCrash(n string) {
	d.add(d.at, "kill %s", n)
	back := pick(d, 100*time.Millisecond, time.Second, d.faultDuration())
	d.add(d.at+back, "restart %s", n)
}

func (d *generator) link() string {
	if d.links > 1 && d.chance(0.5) {
		return fmt.Sprintf("link=%d ", 1+d.random.IntN(d.links))
	}
	return ""
}

// cut isolates one node, or splits the cluster in two.
func (d *generator) cut(n string) {
	link, end := d.link(), d.at+d.faultDuration()
	if len(d.nodes) > 3 && d.chance(0.5) {
		var a, b []string
		for _, n := range d.nodes {
			if d.chance(0.5) {
				a = append(a, n)
			} else {
				b = append(b, n)
			}
		}
		for _, x := range a {
			for _, y := range b {
				d.add(d.at, "cut %s%s %s", link, x, y)
				d.add(end, "heal %s%s %s", link, x, y)
			}
		}
		return
	}
	d.add(d.at, "cut %s%s", link, n)
	d.add(end, "heal %s%s", link, n)
}

func (d *generator) oneWayCut(n string) {
	what := n + ">all"
	if d.chance(0.5) {
		what = ""
		for _, other := range d.nodes {
			if other != n {
				what += " " + other + ">" + n
			}
		}
	}
	link, end := d.link(), d.at+d.faultDuration()
	d.add(d.at, "cut %s%s", link, strings.TrimSpace(what))
	d.add(end, "heal %s%s", link, strings.TrimSpace(what))
}

// partialCut cuts one pair, which others may relay.
func (d *generator) partialCut(n string) {
	other := pick(d, d.nodes...)
	if other == n {
		return
	}
	if d.chance(0.5) {
		d.add(d.at, "norelay")
	}
	end := d.at + d.faultDuration()
	d.add(d.at, "cut %s %s", n, other)
	d.add(end, "heal %s %s", n, other)
	d.add(end, "relay")
}

func (d *generator) packetLoss(string) {
	d.add(d.at, "loss %.2f", d.random.Float64()*0.5)
	d.add(d.at, "duplicate %.2f", d.random.Float64()*0.3)
	end := d.at + d.faultDuration()
	d.add(end, "loss 0")
	d.add(end, "duplicate 0")
}

func (d *generator) packetDelay(string) {
	d.add(d.at, "delay %s %s", d.upTo(d.deadtime), time.Duration(1+d.random.Int64N(int64(d.deadtime))))
	d.add(d.at+d.faultDuration(), "delay 0s")
}

func (d *generator) agentFault(n string) {
	key := pick(d, d.keys...)
	end := d.at + time.Duration(d.random.IntN(90))*time.Second
	if d.chance(0.3) {
		silent := pick(d, "", " silently")
		for _, n := range d.workers {
			d.add(d.at, "die %s %s%s", n, key, silent)
		}
		return
	}
	how := pick(d, "start", "start", "stop", "monitor", "hang-start", "hang-stop", "hang-monitor",
		"hang-start unkillable", "hang-stop unkillable",
		fmt.Sprintf("dies=%ds", 1+d.random.IntN(20)))
	if d.chance(0.2) {
		for _, n := range d.workers {
			d.add(d.at, "fail %s %s %s", n, key, how)
			d.add(end, "repair %s %s", n, key)
		}
		return
	}
	d.add(d.at, "fail %s %s %s", n, key, how)
	if d.chance(0.5) {
		for _, n := range d.workers {
			d.add(d.at+time.Millisecond, "die %s %s", n, key)
		}
	}
	d.add(end, "repair %s %s", n, key)
}

func (d *generator) request(at string) {
	g := pick(d, d.names...)
	n := pick(d, d.workers...)
	where := ""
	if d.chance(0.8) {
		where = " " + n
	}
	switch d.random.IntN(10) {
	case 0, 1:
		d.add(d.at, "order %s stop %s", at, g)
		if d.chance(0.8) {
			d.add(d.at+d.faultDuration(), "order %s start %s", pick(d, d.nodes...), g)
		}
	case 2:
		d.add(d.at, "order %s start %s", at, g)
	case 3:
		d.add(d.at, "order %s move %s%s", at, g, where)
	case 4:
		d.add(d.at, "order %s move %s%s for %v", at, g, where, time.Second+d.at%time.Minute)
	case 5:
		d.add(d.at, "order %s ban %s%s", at, g, where)
		d.add(d.at+d.faultDuration(), "order %s clear %s", pick(d, d.nodes...), g)
	case 6:
		d.add(d.at, "order %s clear %s", at, g)
	case 7:
		d.add(d.at, "order %s standby %s", at, n)
		if d.chance(0.8) {
			d.add(d.at+d.faultDuration(), "order %s online %s", pick(d, d.nodes...), n)
		}
	case 8:
		d.add(d.at, "order %s restart %s", at, g)
	default:
		d.add(d.at, "order %s cleanup %s", at, g)
	}
}

// reload changes a group, adds one or removes one, and reloads one node.
func (d *generator) reload(n string) {
	i := d.random.IntN(len(d.names))
	switch d.random.IntN(3) {
	case 0:
		name := fmt.Sprintf("new%d", d.set)
		d.add(d.at, "%s", d.group(name, 50+d.set))
		d.names = append(d.names, name)
		d.lines = append(d.lines, "")
	case 1:
		if strings.Contains(d.lines[i], "exim spamd") {
			d.add(d.at, "%s", strings.Replace(d.lines[i], "exim spamd", "exim clamd spamd", 1))
			break
		}
		fallthrough
	default:
		d.add(d.at, "ungroup %s", d.names[i])
	}
	d.add(d.at, "file")
	d.add(d.at+time.Millisecond, "reload %s", n)
}

// apply offers a changed configuration to the whole cluster.
func (d *generator) apply(n string) {
	i := d.random.IntN(len(d.names))
	switch d.random.IntN(4) {
	case 0:
		name := fmt.Sprintf("new%d", d.set)
		d.add(d.at, "%s", d.group(name, 50+d.set))
		d.names = append(d.names, name)
		d.lines = append(d.lines, "")
	case 1, 2:
		if g := d.dataGroupNamed(d.names[i]); g != nil {
			d.editData(*g, n)
			return
		}
		line := d.group(d.names[i], i)
		d.add(d.at, "%s", line)
		d.lines[i] = line
	default:
		d.add(d.at, "ungroup %s", d.names[i])
	}
	if d.chance(0.2) {
		d.add(d.at, "apply %s dry", n)
	}
	d.add(d.at+time.Millisecond, "apply %s", n)
}

// resize adds or removes a node, once a run.
func (d *generator) resize(n string) {
	if d.resized || d.voters < 3 {
		return
	}
	d.resized = true
	if d.chance(0.5) {
		name := "n9"
		d.add(d.at, "addnode %s%s", name, pick(d, "", "", " learner", " witness"))
		if d.fencing {
			d.add(d.at, "fence ipmi-%s targets=%s", name, name)
		}
		d.add(d.at+time.Millisecond, "apply %s", n)
		d.add(d.at+d.upTo(4*d.deadtime), "boot %s", name)
		return
	}
	gone := pick(d, d.nodes...)
	d.add(d.at, "removenode %s", gone)
	d.add(d.at+time.Millisecond, "apply %s", pick(d, d.nodes...))
}

// maintain puts something into maintenance and takes it out again.
func (d *generator) maintain(at string) {
	what := pick(d, "", pick(d, d.names...), pick(d, d.workers...))
	begin := "maintenance"
	end := "ready"
	if d.chance(0.2) {
		what = pick(d, d.names...)
		begin = "unmanage"
		end = "manage"
	}
	d.add(d.at, "order %s %s %s", at, begin, what)
	d.add(d.at+2*d.faultDuration()+10*time.Second, "order %s %s %s", pick(d, d.nodes...), end, what)
}

// deviceFault makes a fence device misbehave for a while, towards all or one.
func (d *generator) deviceFault(n string) {
	if len(d.devices) == 0 {
		return
	}
	name := pick(d, d.devices...)
	how := pick(d, "fails", "times-out", "times-out", "dead", fmt.Sprintf("late=%s",
		time.Duration(1+d.random.IntN(30))*time.Second))
	if d.chance(0.3) {
		how += " " + n
	}
	d.add(d.at, "device %s %s", name, how)
	d.add(d.at+2*d.faultDuration()+5*time.Second, "device %s ok", name)
}

func (d *generator) fenceRequest(at string) {
	if d.fencing {
		d.add(d.at, "order %s fence %s", at, pick(d, d.workers...))
	}
}

func (d *generator) ping(string) {
	if d.pings {
		n := pick(d, "all", pick(d, d.nodes...))
		d.add(d.at, "ping %s down", n)
		d.add(d.at+d.faultDuration()+pingDampening, "ping %s up", n)
	}
}

// replace gives a node an empty disk and boots it, at most once per run.
func (d *generator) replace(n string) {
	if d.replaced {
		return
	}
	d.replaced = true
	d.add(d.at, "crash %s", n)
	d.add(d.at+time.Millisecond, "replace %s", n)
	d.add(d.at+d.faultDuration(), "boot %s", n)
}
