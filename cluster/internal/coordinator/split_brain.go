package coordinator

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/consensus"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
)

// compareServingTimes returns how many milliseconds a group has served on a joining node and on its
// owner since they were split. For a group without an owner, this node takes the owner's place.
func (c *Coordinator) compareServingTimes(g *state.Group, node string, p *peer) (joinerTime, ownerTime int64) {
	r := p.report[g.Spec.Name]
	joiner := consensus.ServingTime{Total: r.Served, Unpinged: r.Unpinged}
	var owner consensus.ServingTime
	if ours := cmp.Or(g.Owner, c.Self); c.peers[ours] != nil && ours != node {
		owner = c.consensus.ServedSinceSplit(ours, node, c.peers[ours].report[g.Spec.Name])
	}
	return joiner.Against(owner), owner.Against(joiner)
}

func isKept(kept []state.KeptGroup, group string) bool {
	return slices.ContainsFunc(kept, func(a state.KeptGroup) bool { return a.Group == group })
}

// keptCopy returns whose copy is kept if both the owner and a joining node have written a group's data, and
// otherwise "". That is the node that keeps the group, or else the one that has served longer.
func (c *Coordinator) keptCopy(g *state.Group, node string, p *peer, kept []state.KeptGroup) (winner string, diverged api.DivergedCopy) {
	joinerTime, ownerTime := c.compareServingTimes(g, node, p)
	ours := cmp.Or(g.Owner, c.Self)
	idle := g.Owner == "" || !g.Wanted
	switch {
	case joinerTime == 0 || ownerTime == 0:
		return "", diverged
	case isKept(kept, g.Spec.Name), idle && joinerTime > ownerTime && !p.Overruled:
		return node, api.DivergedCopy{Node: ours, Served: ownerTime, Kept: joinerTime}
	}
	return ours, api.DivergedCopy{Node: node, Served: joinerTime, Kept: ownerTime}
}

// proposeDiverged records which copy of replicated storage is kept. No other node gets the group until the
// copies are in sync.
func (c *Coordinator) proposeDiverged(node string, p *peer, kept []state.KeptGroup) {
	for _, g := range c.log.State.OrderedGroups() {
		name := g.Spec.Name
		joinerTime, ownerTime := c.compareServingTimes(g, node, p)
		moves := isKept(kept, name)
		idle := !moves && (g.Owner == "" || !g.Wanted)
		if idle && joinerTime > 0 && ownerTime == 0 {
			c.proposeSoleWriter(g, node)
		}
		winner, diverged := c.keptCopy(g, node, p, kept)
		if winner == "" {
			continue
		}
		for _, r := range g.Spec.Resources {
			if !state.ReportsCopies(r) {
				continue
			}
			known := uint64(0)
			if n := g.NewestOf(r.Name); n != nil && !moves { // the change of owner clears the record
				known = n.Index
			}
			c.proposeOnce(&state.NewestCopyRecord{
				Group: name, Resource: r.Name, Node: winner, Prev: known, Diverged: &diverged,
				Reason: fmt.Sprintf("%s and %s have both written %s/%s: the copy of %s is kept, which has served for %s since they parted; "+
					"%s has served for %s, and all its writes since then are only in its own copy",
					node, cmp.Or(g.Owner, c.Self), name, r.Name, winner, state.FormatMillis(diverged.Kept),
					diverged.Node, state.FormatMillis(diverged.Served)),
			})
		}
	}
}

// proposeSoleWriter records that only a joining node has written the data of a group. The log
// that said so was given up. An existing record stays: this side may have written before a reboot.
func (c *Coordinator) proposeSoleWriter(g *state.Group, node string) {
	for _, r := range g.Spec.Resources {
		if name := g.Spec.Name; state.ReportsCopies(r) && g.NewestOf(r.Name) == nil {
			c.proposeOnce(&state.NewestCopyRecord{
				Group: name, Resource: r.Name, Node: node,
				Reason: fmt.Sprintf("%s has written %s/%s while the nodes were apart, and alone has its newest data",
					node, name, r.Name),
			})
		}
	}
}

// keptGroups returns the groups that a node keeps when it joins after a partition in which
// both sides continued. Neither side stops anything before this record. If both run a group,
// prefers chooses.
func (c *Coordinator) keptGroups(node string, p *peer) []state.KeptGroup {
	if p.Overruled {
		return nil
	}
	var out []state.KeptGroup
	s := c.log.State
	for _, g := range s.OrderedGroups() {
		name := g.Spec.Name
		r, reported := p.report[name]
		active := reported && r.State != api.GroupStopped && !r.Foreign
		if !active || !c.mayKeep(g, node) || !mayKeepDatabase(g, node, &r) {
			continue
		}
		if other := c.peers[g.Owner]; g.Owner != "" && other != nil {
			o, ok := other.report[name]
			r.Served, o.Served = c.compareServingTimes(g, node, p)
			if ok && o.State != api.GroupStopped && !prefers(g, node, r, g.Owner, o) {
				continue
			}
		}
		out = append(out, state.KeptGroup{Group: name, Node: node, Prev: g.Index})
	}
	return out
}

// mayKeep reports whether the log allows a group to pass to a joining node.
func (c *Coordinator) mayKeep(g *state.Group, node string) bool {
	if g.Owner == node || !g.Wanted || g.Removed {
		return false
	}
	return !c.pending(aboutGroup(g.Spec.Name)) && !c.log.State.Node(node).Standby && !g.Banned(node)
}

// blocksOf returns the resources that a joining node cannot stop. They were recorded only in
// the log it gave up.
func blocksOf(node string, p *peer) []state.GroupBlock {
	var out []state.GroupBlock
	for _, name := range slices.Sorted(maps.Keys(p.report)) {
		for _, res := range p.report[name].Resources {
			if res.State == api.ResourceStopFailed || res.State == api.ResourceBlocked {
				block := api.BlockingFailure{Node: node, Resource: res.Name, Reason: res.Reason}
				out = append(out, state.GroupBlock{Group: name, Block: block})
			}
		}
	}
	return out
}

// prefers reports whether a group that runs on both a and b stays on a. A group without data
// stays on b if it was moved there. Otherwise the first difference decides: cannot be
// stopped, has served its data longer, runs completely, is not stopping, is the preferred
// node, has run longer.
func prefers(g *state.Group, a string, ra protocol.GroupReport, b string, rb protocol.GroupReport) bool {
	if b == g.Moved && !g.HasData() {
		return false // an operator has put it there
	}
	if x, y := ra.Unstoppable(), rb.Unstoppable(); x != y {
		return x
	}
	neitherFailed := ra.State != api.GroupFailed && rb.State != api.GroupFailed
	if g.HasData() && ra.Served != rb.Served && neitherFailed {
		return ra.Served > rb.Served
	}
	if (ra.State == api.GroupRunning) != (rb.State == api.GroupRunning) {
		return ra.State == api.GroupRunning
	}
	if (ra.State == api.GroupStopping) != (rb.State == api.GroupStopping) {
		return rb.State == api.GroupStopping // that node would have to restart it
	}
	rank := func(n string) int {
		if i := slices.Index(g.Preferred(), n); i >= 0 {
			return i
		}
		return len(g.Preferred())
	}
	if x, y := rank(a), rank(b); x != y {
		return x < y
	}
	return ra.Since < rb.Since
}
