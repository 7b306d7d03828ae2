package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"haven/config"
)

// In a partition, two nodes may both go on and write to their own copies of a group's data.
// When they meet, the copy that has served longer during the partition is kept, because it
// has more to lose. The preferred node and the previous owner have no priority.

// DivergedCopy is a copy that was written during a partition and was not kept.
type DivergedCopy struct {
	Node   string `json:"node"`
	Served int64  `json:"served_ms"` // how long it served during the partition, in milliseconds
	Kept   int64  `json:"kept_ms"`   // the same for the copy that was kept
}

// compareServingTimes returns how many milliseconds a group has served on a joining node and on its
// owner since they were split. For a group without an owner, this node takes the owner's place.
func (c *coordinator) compareServingTimes(g *groupState, node string, p *peer) (there, here int64) {
	r := p.report[g.Group.Name]
	joiner, owner := servingTime{r.Served, r.Unpinged}, servingTime{}
	if ours := cmp.Or(g.Owner, c.node); c.peers[ours] != nil && ours != node {
		owner = c.replica.servingTimes.sinceSplit(ours, node, c.peers[ours].report[g.Group.Name])
	}
	return joiner.against(owner), owner.against(joiner)
}

// hasData reports whether a group holds storage.
func (g *groupState) hasData() bool {
	return slices.ContainsFunc(g.Group.Resources, func(r config.Resource) bool { return r.Exclusive || r.Replicated })
}

func keeps(kept []keptGroup, group string) bool {
	return slices.ContainsFunc(kept, func(a keptGroup) bool { return a.Group == group })
}

// keptCopy returns whose copy is kept if both the owner and a joining node have written a group's data, and
// otherwise "". That is the node that keeps the group, or else the one that has served longer.
func (c *coordinator) keptCopy(g *groupState, node string, p *peer, kept []keptGroup) (winner string, diverged DivergedCopy) {
	there, here := c.compareServingTimes(g, node, p)
	ours, idle := cmp.Or(g.Owner, c.node), g.Owner == "" || !g.Wanted
	switch {
	case there == 0 || here == 0:
		return "", diverged
	case keeps(kept, g.Group.Name) || idle && there > here && !p.Overruled:
		return node, DivergedCopy{Node: ours, Served: here, Kept: there}
	}
	return ours, DivergedCopy{Node: node, Served: there, Kept: here}
}

// proposeDiverged records which copy of replicated storage is kept. No other node gets the group until the copies are in sync.
func (c *coordinator) proposeDiverged(node string, p *peer, kept []keptGroup) {
	for _, g := range c.log.state.groups() {
		name := g.Group.Name
		there, here := c.compareServingTimes(g, node, p)
		moves := keeps(kept, name)
		idle := !moves && (g.Owner == "" || !g.Wanted)
		if idle && there > 0 && here == 0 {
			c.proposeSoleWriter(g, node)
		}
		winner, diverged := c.keptCopy(g, node, p, kept)
		if winner == "" {
			continue
		}
		for _, r := range g.Group.Resources {
			if !reportsCopies(r) {
				continue
			}
			known := uint64(0)
			if n := g.newestOf(r.Name); n != nil && !moves { // groupState.keepOn clears the record
				known = n.Index
			}
			c.proposeOnce(aboutNewest(name, r.Name), record{Kind: recordNewest, Group: name, Resource: r.Name, Node: winner, Prev: known, Diverged: &diverged,
				Why: fmt.Sprintf("%s and %s have both written %s/%s: the copy of %s is kept, which has served for %s since they parted; "+
					"%s has served for %s, and all its writes since then are only in its own copy",
					node, cmp.Or(g.Owner, c.node), name, r.Name, winner, formatMillis(diverged.Kept), diverged.Node, formatMillis(diverged.Served))})
		}
	}
}

// proposeSoleWriter records that only a joining node has written the data of a group. The log
// that said so was given up. An existing record stays: this side may have written before a reboot.
func (c *coordinator) proposeSoleWriter(g *groupState, node string) {
	for _, r := range g.Group.Resources {
		if name := g.Group.Name; reportsCopies(r) && g.newestOf(r.Name) == nil {
			c.proposeOnce(aboutNewest(name, r.Name), record{Kind: recordNewest, Group: name, Resource: r.Name, Node: node,
				Why: fmt.Sprintf("%s has written %s/%s while the nodes were apart, and alone has its newest data", node, name, r.Name)})
		}
	}
}

func formatMillis(ms int64) string {
	return (time.Duration(ms) * time.Millisecond).Round(100 * time.Millisecond).String()
}

// keptGroups returns the groups that a node keeps when it joins after a partition in which
// both sides went on. Neither side stops anything before this record. If both run a group,
// prefers chooses.
func (c *coordinator) keptGroups(node string, p *peer) []keptGroup {
	if p.Overruled {
		return nil
	}
	var out []keptGroup
	s := c.log.state
	for _, g := range s.groups() {
		name := g.Group.Name
		r, here := p.report[name]
		if !here || r.State == GroupStopped || r.Foreign || g.Owner == node || !g.Wanted || g.Removed || c.pending(aboutGroup(name)) ||
			s.node(node).Standby || g.banned(node) || !mayKeepDatabase(g, node, &r) {
			continue
		}
		if g.Owner != "" {
			if other := c.peers[g.Owner]; other != nil {
				o, ok := other.report[name]
				if r.Served, o.Served = c.compareServingTimes(g, node, p); ok && o.State != GroupStopped && !prefers(g, node, r, g.Owner, o) {
					continue
				}
			}
		}
		out = append(out, keptGroup{Group: name, Node: node, Prev: g.Index})
	}
	return out
}

// blocksOf returns the resources that a joining node cannot stop. They were recorded only in
// the log it gave up.
func blocksOf(node string, p *peer) []blockOf {
	var out []blockOf
	for _, name := range sortedKeys(p.report) {
		for _, res := range p.report[name].Resources {
			if res.State == ResourceStopFailed || res.State == ResourceBlocked {
				out = append(out, blockOf{Group: name, Block: BlockingFailure{Node: node, Resource: res.Name, Reason: res.Reason}})
			}
		}
	}
	return out
}

// unstoppable reports whether a stop of the group has failed on the node, or the program for
// it is missing.
func (r *GroupReport) unstoppable() bool {
	return r.State == GroupBlocked || slices.ContainsFunc(r.Resources, func(res ResourceStatus) bool { return res.Unchecked })
}

// prefers reports whether a group that runs on both a and b stays on a. A group without data
// stays on b if it was moved there. Otherwise the first difference decides: cannot be
// stopped, has served its data longer, runs completely, is not stopping, is the preferred
// node, has run longer.
func prefers(g *groupState, a string, ra GroupReport, b string, rb GroupReport) bool {
	if b == g.Moved && !g.hasData() {
		return false // an operator has put it there
	}
	if x, y := ra.unstoppable(), rb.unstoppable(); x != y {
		return x
	}
	if g.hasData() && ra.Served != rb.Served && ra.State != GroupFailed && rb.State != GroupFailed {
		return ra.Served > rb.Served
	}
	if (ra.State == GroupRunning) != (rb.State == GroupRunning) {
		return ra.State == GroupRunning
	}
	if (ra.State == GroupStopping) != (rb.State == GroupStopping) {
		return rb.State == GroupStopping // that node would have to restart it
	}
	rank := func(n string) int {
		if i := slices.Index(g.preferred(), n); i >= 0 {
			return i
		}
		return len(g.preferred())
	}
	if x, y := rank(a), rank(b); x != y {
		return x < y
	}
	return ra.Since < rb.Since
}
