package simulation

import (
	"slices"
	"strings"
	"time"
)

// losses removes voters one by one, slowly enough for the rest to drop their
// votes. It brings them back in another order, on both sides of a partition.
func (d *draw) losses(seed uint64) {
	d.r = newRandom(seed, 17)
	if d.voters < 3 || d.chance(0.5) || d.ended() {
		return
	}
	// One of the last two may continue without its peer only with settings that are
	// valid for two nodes.
	if two := d.fencing && !d.selfFencing; two || d.chance(0.7) {
		for i, line := range d.s.Setup {
			if two {
				line = strings.Replace(line, "two_node=takeover", "two_node=fence", 1)
			} else {
				line = strings.Replace(line, "requires=quorum", "requires=nothing", 1)
			}
			d.s.Setup[i] = line
		}
	}
	nodes := slices.Clone(d.nodes)
	shuffle := func() { d.r.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] }) }
	shuffle()
	at := d.s.Length
	gap := func() time.Duration {
		return pick(d, d.lasts(), lossLasts, lossLasts, lossLasts) + d.upTo(4*d.dead)
	}
	d.set++
	for _, n := range nodes[:len(nodes)-d.r.IntN(2)] {
		d.do(at, "%s %s", pick(d, "crash", "crash", "cut", "leave"), n)
		at += gap()
	}
	shuffle()
	for i, n := range nodes {
		if other := nodes[d.r.IntN(len(nodes))]; other != n && d.chance(0.5) {
			d.do(at, "cut %s %s", n, other)
		}
		d.do(at, "heal %s %s", n, nodes[(i+1)%len(nodes)])
		d.do(at, "boot %s", n)
		d.do(at, "restart %s", n)
		at += pick(d, time.Second, d.lasts(), gap())
	}
	d.s.Length = at
}

// lossLasts is a little longer than an absent node keeps its vote.
const lossLasts = 65 * time.Second
