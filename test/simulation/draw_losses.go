package simulation

import (
	"slices"
	"strings"
	"time"
)

// voterLosses removes voters one by one, slowly enough for the rest to drop their
// votes. It brings them back in another order, on both sides of a partition.
func (d *generator) voterLosses(seed uint64) {
	d.random = newRandom(seed, 17)
	if d.voters < 3 || d.chance(0.5) || d.ended() {
		return
	}
	// One of the last two may continue without its peer only with settings that are
	// valid for two nodes.
	if two := d.fencing && !d.selfFencing; two || d.chance(0.7) {
		for i, line := range d.script.Setup {
			if two {
				line = strings.Replace(line, "two_node=takeover", "two_node=fence", 1)
			} else {
				line = strings.Replace(line, "requires=quorum", "requires=nothing", 1)
			}
			d.script.Setup[i] = line
		}
	}
	nodes := slices.Clone(d.nodes)
	shuffle := func() { d.random.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] }) }
	shuffle()
	at := d.script.Length
	gap := func() time.Duration {
		return pick(d, d.faultDuration(), voteLossDelay, voteLossDelay, voteLossDelay) + d.upTo(4*d.deadtime)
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

// voteLossDelay is a little longer than an absent node keeps its vote.
const voteLossDelay = 65 * time.Second
