package state

import "slices"

// A new machine can take the name of a dead one (RequestReplace). The configuration and the overrides for that name
// still apply. But the new machine inherits no vote, no grant, and no claim to the newest data.
//
// Raft ids are never reused, and so tell the two machines apart. A machine with an id from before the replacement is
// the old machine, regardless of boot, hardware and address, and is answered like a removed node.

// Predecessor describes the machines that had a node's name before.
type Predecessor struct {
	Below     uint64   `json:"below"`     // the raft ids of the old machines are less than this value
	Addresses []string `json:"addresses"` // the addresses at which the old machines may come back, oldest first
}

// maxFormerAddresses is how many addresses of its predecessors a node remembers.
const maxFormerAddresses = 12

func (s *State) replaceNode(req *appliedRequest) {
	n, configured := s.Config.Node(req.Node)
	if !configured {
		req.noOp = true
		return
	}
	for _, g := range s.Groups {
		g.forgetMachine(req.index, req.Node)
	}
	s.markCopiesLost(req.index, req.Node)
	s.outdateCopiesOf(req.index, req.Node)
	s.forgetNode(req)

	ns := s.ensureNode(req.Node)
	ns.Mark = 0
	isCurrent := func(a string) bool { return slices.Contains(n.Addresses, a) }
	older := slices.DeleteFunc(slices.Clone(ns.Predecessor.Addresses), isCurrent)
	all := slices.Concat(older, n.Addresses)
	ns.Predecessor = Predecessor{Below: s.NextID, Addresses: lastN(all, maxFormerAddresses)}
	req.notice.Text = req.Node + " was replaced by a new host: the old one is no longer part of the cluster"
}

// forgetMachine drops what a group knows of the machine that had a node's name.
func (g *Group) forgetMachine(index uint64, node string) {
	if g.Owner == node { // the new machine must count neither as the owner nor as the previous one
		g.advanceOwnership(ownerForgotten)
		g.Index = index
	}
	if g.Last == node {
		g.Last = ""
	}
	g.ClearFailures("", node)
	g.forgetFailedStarts("", node)
}

// markCopiesLost records that the data of a removed or replaced node is gone, so that another machine with the node's
// name inherits no claim to the newest data.
func (s *State) markCopiesLost(index uint64, node string) {
	for _, d := range s.databases() {
		d.markLost(index, node)
	}
	for i := range s.Storage {
		switch st := &s.Storage[i]; {
		case st.IsDatabase():
		case st.Newest.Holder.Is(node):
			st.Newest = newestOn(index, node)
			st.Newest.Holder.Lost = true
			st.Mismatch.protectBoth()
		case st.Newest.Exists():
			st.Newest.Index = index // invalidates the holder's reports of a second copy, which may be the lost copy
		}
	}
}

// outdateCopiesOf records that a replaced node has an empty disk. Where the copies were in sync, another node counts as
// the only holder, until the holder reports a second complete copy.
func (s *State) outdateCopiesOf(index uint64, node string) {
	for i := range s.Storage {
		st := &s.Storage[i]
		if !st.IsDatabase() && !st.Newest.Exists() && slices.Contains(st.Nodes, node) {
			st.Newest = newestOn(index, s.otherNodeWithCopy(st.StorageID, node))
		}
	}
}

// otherNodeWithCopy returns a node other than the given one that has a copy of the storage, or "". The node that has
// used the storage most recently is preferred.
func (s *State) otherNodeWithCopy(id StorageID, node string) string {
	candidates := id.Nodes
	if g, _ := s.UserOf(id); g != nil {
		candidates = append([]string{g.Owner, g.Last}, candidates...)
	}
	for _, other := range candidates {
		if other != "" && other != node {
			return other
		}
	}
	return ""
}

// FormerAddresses returns the addresses of the predecessors of each node that has any. s may be nil.
func (s *State) FormerAddresses() (all map[string][]string) {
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
