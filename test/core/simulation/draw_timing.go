package simulation

import (
	"time"

	"haven/config"
)

// timings changes keepalive and deadtime, with a fault at some point of the change, and often a
// second change before the first has ended.
func (d *generator) timings(seed uint64) {
	d.random = newRandom(seed, 41)
	if d.chance(0.6) {
		return
	}
	first := config.Timing{Keepalive: d.keepalive, Deadtime: d.deadtime}
	for range 1 + d.random.IntN(2) {
		d.set++
		at := 5*time.Second + d.upTo(d.script.Length-5*time.Second)
		next := d.retime(at, d.timing())
		grace := max(leaseGrace(first), leaseGrace(next))
		for range d.random.IntN(3) {
			d.duringChange(at, grace)
		}
		if d.chance(0.3) {
			next = d.retime(at+d.pointOfChange(grace), d.timing())
		}
		// Frequent heartbeats cost too much CPU in a long run.
		if next.Keepalive < first.Keepalive/2 || d.chance(0.3) {
			back := at + grace + d.upTo(3*grace)
			d.retime(back, first)
			d.duringChange(back, grace)
		}
	}
}

func (d *generator) timing() config.Timing {
	k := time.Duration(100+d.random.IntN(1400)) * time.Millisecond
	p := pick(d, profiles["fast"], profiles["normal"], profiles["classic"],
		[2]time.Duration{k, k * time.Duration(3+d.random.IntN(12))})
	return config.Timing{Keepalive: p[0], Deadtime: p[1]}
}

func (d *generator) retime(at time.Duration, t config.Timing) config.Timing {
	d.add(at, "timing keepalive=%s deadtime=%s", t.Keepalive, t.Deadtime)
	d.add(at+time.Millisecond, "apply %s", pick(d, d.nodes...))
	return t
}

// pointOfChange draws a time since a change began: between its entries, which take milliseconds, or
// while it waits for leases to run out.
func (d *generator) pointOfChange(grace time.Duration) time.Duration {
	return 2*time.Millisecond + d.upTo(pick(d, 30*time.Millisecond, 100*time.Millisecond, 300*time.Millisecond, grace))
}

// duringChange draws a fault that begins just before a change, or at some point of it.
func (d *generator) duringChange(change, grace time.Duration) {
	d.at = change + d.pointOfChange(grace)
	if d.chance(0.2) {
		d.at = max(change-d.pointOfChange(grace), 5*time.Second)
	}
	n := pick(d, d.nodes...)
	isolate := func(n string) {
		d.add(d.at, "cut %s", n)
		d.add(d.at+2*grace+d.faultDuration(), "heal %s", n)
	}
	leave := func(n string) {
		d.add(d.at, "leave %s", n)
		d.add(d.at+d.upTo(2*grace), "restart %s", n)
	}
	fault := pick(d, d.powerCut, d.daemonCrash, d.oneWayCut, d.packetLoss, d.cut, isolate, leave)
	fault(n)
}
