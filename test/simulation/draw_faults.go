package simulation

import (
	"fmt"
	"strings"
	"time"
)

// lasts draws the duration of a fault. It favours durations close to the protocol's timeouts.
func (d *draw) lasts() time.Duration {
	g := d.dead + 3*d.k + 100*time.Millisecond
	base := pick(d, d.dead/3, d.dead-d.k, d.dead, d.dead+d.k, g, g+d.dead, 3*g, 10*d.dead)
	return time.Duration(float64(base) * (0.8 + 0.5*d.r.Float64()))
}

// faults draws the faults. Each seed uses only some kinds, so that they do not
// mask each other.
func (d *draw) faults() {
	kinds := []struct {
		weight int
		likely float64
		do     func(node string)
	}{
		{4, 0.5, d.power},
		{1, 0.3, d.blackout},
		{4, 0.5, d.daemon},
		{4, 0.4, func(n string) { d.do(d.at, "pause %s %s", n, d.lasts()) }},
		{1, 0.2, func(n string) { d.do(d.at, "%s %s %s", pick(d, "suspend", "halt"), n, d.lasts()) }},
		{5, 0.5, d.cut},
		{3, 0.3, d.oneway},
		{2, 0.3, d.partial},
		{2, 0.3, d.lossy},
		{1, 0.2, d.slow},
		{1, 0.2, func(n string) {
			d.do(d.at, "slowdisk %s %s", n, d.upTo(d.dead))
			d.do(d.at+d.lasts(), "slowdisk %s 0s", n)
		}},
		{4, 0.4, d.agent},
		{5, 0.5, d.order},
		{1, 0.3, func(n string) {
			d.do(d.at, "leave %s", n)
			d.do(d.at+20*time.Second+d.lasts(), "restart %s", n)
		}},
		{1, 0.2, d.reload},
		{1, 0.2, d.apply},
		{1, 0.1, d.resize},
		{2, 0.3, d.maintain},
		{2, 0.4, d.device},
		{1, 0.3, d.fenceOrder},
		{1, 0.5, d.ping},
		{1, 0.15, d.replace},
		{1, 0.2, func(n string) {
			d.do(d.at, "slew %s %d", n, d.r.IntN(160000)-80000)
			d.do(d.at+2*d.lasts(), "slew %s 0", n)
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
	d.at = 5*time.Second + 6*d.dead
	gap := pick(d, 2*d.dead, 8*d.dead, 40*d.dead)
	for range 2 + d.r.IntN(24) {
		if len(on) == 0 {
			break
		}
		d.set++
		kinds[pick(d, on...)].do(pick(d, d.nodes...))
		d.at += time.Duration(d.r.ExpFloat64() * float64(gap))
	}
	if d.fencing {
		// An operator switches nodes back on now and then.
		d.set++
		for at := d.at / 4; at < d.at; at += d.at/4 + time.Second {
			d.do(at, "operator poweron")
		}
	}
	d.s.Length = d.at + 2*d.dead
	away := pick(d, d.nodes...)
	if d.chance(0.25) && !d.grown && !strings.Contains(d.s.Setup[0], "two_node=stop") {
		d.set++
		d.do(d.s.Length, "settlewithout %s", away)
	}
}

func (d *draw) power(n string) {
	d.do(d.at, "crash %s", n)
	back := d.at + d.lasts() + 2*time.Second
	if d.chance(0.3) {
		confirmed := d.at + d.upTo(back-d.at)
		d.do(confirmed, "operator confirm %s %s", n, pick(d, d.nodes...))
		if d.chance(0.5) {
			back += 4 * d.dead
		}
	}
	d.do(back, "boot %s", n)
}

// blackout cuts the power of all nodes, and boots them one by one.
func (d *draw) blackout(string) {
	for _, n := range d.nodes {
		d.do(d.at+time.Duration(d.r.IntN(50))*time.Millisecond, "crash %s", n)
		d.do(d.at+3*time.Second+d.upTo(2*d.dead), "boot %s", n)
	}
}

func (d *draw) daemon(n string) {
	d.do(d.at, "kill %s", n)
	back := pick(d, 100*time.Millisecond, time.Second, d.lasts())
	d.do(d.at+back, "restart %s", n)
}

func (d *draw) link() string {
	if d.links > 1 && d.chance(0.5) {
		return fmt.Sprintf("link=%d ", 1+d.r.IntN(d.links))
	}
	return ""
}

// cut isolates one node, or splits the cluster in two.
func (d *draw) cut(n string) {
	link, end := d.link(), d.at+d.lasts()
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
				d.do(d.at, "cut %s%s %s", link, x, y)
				d.do(end, "heal %s%s %s", link, x, y)
			}
		}
		return
	}
	d.do(d.at, "cut %s%s", link, n)
	d.do(end, "heal %s%s", link, n)
}

func (d *draw) oneway(n string) {
	what := n + ">all"
	if d.chance(0.5) {
		what = ""
		for _, other := range d.nodes {
			if other != n {
				what += " " + other + ">" + n
			}
		}
	}
	link, end := d.link(), d.at+d.lasts()
	d.do(d.at, "cut %s%s", link, strings.TrimSpace(what))
	d.do(end, "heal %s%s", link, strings.TrimSpace(what))
}

// partial cuts one pair, which others may relay.
func (d *draw) partial(n string) {
	other := pick(d, d.nodes...)
	if other == n {
		return
	}
	if d.chance(0.5) {
		d.do(d.at, "norelay")
	}
	end := d.at + d.lasts()
	d.do(d.at, "cut %s %s", n, other)
	d.do(end, "heal %s %s", n, other)
	d.do(end, "relay")
}

func (d *draw) lossy(string) {
	d.do(d.at, "loss %.2f", d.r.Float64()*0.5)
	d.do(d.at, "duplicate %.2f", d.r.Float64()*0.3)
	end := d.at + d.lasts()
	d.do(end, "loss 0")
	d.do(end, "duplicate 0")
}

func (d *draw) slow(string) {
	d.do(d.at, "delay %s %s", d.upTo(d.dead), time.Duration(1+d.r.Int64N(int64(d.dead))))
	d.do(d.at+d.lasts(), "delay 0s")
}

func (d *draw) agent(n string) {
	key := pick(d, d.keys...)
	end := d.at + time.Duration(d.r.IntN(90))*time.Second
	if d.chance(0.3) {
		silent := pick(d, "", " silently")
		for _, n := range d.workers {
			d.do(d.at, "die %s %s%s", n, key, silent)
		}
		return
	}
	how := pick(d, "start", "start", "stop", "monitor", "hang-start", "hang-stop", "hang-monitor", "hang-start unkillable", "hang-stop unkillable",
		fmt.Sprintf("dies=%ds", 1+d.r.IntN(20)))
	if d.chance(0.2) {
		for _, n := range d.workers {
			d.do(d.at, "fail %s %s %s", n, key, how)
			d.do(end, "repair %s %s", n, key)
		}
		return
	}
	d.do(d.at, "fail %s %s %s", n, key, how)
	if d.chance(0.5) {
		for _, n := range d.workers {
			d.do(d.at+time.Millisecond, "die %s %s", n, key)
		}
	}
	d.do(end, "repair %s %s", n, key)
}

func (d *draw) order(at string) {
	g := pick(d, d.names...)
	n := pick(d, d.workers...)
	where := ""
	if d.chance(0.8) {
		where = " " + n
	}
	switch d.r.IntN(10) {
	case 0, 1:
		d.do(d.at, "order %s stop %s", at, g)
		if d.chance(0.8) {
			d.do(d.at+d.lasts(), "order %s start %s", pick(d, d.nodes...), g)
		}
	case 2:
		d.do(d.at, "order %s start %s", at, g)
	case 3:
		d.do(d.at, "order %s move %s%s", at, g, where)
	case 4:
		d.do(d.at, "order %s move %s%s for %v", at, g, where, time.Second+d.at%time.Minute)
	case 5:
		d.do(d.at, "order %s ban %s%s", at, g, where)
		d.do(d.at+d.lasts(), "order %s clear %s", pick(d, d.nodes...), g)
	case 6:
		d.do(d.at, "order %s clear %s", at, g)
	case 7:
		d.do(d.at, "order %s standby %s", at, n)
		if d.chance(0.8) {
			d.do(d.at+d.lasts(), "order %s online %s", pick(d, d.nodes...), n)
		}
	case 8:
		d.do(d.at, "order %s restart %s", at, g)
	default:
		d.do(d.at, "order %s cleanup %s", at, g)
	}
}

// reload changes a group, adds one or removes one, and reloads one node.
func (d *draw) reload(n string) {
	i := d.r.IntN(len(d.names))
	switch d.r.IntN(3) {
	case 0:
		name := fmt.Sprintf("new%d", d.set)
		d.do(d.at, "%s", d.group(name, 50+d.set))
		d.names = append(d.names, name)
		d.lines = append(d.lines, "")
	case 1:
		if strings.Contains(d.lines[i], "exim spamd") {
			d.do(d.at, "%s", strings.Replace(d.lines[i], "exim spamd", "exim clamd spamd", 1))
			break
		}
		fallthrough
	default:
		d.do(d.at, "ungroup %s", d.names[i])
	}
	d.do(d.at, "file")
	d.do(d.at+time.Millisecond, "reload %s", n)
}

// apply offers a changed configuration to the whole cluster.
func (d *draw) apply(n string) {
	i := d.r.IntN(len(d.names))
	switch d.r.IntN(4) {
	case 0:
		name := fmt.Sprintf("new%d", d.set)
		d.do(d.at, "%s", d.group(name, 50+d.set))
		d.names = append(d.names, name)
		d.lines = append(d.lines, "")
	case 1, 2:
		line := d.group(d.names[i], i)
		d.do(d.at, "%s", line)
		d.lines[i] = line
	default:
		d.do(d.at, "ungroup %s", d.names[i])
	}
	if d.chance(0.2) {
		d.do(d.at, "apply %s dry", n)
	}
	d.do(d.at+time.Millisecond, "apply %s", n)
}

// resize adds or removes a node, once a run.
func (d *draw) resize(n string) {
	if d.grown || d.voters < 3 {
		return
	}
	d.grown = true
	if d.chance(0.5) {
		name := "n9"
		d.do(d.at, "addnode %s%s", name, pick(d, "", "", " learner", " witness"))
		if d.fencing {
			d.do(d.at, "fence ipmi-%s targets=%s", name, name)
		}
		d.do(d.at+time.Millisecond, "apply %s", n)
		d.do(d.at+d.upTo(4*d.dead), "boot %s", name)
		return
	}
	gone := pick(d, d.nodes...)
	d.do(d.at, "removenode %s", gone)
	d.do(d.at+time.Millisecond, "apply %s", pick(d, d.nodes...))
}

// maintain puts something into maintenance and takes it out again.
func (d *draw) maintain(at string) {
	what := pick(d, "", pick(d, d.names...), pick(d, d.workers...))
	begin := "maintenance"
	end := "ready"
	if d.chance(0.2) {
		what = pick(d, d.names...)
		begin = "unmanage"
		end = "manage"
	}
	d.do(d.at, "order %s %s %s", at, begin, what)
	d.do(d.at+2*d.lasts()+10*time.Second, "order %s %s %s", pick(d, d.nodes...), end, what)
}

// device makes a fence device misbehave for a while, towards all or one.
func (d *draw) device(n string) {
	if len(d.devices) == 0 {
		return
	}
	name := pick(d, d.devices...)
	how := pick(d, "fails", "times-out", "times-out", "dead", fmt.Sprintf("late=%s", time.Duration(1+d.r.IntN(30))*time.Second))
	if d.chance(0.3) {
		how += " " + n
	}
	d.do(d.at, "device %s %s", name, how)
	d.do(d.at+2*d.lasts()+5*time.Second, "device %s ok", name)
}

func (d *draw) fenceOrder(at string) {
	if d.fencing {
		d.do(d.at, "order %s fence %s", at, pick(d, d.workers...))
	}
}

func (d *draw) ping(string) {
	if d.pings {
		n := pick(d, "all", pick(d, d.nodes...))
		d.do(d.at, "ping %s down", n)
		d.do(d.at+d.lasts()+dampening, "ping %s up", n)
	}
}

// replace gives a node an empty disk and boots it, at most once per run.
func (d *draw) replace(n string) {
	if d.replaced {
		return
	}
	d.replaced = true
	d.do(d.at, "crash %s", n)
	d.do(d.at+time.Millisecond, "replace %s", n)
	d.do(d.at+d.lasts(), "boot %s", n)
}
