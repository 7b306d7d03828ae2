package cluster

import (
	"fmt"
	"slices"
	"time"

	"haven/config"
)

// Two nodes that have lost each other both go on, and both write, each into its own copy
// of a group's data. When they meet again, one copy is kept: the one that has served
// longer since they parted, for that is where more would be lost. Neither the preferred
// node nor the one that ran the group before has a better claim.

// PartedCopy is what a node has written on its own and is not in the copy that is kept.
type PartedCopy struct {
	Node   string `json:"node"`
	Served int64  `json:"served_ms"` // for how long it had served since the two nodes parted
	Kept   int64  `json:"kept_ms"`   // the same of the copy that is kept
}

// together notes until when this node and another one were in the same history.
func (r *replica) together(m *Message) {
	nodes := r.log.state.Nodes
	if !r.heal.pending && nodes[r.node].here(r.opts.Boot, r.opts.Start) && nodes[m.From].here(m.Boot, m.Start) {
		r.met[m.From] = r.awake
	}
}

// apart is for how many milliseconds a group that runs since then has served without
// another node, until now, or until this node gave its history up. What it was not
// scheduled does not count.
func (r *replica) apart(other string, since int64) int64 {
	if since == 0 {
		return 0
	}
	met, known := r.met[other]
	if !known { // this daemon has begun since
		met = r.parted
	}
	until, wall := r.awake, r.now.Wall
	if r.heal.pending {
		until, wall = r.heal.gaveUp, r.heal.gaveUpWall
	}
	return max(min((until-met).Milliseconds(), wall-since), 0)
}

// hasData reports whether a group holds storage.
func (g *groupState) hasData() bool {
	return slices.ContainsFunc(g.Group.Resources, func(r config.Resource) bool { return r.Exclusive || r.Replicated })
}

// tellParted puts into the log which copy is kept of what a joining node and its owner have
// both written, and what is only in the other one. Nobody else gets the group until the two
// copies are one again.
func (c *coordinator) tellParted(node string, p *peer, adopted []adoption) {
	for _, g := range c.log.state.groups() {
		name := g.Group.Name
		there, here := p.report[name].Served, int64(0)
		if g.Owner != "" && g.Owner != node && c.peers[g.Owner] != nil {
			here = c.replica.apart(node, c.peers[g.Owner].report[name].Since)
		}
		if there == 0 || here == 0 {
			continue
		}
		keeper, parted := g.Owner, PartedCopy{Node: node, Served: there, Kept: here}
		if slices.ContainsFunc(adopted, func(a adoption) bool { return a.Group == name }) {
			keeper, parted = node, PartedCopy{Node: g.Owner, Served: here, Kept: there}
		}
		for _, r := range g.Group.Resources {
			if !r.Replicated {
				continue
			}
			known := uint64(0)
			if n := g.newestOf(r.Name); n != nil && keeper == g.Owner {
				known = n.Index
			}
			c.decided(aboutNewest(name, r.Name), record{Kind: recordNewest, Group: name, Resource: r.Name, Node: keeper, Prev: known, Parted: &parted,
				Why: fmt.Sprintf("%s and %s have both written %s/%s: the copy of %s is kept, which has served for %s since they parted; what %s has written in %s is only in its own copy",
					node, g.Owner, name, r.Name, keeper, inWords(parted.Kept), parted.Node, inWords(parted.Served))})
		}
	}
}

func inWords(ms int64) string {
	return (time.Duration(ms) * time.Millisecond).Round(100 * time.Millisecond).String()
}
