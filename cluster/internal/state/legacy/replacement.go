package legacy

import (
	"slices"
)

// Predecessor describes the machines that had a node's name before.
type Predecessor struct {
	Below     uint64   `json:"below"`     // their raft ids are less than this
	Addresses []string `json:"addresses"` // at which they may come back, oldest first
}

// maxFormerAddresses is how many addresses of its predecessors a node remembers.
const maxFormerAddresses = 12

func (s *State) replaceNode(o *appliedOrder) {
	n, configured := s.Config.Node(o.Node)
	if !configured {
		o.noOp = true
		return
	}
	for _, g := range s.Groups {
		g.forgetMachine(o.index, o.Node)
	}
	for _, d := range s.Databases() {
		d.markLost(o.index, o.Node)
	}
	for i := range s.ShelvedCopies {
		if holder := &s.ShelvedCopies[i].Holder; holder.Is(o.Node) {
			holder.Lost = true
		}
	}
	s.forgetNode(o)

	ns := s.ensureNode(o.Node)
	isCurrent := func(a string) bool { return slices.Contains(n.Addresses, a) }
	older := slices.DeleteFunc(slices.Clone(ns.Predecessor.Addresses), isCurrent)
	all := slices.Concat(older, n.Addresses)
	ns.Predecessor = Predecessor{Below: s.NextID, Addresses: lastN(all, maxFormerAddresses)}
	o.notice.Text = o.Node + " was replaced by a new host: the old one is no longer part of the cluster"
}

// forgetMachine drops what a group knows of the machine that had a node's name.
func (g *Group) forgetMachine(index uint64, node string) {
	if g.Owner == node { // the new machine must count neither as the owner nor as the previous one
		g.Owner = ""
		g.Index = index
	}
	if g.Last == node {
		g.Last = ""
	}
	if g.Moved == node {
		g.AcceptOldData = false // the operator has accepted another disk
	}
	g.ClearFailures("", node)
	g.forgetFailedStarts("", node)
	g.outdateCopiesOf(index, node)
}

// outdateCopiesOf records that a node has an empty disk. If the old one alone had the newest data, no
// node has it now. Otherwise another node has it, until that one reports a second complete copy.
func (g *Group) outdateCopiesOf(index uint64, node string) {
	others := append([]string{g.Owner, g.Last}, g.Spec.Nodes...)
	others = slices.DeleteFunc(others, func(n string) bool { return n == "" || n == node })
	for _, r := range g.Spec.Resources {
		switch known := g.NewestOf(r.Name); {
		case known != nil && known.Holder.Is(node):
			g.setNewest(index, r.Name, node)
			g.NewestOf(r.Name).Holder.Lost = true
		case known != nil:
			known.Index = index // the second copy that it has seen may be the one that is gone
		case ReportsCopies(r) && slices.Contains(g.Spec.Nodes, node) && len(others) > 0:
			g.setNewest(index, r.Name, others[0])
		}
	}
}
