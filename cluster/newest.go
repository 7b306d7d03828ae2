package cluster

import (
	"cmp"
	"fmt"
	"slices"

	"haven/config"
)

// Two nodes with a copy each of a group's data (DRBD) write both, until one is lost
// and the other goes on alone. The lost one does not know how old its copy gets. If
// it came back while the other is off, and were started, everything written since
// would be undone without a word. So the log remembers who alone has the newest data,
// and nobody else is granted the group until that node has said that another copy is
// whole again, or an operator insists.
//
// The storage says so itself: its owner reports it when it sees it (CopyReport), and
// DRBD asks before it lets anybody write without the other copy (OrderNewest).

// newestCopy says which node alone has the newest data of a resource.
type newestCopy struct {
	Resource string `json:"resource"`
	Node     string `json:"node"`
	Index    uint64 `json:"index"` // the entry that says so
	// Presumed: it may have; nobody has said so (presumeNewest).
	Presumed bool `json:"presumed,omitempty"`
	// Parted is another copy that has been written as well, since the two nodes had parted.
	Parted *PartedCopy `json:"parted,omitempty"`
}

// CopyReport is what a node says of its copy of a resource's data.
type CopyReport struct {
	Resource string `json:"r"`
	// Sole: it runs here, and no other copy has all that this one has.
	Sole bool `json:"s,omitempty"`
	// Whole: another node's copy has been seen to have all of it; the newest entry
	// this node had applied by then. 0: it has not.
	Whole uint64 `json:"w,omitempty"`
}

func (g *groupState) newestOf(resource string) *newestCopy {
	i := slices.IndexFunc(g.Newest, func(n newestCopy) bool { return n.Resource == resource })
	if i < 0 {
		return nil
	}
	return &g.Newest[i]
}

// older is why a node's copy must be taken for an old one; nil: it need not be.
func (g *groupState) older(node string) *newestCopy {
	i := slices.IndexFunc(g.Newest, func(n newestCopy) bool { return n.Node != node })
	if i < 0 || g.Insisted && g.Moved == node {
		return nil
	}
	return &g.Newest[i]
}

// setNewest remembers who alone has the newest data; without a node that several have it.
func (g *groupState) setNewest(index uint64, resource, node string) {
	g.Newest = slices.DeleteFunc(slices.Clone(g.Newest), func(n newestCopy) bool { return n.Resource == resource })
	if node != "" {
		g.Newest = append(g.Newest, newestCopy{Resource: resource, Node: node, Index: index})
	}
}

// keepNewest takes over what is known into a new definition of the group: who changes
// how the storage is written down has not made an old copy a new one.
func (g *groupState) keepNewest(next []config.Resource) {
	known := g.Newest
	g.Newest = nil
	for _, n := range known {
		old, _ := g.resource(n.Resource)
		i := slices.IndexFunc(next, func(r config.Resource) bool { return r.Name == n.Resource && r.Agent == old.Agent })
		if i < 0 {
			i = slices.IndexFunc(next, func(r config.Resource) bool { return r.Agent == old.Agent })
		}
		if i >= 0 {
			n.Resource = next[i].Name
			g.Newest = append(g.Newest, n)
		}
	}
}

// storedCopy is what is known of the newest copy of some storage.
type storedCopy struct {
	of config.Resource
	newestCopy
}

// copies are those of all groups, on every node in the same order.
func (s *state) copies() []storedCopy {
	var all []storedCopy
	for _, g := range s.groups() {
		for _, n := range g.Newest {
			if r, ok := g.resource(n.Resource); ok {
				all = append(all, storedCopy{r, n})
			}
		}
	}
	return all
}

// inherit takes over what was known of storage that was in another group, or in this one
// under another name.
func (g *groupState) inherit(known []storedCopy) {
	for _, r := range g.Group.Resources {
		for _, k := range known {
			if g.newestOf(r.Name) == nil && among(r, []config.Resource{k.of}) {
				k.Resource = r.Name
				g.Newest = append(g.Newest, k.newestCopy)
			}
		}
	}
}

// presumeNewest is for a node that goes on alone after it was off, without having met
// its peer: that may have written on without it, and have had nobody to tell; even where
// this node had the newest, for an operator may have insisted. Which copy is the newer one
// only the two copies know, once they are connected.
func (s *state) presumeNewest(index uint64, peer string) {
	for _, g := range s.Groups {
		for _, r := range g.Group.Resources {
			if r.Replicated && slices.Contains(g.Group.Nodes, peer) {
				g.setNewest(index, r.Name, peer)
				g.newestOf(r.Name).Presumed = true
			}
		}
	}
}

// applyNewest carries out a decision about what a node has reported. It is void when
// another entry has come between: the report was of before.
func (g *groupState) applyNewest(index uint64, r *record) bool {
	var known uint64
	if n := g.newestOf(r.Resource); n != nil {
		known = n.Index
	}
	if known != r.Prev {
		return false
	}
	g.setNewest(index, r.Resource, r.Node)
	if n := g.newestOf(r.Resource); n != nil {
		n.Parted = r.Parted
	}
	return true
}

// checkNewest checks the order of a node that is about to go on with its copy alone.
func (c *coordinator) checkNewest(o *Order) *OrderResult {
	g := c.log.state.Groups[o.Group]
	if _, ok := g.resource(o.Resource); !ok {
		return refuse(CodeNoSuch, "%s has no resource %q", o.Group, o.Resource)
	}
	if cmp.Or(g.Owner, g.Last) != o.Node { // the last one may still be writing while it stops
		return refuse(CodeNowhere, "%s does not have %s", o.Node, o.Group)
	}
	if n := g.newestOf(o.Resource); n != nil && n.Node != o.Node {
		return refuse(CodeNowhere, "%s alone has the newest data of %s/%s", n.Node, o.Group, o.Resource)
	}
	return nil
}

func aboutNewest(group, resource string) string { return "newest " + group + "/" + resource }

// decideNewest puts into the log what the nodes have seen of their copies.
func (c *coordinator) decideNewest(name string, g *groupState) {
	for _, n := range c.replica.members() {
		p := c.peers[n]
		if p == nil || n != c.node && c.isSilent(n) {
			continue
		}
		for _, r := range p.report[name].Copies {
			at := record{Kind: recordNewest, Group: name, Resource: r.Resource}
			switch known := g.newestOf(r.Resource); {
			case known == nil && r.Sole && g.Owner == n:
				at.Node = n
				at.Why = fmt.Sprintf("%s alone has the newest data of %s/%s from now on", n, name, r.Resource)
			case known != nil && known.Node == n && r.Whole >= known.Index:
				at.Prev = known.Index
				at.Why = fmt.Sprintf("%s/%s has a second whole copy again", name, r.Resource)
			default:
				continue
			}
			c.proposeOnce(aboutNewest(name, r.Resource), at)
		}
	}
}

// newestApplied is told of an entry that names who alone has the newest data. What
// that node has seen before says nothing any more, and a question may be under way
// that was asked before.
func (h *host) newestApplied(group, resource, node string) {
	lg := h.groups[group]
	if node != h.node || lg == nil {
		return
	}
	for _, lr := range lg.resources {
		if lr.def.Name == resource {
			lr.whole, lr.unsure = 0, true
		}
	}
}

// sawCopy takes whether another copy has all that the member's has.
func (h *host) sawCopy(lr *localResource, whole bool) {
	switch {
	case lr.whole == 0 && !lr.unsure && !whole:
		return
	case lr.unsure || !whole:
		lr.whole, lr.unsure = 0, false
	case lr.whole == 0 && h.replica.log != nil:
		lr.whole = h.replica.log.applied
	default:
		return
	}
	h.touch()
}

// copyOf is the report about the member's copy; ok is false when there is nothing to say.
func (lr *localResource) copyOf() (r CopyReport, ok bool) {
	r = CopyReport{Resource: lr.def.Name, Sole: lr.standing.Sole != "" && lr.state == ResourceRunning, Whole: lr.whole}
	return r, r.Sole || r.Whole > 0
}
