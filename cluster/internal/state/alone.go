package state

import "slices"

// OnlyVoters reports whether there are no voters other than these two.
func (s *State) OnlyVoters(one, other string) bool {
	return !slices.ContainsFunc(s.Voters, func(id uint64) bool {
		n := s.NodeByID(id)
		return n != one && n != other
	})
}

// AssumeStale adjusts the state of a node that continues without its peer after it was off, and so may have
// missed the peer's decisions. Nodes that had left may be running anything by now. Groups that this node
// owned have no owner. Groups of other nodes keep running, but may not start a resource.
func (s *State) AssumeStale(node, peer string) {
	for name, ns := range s.Nodes {
		if ns.EverJoined && name != peer && name != node {
			ns.Joined = true
		}
	}
	for _, g := range s.Groups {
		g.markMayHaveDiverged(peer)
		switch g.Owner {
		case "":
		case node:
			g.Last = node
			g.Owner = ""
		default:
			g.Unproven = true
		}
	}
}
