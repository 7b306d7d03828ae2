package simulation

import (
	"slices"
	"strings"
	"time"
)

// voterLosses removes voters one by one, slowly enough for the rest to count them as
// absent. It brings them back in another order, on both sides of a partition.
func (d *generator) voterLosses(seed uint64) {
	d.random = newRandom(seed, 17)
	if d.voters < 3 || d.chance(0.5) || d.ended() {
		return
	}
	nodes := slices.Clone(d.nodes)
	shuffle := func() { d.random.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] }) }
	shuffle()
	at := d.script.Length
	gap := func() time.Duration {
		return pick(d, d.faultDuration(), offlineDelay, offlineDelay, offlineDelay) + d.upTo(4*d.deadtime)
	}
	d.set++
	for _, n := range nodes[:len(nodes)-d.random.IntN(2)] {
		d.add(at, "%s %s", pick(d, "crash", "crash", "cut", "leave"), n)
		at += gap()
	}
	shuffle()
	for i, n := range nodes {
		if other := nodes[d.random.IntN(len(nodes))]; other != n && d.chance(0.5) {
			d.add(at, "cut %s %s", n, other)
		}
		d.add(at, "heal %s %s", n, nodes[(i+1)%len(nodes)])
		d.add(at, "boot %s", n)
		d.add(at, "restart %s", n)
		at += pick(d, time.Second, d.faultDuration(), gap())
	}
	d.script.Length = at
}

// offlineDelay is a little longer than a silent voter takes to count as absent.
const offlineDelay = 65 * time.Second

// majorityLoss crashes a majority at once, and has an operator confirm that. The lost machines return later,
// in half of the cases partitioned from the survivors.
func (d *generator) majorityLoss(seed uint64) {
	d.random = newRandom(seed, 43)
	if d.voters < 3 || d.chance(0.6) || d.ended() {
		return
	}
	d.set++
	at := d.script.Length + time.Second
	d.add(at, "endfaults")
	at += 30*time.Second + 4*d.deadtime
	nodes := slices.Clone(d.nodes)
	d.random.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	left := 1 + d.random.IntN(d.voters/2)
	survivors := nodes[:left]
	lost := nodes[left:]
	if d.chance(0.4) { // the others decide without it
		d.add(at, "%s %s", pick(d, "cut", "crash"), survivors[0])
		at += d.faultDuration()
		d.add(at, "order %s %s %s", lost[0], pick(d, "stop", "restart", "move"), pick(d, d.names...))
		at += time.Second
	}
	d.add(at, "crash %s", strings.Join(lost, " "))
	d.add(at, "heal")
	d.add(at, "boot %s", survivors[0])
	at += 3*d.deadtime + d.faultDuration()
	for _, n := range lost {
		d.add(at, "operator confirm %s %s", n, pick(d, survivors...))
		at += pick(d, time.Millisecond, time.Second)
	}
	if n := pick(d, survivors...); d.chance(0.3) { // cut off half way
		d.add(at, "kill %s", n)
		d.add(at+d.keepalive, "restart %s", n)
	}
	at += 3*d.deadtime + d.faultDuration()
	if d.chance(0.5) {
		for _, n := range survivors {
			d.add(at, "cut %s %s", n, strings.Join(lost, " "))
		}
	}
	for _, n := range lost {
		d.add(at, "boot %s", n)
		at += pick(d, 0, time.Second, d.faultDuration())
	}
	d.script.Length = at + 3*d.deadtime + d.faultDuration()
}

// replacement has a new machine take the name of a dead one, with a fault at some point of that.
func (d *generator) replacement(seed uint64) {
	d.random = newRandom(seed, 44)
	if d.replaced || d.chance(0.8) || d.ended() {
		return
	}
	at := d.afterFaults()
	n := pick(d, d.nodes...)
	other := pick(d, slices.DeleteFunc(slices.Clone(d.workers), func(o string) bool { return o == n })...)
	d.add(at, "crash %s", n)
	at += 3*d.deadtime + d.faultDuration()
	d.add(at, "operator confirm %s %s", n, other)
	at += time.Second
	d.add(at, "order %s replace %s", other, n)
	soon := at + d.upTo(pick(d, 20*time.Millisecond, 3*d.keepalive))
	d.add(soon, "%s %s", pick(d, "crash", "kill", "cut", "pause"), pick(d, d.nodes...))
	at += pick(d, 10*time.Millisecond, time.Second, d.faultDuration())
	d.add(at, "replace %s", n)
	for _, volume := range d.volumes {
		d.add(at, "drbd %s %s new-disk", n, volume)
	}
	d.add(at, "boot %s", n)
	d.script.Length = max(at, soon) + d.faultDuration()
}
