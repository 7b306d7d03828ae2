package state

import "slices"

// OnlyVoters reports whether there are no voters other than these two.
func (s *State) OnlyVoters(one, other string) bool {
	return !slices.ContainsFunc(s.Voters, func(id uint64) bool {
		n := s.NodeByID(id)
		return n != one && n != other
	})
}

// AssumeStale adjusts the state of a node that goes on alone after it was off, and so may have
// missed its peer's decisions. Nodes that were out may run anything now. Groups that this node
// owned have no owner. Groups of other nodes keep running, but may not start.
func (s *State) AssumeStale(node, peer string) {
	for name, ns := range s.Nodes {
		ns.Joined = ns.Joined || ns.EverJoined && name != peer && name != node
	}
	for _, g := range s.Groups {
		g.markMayHaveDiverged(peer)
		switch g.Owner {
		case "":
		case node:
			g.Last, g.Owner = node, ""
		default:
			g.Unproven = true
		}
	}
}
