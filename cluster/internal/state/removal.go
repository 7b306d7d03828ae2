package state

import (
	"slices"

	"haven/config"
)

// A node cannot learn of its own removal from the log: it gets no entries by then, or it is off. So the other
// nodes remember it, and answer whatever it sends with a protocol.Removal. It then stops its groups and exits.
// Otherwise a node that was the last voter could boot, and run them a second time.

// RemovedNode is a node that is no longer part of the cluster, unless it has been added again.
type RemovedNode struct {
	Node  config.Node `json:"node"`
	Index uint64      `json:"index"` // the entry that removed it
}

// maxRemovals is how many removed nodes a state remembers.
const maxRemovals = 32

func (s *State) recordRemoval(n config.Node, index uint64) {
	s.Removed = slices.DeleteFunc(slices.Clone(s.Removed), func(old RemovedNode) bool { return old.Node.Name == n.Name })
	s.Removed = append(lastN(s.Removed, maxRemovals-1), RemovedNode{Node: n, Index: index})
}

// LastRemoval returns the newest removal of a node. s may be nil.
func (s *State) LastRemoval(node string) (RemovedNode, bool) {
	if s == nil {
		return RemovedNode{}, false
	}
	for _, old := range s.Removed {
		if old.Node.Name == node {
			return old, true
		}
	}
	return RemovedNode{}, false
}
