package cluster

import (
	"slices"
	"strings"
)

// A new machine can take the name of a dead one (OrderReplace). It keeps what the configuration and
// the orders say about that name. It gets nothing that the old machine had: no vote, no grant, and
// no claim to the newest data.
//
// Raft ids are never given twice, so they tell the two machines apart: whoever has an id from before
// the order is the old one, whatever its boot, hardware and address. It is told that it was removed.

// predecessor describes the machines that had a node's name before.
type predecessor struct {
	Below     uint64   `json:"below"`     // their raft ids are less than this
	Addresses []string `json:"addresses"` // at which they may come back, oldest first
}

// formerAddressesKept is how many addresses of its predecessors a node remembers.
const formerAddressesKept = 12

// checkReplace refuses to replace a machine that is heard, or that may still run a group.
func (c *coordinator) checkReplace(o *Order) *OrderResult {
	if c.pending("order " + o.ID) {
		return nil
	}
	heard, ever := c.replica.heard[o.Node]
	lately := ever && !c.surelyElapsed(heard, c.replica.deadtime())
	if c.checkConfirm(o) != nil || lately && !c.isOut(o.Node) {
		return refuse(CodeUnsafe, "the cluster has a node %s, and still hears it: give this machine another name, or switch that one off and join again",
			o.Node)
	}
	if !c.isOut(o.Node) && !c.surelyElapsed(c.silentSince(o.Node), c.replica.deadtime()) {
		return notYet // this coordinator is new, and has not listened for long enough
	}
	var doubts []string
	for _, g := range c.log.state.groups() {
		if c.pending(aboutGroup(g.Group.Name)) {
			return notYet // it may be a grant to that node
		}
		if c.mayStillRun(o.Node, g) {
			doubts = append(doubts, g.Group.Name)
		}
	}
	if len(doubts) > 0 {
		return refuse(CodeUnsafe, "the old %s is not known to be off, and may still run %s: "+
			"switch it off, confirm that on a node (`haven node confirm-fenced %[1]s`), and join again", o.Node, strings.Join(doubts, ", "))
	}
	return nil
}

// mayStillRun reports whether a group must not count as stopped on a node that is not heard. A node
// cannot have started a group that it was never granted, except by hand in maintenance.
func (c *coordinator) mayStillRun(node string, g *groupState) bool {
	s, name := c.log.state, g.Group.Name
	if c.isOut(node) || !slices.Contains(c.mightRun(name, g), node) {
		return false
	}
	if slices.ContainsFunc(g.Blocks, func(b BlockingFailure) bool { return b.Node == node }) {
		return true
	}
	byHand := s.frozen(g) || g.Adoption.foundOn(node) || s.node(node).Maintenance || s.node(node).ThawIndex > 0
	had := g.Owner == node || g.Owner == "" && g.mayRunOn(node) || g.Unproven
	stopped, _ := c.notElsewhere(name, g, node, c.required(g))
	return (had || byHand) && !stopped
}

func (s *state) replaceNode(o *appliedOrder) {
	n, configured := s.Config.Node(o.Node)
	if o.void = !configured; o.void {
		return
	}
	for _, g := range s.Groups {
		g.startAfresh(o.index, o.Node)
	}
	for _, d := range s.databases() {
		d.lose(o.index, o.Node)
	}
	s.forgetNode(o)
	ns := s.node(o.Node)
	all := slices.Concat(slices.DeleteFunc(slices.Clone(ns.Predecessor.Addresses), func(a string) bool { return slices.Contains(n.Addresses, a) }), n.Addresses)
	ns.Predecessor = predecessor{Below: s.NextID, Addresses: all[max(0, len(all)-formerAddressesKept):]}
	o.notice.Text = o.Node + " is replaced by a new machine: the old one is no longer part of the cluster"
}

// startAfresh drops what a group knows of the machine that had a node's name.
func (g *groupState) startAfresh(index uint64, node string) {
	if g.Owner == node { // an owner is not asked how old its data is
		g.Owner, g.Index = "", index
	}
	if g.Last == node {
		g.Last = ""
	}
	if g.Moved == node {
		g.AcceptOldData = false // the operator has accepted another disk
	}
	g.clearFailures("", node)
	g.outdateCopiesOf(index, node)
}

// outdateCopiesOf records that a node has an empty disk. If the old one alone had the newest data, no
// node has it now. Otherwise another node has it, until that one reports a second complete copy.
func (g *groupState) outdateCopiesOf(index uint64, node string) {
	others := slices.DeleteFunc(append([]string{g.Owner, g.Last}, g.Group.Nodes...), func(n string) bool { return n == "" || n == node })
	for _, r := range g.Group.Resources {
		switch known := g.newestOf(r.Name); {
		case known != nil && known.Node == node:
			g.setNewest(index, r.Name, "the old "+node) // no node has such a name
		case known != nil:
			known.Index = index // the second copy that it has seen may be the one that is gone
		case reportsCopies(r) && slices.Contains(g.Group.Nodes, node) && len(others) > 0:
			g.setNewest(index, r.Name, others[0])
		}
	}
}

// ownID is this node's raft id or, between two logs, the one that it had last. It is 0 on a new machine.
func (r *replica) ownID() uint64 {
	if r.id.Lineage != "" {
		return r.id.RaftID
	}
	return r.formerID
}

// isRelated reports whether a message comes from this cluster. Another one gives the same raft ids.
func isRelated(s *state, m *Message) bool {
	known := func(lineage string) bool { return lineage == s.Lineage || slices.Contains(s.Ancestors, lineage) }
	return known(m.Lineage) || known(m.Parent) || m.Hello != nil && m.Hello.Origin == s.origin()
}

// answersPredecessor answers a message from a machine that has been replaced, and reports whether it is one.
func (rm *removal) answersPredecessor(m *Message) bool {
	r := rm.replica
	s := r.known()
	if s == nil || m.ID == 0 || s.Nodes[m.From] == nil {
		return false
	}
	below := s.Nodes[m.From].Predecessor.Below
	if m.ID >= below || !isRelated(s, m) {
		return false
	}
	if rm.returned != m.Boot {
		rm.returned = m.Boot
		r.notePeer(LevelWarn, NoticeConfiguration, m.From,
			"the machine that was %s before it was replaced is back: it is ignored, and told to end; switch it off", m.From)
	}
	if m.Removal == nil {
		r.send(m.From, Message{ToBoot: m.Boot, Removal: &Removal{Origin: s.origin(), Below: below, Recovered: s.Recovered}})
	}
	return true
}

// formerAddresses returns the addresses of the predecessors of each node that has any. s may be nil.
func (s *state) formerAddresses() (all map[string][]string) {
	if s == nil {
		return nil
	}
	for name, ns := range s.Nodes {
		if ns.Predecessor.Below == 0 {
			continue
		}
		if all == nil {
			all = map[string][]string{}
		}
		all[name] = ns.Predecessor.Addresses
	}
	return all
}
